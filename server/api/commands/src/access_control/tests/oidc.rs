//! Tests for OIDC authentication (`MONGODB-OIDC`).

use super::code;
use quire_bson::{DocBuf, Document, RawDoc, doc};
use quire_in_process::login::{TestProvider, binary};
use quire_in_process::{Rig, block_on};
use quire_tasks::Task;
use std::time::Duration;

const ISSUER: &str = "https://id.example";

const PROVIDER: &str = r#"[{
    "issuer": "https://id.example", "audience": "db", "authNamePrefix": "id", "clientId": "shell",
    "requestScopes": ["groups"], "authorizationClaim": "groups"
}]"#;

const NOW: i64 = 1_767_225_600;

fn server_trusting(provider: &TestProvider) -> Rig {
    server_with_provider_config(PROVIDER, provider)
}

/// Starts a server with access control that trusts the given identity provider. Users in the
/// provider's group `dev` may write to the database `db`.
fn server_with_provider_config(described: &str, provider: &TestProvider) -> Rig {
    let rig = Rig::secured_with(&[
        ("authenticationMechanisms", "SCRAM-SHA-256,MONGODB-OIDC"),
        ("oidcIdentityProviders", described),
    ]);
    rig.ok("admin", doc! {"createUser": "root", "pwd": "secret", "roles": ["root"]});
    let may = doc! {"role": "readWrite", "db": "db"};
    let role = doc! {"createRole": "id/dev", "privileges": [], "roles": [may]};
    rig.connect_as("root", "secret").ok("admin", role);
    let about = format!(r#"{{"issuer": "{ISSUER}", "jwks_uri": "{ISSUER}/keys"}}"#);
    let pages = [("/.well-known/openid-configuration", about), ("/keys", provider.keys())];
    rig.host.web.lock().extend(pages.map(|(path, text)| (format!("{ISSUER}{path}"), text)));
    for issuer in rig.server.security().provider_keys().issuers() {
        assert!(block_on(issuer.clone().fetch(rig.host.clone())).is_ok());
    }
    rig
}

fn claims(audience: &str, until: i64) -> String {
    format!(
        r#"{{
            "iss": "{ISSUER}", "aud": "{audience}", "sub": "ada", "groups": ["dev", "ops"],
            "exp": {until}
        }}"#
    )
}

fn start(payload_doc: Document) -> Document {
    let payload = binary(DocBuf::from(&payload_doc).as_bytes().to_vec());
    doc! {"saslStart": 1, "mechanism": "MONGODB-OIDC", "payload": payload}
}

#[test]
fn valid_token_authenticates_until_expiry() {
    let provider = TestProvider::new("k");
    let client = server_trusting(&provider).connect();
    let insert = || doc! {"insert": "c", "documents": [{}]};
    assert_eq!(code(&client, insert()), 13);
    let token = provider.sign(&claims("db", NOW + 300));
    let entered = client.ok("$external", start(doc! {"jwt": token}));
    assert_eq!(entered.get_bool("done").ok(), Some(true));
    client.ok("db", insert());
    let status = client.ok("admin", doc! {"connectionStatus": 1});
    let info = status.get_document("authInfo").unwrap();
    let ada = doc! {"user": "id/ada", "db": "$external"};
    assert_eq!(info.get_array("authenticatedUsers").unwrap()[0].as_document(), Some(&ada));

    client.host.advance(Duration::from_secs(300));
    let (number, message) = client.rejected("db", insert());
    assert_eq!(number, 391);
    assert!(message.starts_with("Command insert requires reauthentication"), "{message}");
    client.ok("admin", doc! {"hello": 1});
    let token = provider.sign(&claims("db", NOW + 600));
    client.ok("$external", start(doc! {"jwt": token}));
    client.ok("db", insert());
}

#[test]
fn audit_log_includes_configured_claims() {
    let provider = TestProvider::new("k");
    let chosen =
        PROVIDER.replace("\"clientId\"", "\"logClaims\": [\"groups\", \"none\"], \"clientId\"");
    for (described, expected) in [
        (PROVIDER, doc! {"iss": ISSUER, "sub": "ada"}),
        (&*chosen, doc! {"groups": ["dev", "ops"]}),
    ] {
        let client = server_with_provider_config(described, &provider).connect();
        let token = provider.sign(&claims("db", NOW + 300));
        client.ok("$external", start(doc! {"jwt": token}));
        let record = client.host.audited.lock().pop().unwrap();
        let param = record.get_document("param").unwrap();
        assert_eq!(param.get_str("user").ok(), Some("id/ada"));
        assert_eq!(param.get_document("claims").ok(), Some(&expected));
    }
}

