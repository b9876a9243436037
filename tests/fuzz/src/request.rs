//! Fuzz target for requests from an unauthenticated client. No sequence of requests authenticates
//! the client or reveals data.
//!
//! An input is a short sequence of requests. Most are authentication commands, because all others
//! are rejected before their arguments are parsed.

use crate::inputs::{Choices, document};
use quire_bson::{Binary, DocBuf, Document, doc};
use quire_in_process::login::binary;
use quire_in_process::{Rig, block_on};
use quire_protocol::{DecodeLimits, decode};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

/// Maximum requests per fuzz input.
const REQUESTS_MAX: usize = 8;

/// A value stored in a document that the client must never see.
const SECRET: &str = "seen by nobody else";

const UNAUTHORIZED: i32 = 13;

const PROVIDER: &str = r#"[{
    "issuer": "https://id.example", "audience": "db", "authNamePrefix": "id", "clientId": "shell",
    "authorizationClaim": "groups"
}]"#;

const OTHER_COMMANDS: &[&str] = &[
    "find",
    "aggregate",
    "getMore",
    "insert",
    "createUser",
    "usersInfo",
    "replSetInitiate",
    "shutdown",
    "connectionStatus",
    "isMaster",
    "logout",
    "endSessions",
];

static SERVER: LazyLock<Rig> = LazyLock::new(|| {
    let rig = Rig::secured_with(&[
        ("authenticationMechanisms", "SCRAM-SHA-1,SCRAM-SHA-256,MONGODB-X509,MONGODB-OIDC"),
        ("oidcIdentityProviders", PROVIDER),
        // The identity provider is unreachable, so avoid refetching the provider's keys.
        ("JWKSMinimumQuiescePeriodSecs", "2147483647"),
        // Every login fails, and would otherwise wait for its turn.
        ("quireFailedLoginsPerSec", "2147483647"),
    ]);
    rig.ok("admin", doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] });
    let root = rig.connect_as("root", "secret");
    root.ok("db", doc! { "insert": "c", "documents": [{ "text": SECRET }] });
    for issuer in rig.server.security().provider_keys().issuers() {
        assert!(block_on(issuer.clone().fetch(rig.host.clone())).is_err());
    }
    rig
});

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let address = Ipv4Addr::new(10, 0, 0, 1);
    let connection = SERVER.connect_from(Some(SocketAddr::from((address, 1))));
    let mut nonce = String::new();
    for _ in 0..REQUESTS_MAX {
        if choices.is_exhausted() {
            break;
        }
        let reply = match choices.one_in(16) {
            true => send_raw(&connection, choices.rest()),
            false => {
                let database = choices.pick(&["admin", "$external", "db", "local"]);
                Some(connection.run(database, command(&mut choices, &nonce)))
            }
        };
        let reply = reply.unwrap_or_default();
        assert!(
            !reply.to_string().contains(SECRET),
            "secret leaked to an unauthenticated client: {reply}"
        );
        assert!(connection.client.login.current().is_none(), "authenticated without the password");
        if let Some(server_nonce) = nonce_in(&reply) {
            nonce = server_nonce;
        }
    }
    assert_eq!(connection.rejected("db", doc! { "find": "c" }).0, UNAUTHORIZED);
    // Keep the audit log from growing during a long run.
    SERVER.host.audited.lock().clear();
}

fn send_raw(connection: &Rig, bytes: &[u8]) -> Option<Document> {
    let request = decode(bytes.to_vec(), DecodeLimits::default()).ok()?;
    Some(connection.respond(&request).body.as_raw().to_document())
}

fn nonce_in(reply: &Document) -> Option<String> {
    let payload = std::str::from_utf8(reply.get_binary_generic("payload").ok()?).ok()?;
    Some(payload.strip_prefix("r=")?.split_once(',')?.0.to_owned())
}

fn command(choices: &mut Choices<'_>, nonce: &str) -> Document {
    match choices.below(6) {
        0 => {
            let mut start_auth = start_auth(choices, nonce);
            start_auth.insert("db", choices.pick(&["admin", "$external", "db"]));
            let name = choices.pick(&["admin.root", "$external.a", "", "."]);
            doc! { "hello": 1, "speculativeAuthenticate": start_auth, "saslSupportedMechs": name }
        }
        1 | 2 => start_auth(choices, nonce),
        3 | 4 => {
            let conversation = choices.pick(&[1, 1, 1, 0, -1]);
            let payload = payload(choices, nonce);
            doc! { "saslContinue": 1, "conversationId": conversation, "payload": payload }
        }
        _ => {
            let mut command = doc! { choices.pick(OTHER_COMMANDS): "c" };
            command.extend(document(choices, 2));
            command
        }
    }
}

fn start_auth(choices: &mut Choices<'_>, nonce: &str) -> Document {
    let mechanisms = ["SCRAM-SHA-256", "SCRAM-SHA-1", "MONGODB-OIDC", "MONGODB-X509", "PLAIN"];
    let mechanism = choices.pick(&mechanisms);
    if mechanism == "MONGODB-X509" {
        return doc! { "authenticate": 1, "mechanism": mechanism, "user": "CN=root" };
    }
    let options = doc! { "skipEmptyExchange": choices.one_in(2) };
    let payload = payload(choices, nonce);
    doc! { "saslStart": 1, "mechanism": mechanism, "payload": payload, "options": options }
}

fn payload(choices: &mut Choices<'_>, nonce: &str) -> Binary {
    let bytes = match choices.below(8) {
        0 => b"n,,n=root,r=abc".to_vec(),
        1 => b"n,,n=__system,r=abc".to_vec(),
        2 => format!("c=biws,r={nonce},p={}=", "A".repeat(43)).into_bytes(),
        3 => format!("c=biws,r={nonce},p={}=", "A".repeat(27)).into_bytes(),
        4 => Vec::new(),
        5 => DocBuf::from(&doc! { "jwt": "e30.e30.e30" }).into_bytes(),
        6 => DocBuf::from(&document(choices, 2)).into_bytes(),
        _ => choices.some(64, Choices::byte),
    };
    binary(bytes)
}