#[test]
fn human_flow_returns_provider_details() {
    let provider = TestProvider::new("k");
    let client = server_trusting(&provider).connect();
    let reply = client.ok("$external", start(doc! {"n": "ada"}));
    assert_eq!(reply.get_bool("done").ok(), Some(false));
    let how = reply.get_binary_generic("payload").unwrap();
    let expected = doc! {"issuer": ISSUER, "clientId": "shell", "requestScopes": ["groups"]};
    assert_eq!(RawDoc::from_validated(how).to_document(), expected);
    let token = DocBuf::from(&doc! {"jwt": provider.sign(&claims("db", NOW + 300))});
    let payload = binary(token.as_bytes().to_vec());
    let go_on = doc! {"saslContinue": 1, "conversationId": 1, "payload": payload};
    assert_eq!(client.ok("$external", go_on).get_bool("done").ok(), Some(true));
    client.ok("db", doc! {"find": "c"});
}

#[test]
fn conversation_keeps_no_unverified_principal_name() {
    let connection = server_trusting(&TestProvider::new("k")).connect();
    connection.ok("$external", start(doc! {"n": "x".repeat(60_000)}));

    let conversation = connection.client.login.conversation.lock();
    assert_eq!(conversation.as_ref().map(|pending| pending.user.user.len()), Some(0));
}

#[test]
fn invalid_tokens_are_rejected() {
    let provider = TestProvider::new("k");
    let rig = server_trusting(&provider);
    let good = claims("db", NOW + 300);
    for (why, token) in [
        ("wrong key with a known key id", TestProvider::new("k").sign(&good)),
        ("unpublished key", TestProvider::new("other").sign(&good)),
        ("JWT audience mismatch", provider.sign(&claims("web", NOW + 300))),
        ("expired", provider.sign(&claims("db", NOW))),
        ("unknown issuer", provider.sign(&good.replace("id.example", "other.example"))),
        ("no principal claim", provider.sign(&good.replace("sub", "who"))),
        ("no authorization claim", provider.sign(&good.replace("groups", "teams"))),
        ("malformed token", "a.b.c".to_owned()),
    ] {
        let client = rig.connect();
        assert_eq!(client.rejected("$external", start(doc! {"jwt": token})).0, 18, "{why}");
        assert_eq!(code(&client, doc! {"find": "c"}), 13, "{why}");
    }
    let token = provider.sign(&good);
    assert_eq!(rig.connect().rejected("admin", start(doc! {"jwt": &*token})).0, 18);
    let without_oidc = Rig::secured(&[]);
    assert_eq!(without_oidc.rejected("$external", start(doc! {"jwt": token})).0, 334);
}

fn key_ids(root: &Rig) -> Vec<String> {
    let listed = root.ok("admin", doc! {"oidcListKeys": 1});
    let of_provider = listed.get_document("keySets").unwrap().get_document(ISSUER).unwrap();
    let keys = of_provider.get_array("keys").unwrap().iter();
    keys.map(|key| key.as_document().unwrap().get_str("kid").unwrap().to_owned()).collect()
}

#[test]
fn keys_can_be_listed_and_refreshed() {
    let root = server_trusting(&TestProvider::new("k")).connect_as("root", "secret");
    assert_eq!(key_ids(&root), ["k"]);
    let issuer = root.server.security().provider_keys().issuers()[0].clone();
    let host = root.host.clone();
    let round = move || block_on(issuer.clone().fetch(host.clone()));
    let task = root.server.tasks().spawn_thread(Task::new("oidc-keys"), round).unwrap();

    let next = TestProvider::new("next").keys();
    root.host.web.lock().insert(format!("{ISSUER}/keys"), next);
    root.ok("admin", doc! {"oidcRefreshKeys": 1});
    assert_eq!(key_ids(&root), ["next"]);
    root.host.web.lock().clear();
    let (code, why) = root.rejected("admin", doc! {"oidcRefreshKeys": 1});
    assert!(code == 96 && why.contains(ISSUER), "{code} {why}");
    assert_eq!(key_ids(&root), ["next"], "a failed refresh must keep the cached keys");
    task.stop();
}
