//! Tests for attempts to bypass authentication and authorisation.

use super::{SHA256, code, connect, secured};
use crate::FAMILIES;
use quire_bson::{DocBuf, DocBuilder, Document, RawValue, Timestamp, doc};
use quire_in_process::login::binary;
use quire_in_process::{Rig, first_batch};
use quire_privileges::{AccessTarget, PrivilegeAction};
use quire_protocol::Request;
use quire_request::command::Authorization;
use quire_request::generic_arguments::GenericArguments;
use quire_sasl::ScramClientFirst;
use quire_security::access_control::{adopt_session, append_impersonation, is_allowed};

const UNAUTHORIZED: i32 = 13;
const AUTHENTICATION_FAILED: i32 = 18;

#[test]
fn unauthenticated_client_runs_only_public_commands() {
    let (rig, _root) = secured();
    let unauthenticated = rig.connect().with_test_commands();
    for command in FAMILIES.iter().flat_map(|family| family.iter()).map(|one| &one.properties) {
        let is_open = matches!(command.authorization, Authorization::Anyone);
        if is_open
            || !command.is_offered(
                unauthenticated.server.info().emulated_version,
                unauthenticated.server.parameters(),
            )
        {
            continue;
        }
        for name in [command.name].iter().chain(command.aliases) {
            let refused = unauthenticated.rejected("admin", doc! { *name: 1 });
            assert_eq!(refused.0, UNAUTHORIZED, "{name}");
            // Changing the capitalisation of the command name must not bypass the authentication
            // check.
            let shouted = unauthenticated.rejected("admin", doc! { name.to_uppercase(): 1 });
            assert!([UNAUTHORIZED, 59].contains(&shouted.0), "{name}: {shouted:?}");
        }
    }
}

fn captured_login(client: &Rig) -> (Document, Document) {
    let (asking, first) = ScramClientFirst::start(SHA256, ("root", "secret"), "nonce").unwrap();
    let options = doc! { "skipEmptyExchange": true };
    let begin = doc! {
        "saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": binary(first), "options": options,
    };
    let answer = client.ok("admin", begin.clone());
    let (_, proof) = asking.prove(answer.get_binary_generic("payload").unwrap()).unwrap();
    let go_on = doc! { "saslContinue": 1, "conversationId": 1, "payload": binary(proof) };
    client.ok("admin", go_on.clone());
    (begin, go_on)
}

#[test]
fn scram_replay_fails() {
    let (rig, _) = secured();
    let (begin, go_on) = captured_login(&rig.connect());
    let thief = rig.connect();
    thief.ok("admin", begin);
    assert_eq!(thief.rejected("admin", go_on.clone()).0, AUTHENTICATION_FAILED);
    assert_eq!(thief.rejected("admin", go_on).0, 17, "each conversation allows only one proof");
    assert_eq!(code(&thief, doc! { "find": "c" }), UNAUTHORIZED);
}

#[test]
fn pending_authentication_keeps_current_user() {
    let (_, root) = secured();
    let client = connect(&root, "u", &["read"]);
    let (_, first) = ScramClientFirst::start(SHA256, ("root", "guess"), "n").unwrap();
    let begin = doc! {
        "saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": binary(first), "db": "admin",
    };
    client.ok("admin", doc! { "hello": 1, "speculativeAuthenticate": begin });
    client.ok("db", doc! { "find": "c" });
    assert_eq!(code(&client, doc! { "insert": "c", "documents": [{}] }), UNAUTHORIZED);
    let wrong = doc! { "saslContinue": 1, "conversationId": 1, "payload": binary(vec![]) };
    assert_eq!(client.rejected("admin", wrong).0, AUTHENTICATION_FAILED);
    assert_eq!(code(&client, doc! { "insert": "c", "documents": [{}] }), UNAUTHORIZED);
}

#[test]
fn command_of_a_dropped_user_is_not_forwarded_as_the_member() {
    let (_, root) = secured();
    let rig = connect(&root, "u", &["readWrite"]);
    let security = rig.server.security();
    let forward = || {
        let mut command = DocBuilder::new();
        append_impersonation(security, &rig.client, &mut command).map(|()| command.finish())
    };

    // A check during the command notices the drop, but keeps the user.
    root.ok("admin", doc! { "dropUser": "u" });
    let actions = [PrivilegeAction::AdvanceClusterTime];
    assert!(!is_allowed(security, &rig.client, &AccessTarget::Cluster, &actions).unwrap());
    assert!(forward().unwrap().as_raw().get("$audit").is_some());

    // The next command logs it out.
    assert_eq!(code(&rig, doc! { "find": "c" }), UNAUTHORIZED);
    assert!(forward().is_err());
}

#[test]
fn handshake_does_not_reveal_users() {
    let (rig, _) = secured();
    let ask = |user: &str| {
        let reply = rig.connect().ok("admin", doc! { "hello": 1, "saslSupportedMechs": user });
        reply.get_array("saslSupportedMechs").unwrap().clone()
    };
    assert_eq!(ask("admin.root"), ask("admin.nobody"));
    assert_eq!(ask("$external.CN=a"), []);
    let salt_of = |user: &str| {
        let (_, first) = ScramClientFirst::start(SHA256, (user, "p"), "n").unwrap();
        let begin = doc! { "saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": binary(first) };
        let reply = rig.connect().ok("admin", begin);
        let answer = reply.get_binary_generic("payload").unwrap().clone();
        let answer = String::from_utf8(answer).unwrap();
        answer.split_once(",s=").unwrap().1.to_owned()
    };
    assert_eq!(salt_of("nobody"), salt_of("nobody"));
    assert_ne!(salt_of("nobody"), salt_of("anybody"));
    let iterations = |user: &str| salt_of(user).split_once(",i=").unwrap().1.to_owned();
    assert_eq!(iterations("nobody"), iterations("root"));
    assert_eq!(salt_of("nobody").len(), salt_of("root").len());
}

fn restricted_user(root: &Rig) -> Rig {
    let own = doc! { "db": "db", "collection": "mine" };
    let view = doc! { "db": "db", "collection": "v" };
    let all = [
        "find",
        "insert",
        "update",
        "remove",
        "createCollection",
        "createIndex",
        "collMod",
        "dropCollection",
        "convertToCapped",
    ];
    let privileges = [
        doc! { "resource": own, "actions": all.to_vec() },
        doc! { "resource": view, "actions": all.to_vec() },
    ];
    root.ok("admin", doc! { "createRole": "r", "privileges": privileges.to_vec(), "roles": [] });
    root.ok("admin", doc! { "createUser": "narrow", "pwd": "p", "roles": ["r"] });
    root.ok("db", doc! { "insert": "secret", "documents": [{ "_id": 1 }] });
    root.ok("db", doc! { "insert": "mine", "documents": [{ "_id": 2 }] });
    root.connect_as("narrow", "p")
}

#[test]
fn indirect_access_requires_privileges() {
    let (_, root) = secured();
    let client = restricted_user(&root);
    let lookup = || doc! { "$lookup": { "from": "secret", "as": "x", "pipeline": [] } };
    let aggregate =
        |stage: Document| doc! { "aggregate": "mine", "pipeline": [stage], "cursor": {} };
    root.ok("db", doc! { "create": "v", "viewOn": "mine", "pipeline": [] });
    for command in [
        aggregate(lookup()),
        aggregate(
            doc! { "$lookup": { "from": { "db": "db", "coll": "secret" }, "as": "x", "pipeline": [] } },
        ),
        aggregate(doc! { "$graphLookup": {
            "from": "secret", "startWith": 1, "connectFromField": "a", "connectToField": "_id", "as": "x",
        } }),
        aggregate(
            doc! { "$unionWith": { "coll": "mine", "pipeline": [{ "$facet": { "f": [lookup()] } }] } },
        ),
        aggregate(doc! { "$merge": "secret" }),
        aggregate(doc! { "$merge": { "into": { "db": "other", "coll": "mine" } } }),
        aggregate(doc! { "$out": { "db": "db", "coll": "secret" } }),
        doc! { "collMod": "v", "viewOn": "secret", "pipeline": [] },
        doc! { "collMod": "v", "viewOn": "mine", "pipeline": [lookup()] },
        doc! { "create": "w", "viewOn": "secret", "pipeline": [] },
        doc! { "cloneCollectionAsCapped": "secret", "toCollection": "mine", "size": 1000 },
        doc! { "explain": { "find": "secret" } },
        doc! { "explain": { "explain": { "find": "secret" } } },
        doc! { "explain": { "aggregate": "mine", "pipeline": [lookup()], "cursor": {} } },
        doc! { "mapReduce": "secret", "map": "m", "reduce": "r", "out": { "inline": 1 } },
        doc! { "mapReduce": "mine", "map": "m", "reduce": "r", "out": { "merge": "mine", "db": "other" } },
        doc! { "count": "secret" },
        doc! { "distinct": "secret", "key": "_id" },
        doc! { "listIndexes": "secret" },
        doc! { "collStats": "secret" },
        doc! { "dataSize": "db.secret" },
        doc! { "filemd5": 1, "root": "secret" },
        doc! { "dbHash": 1 },
        doc! { "validate": "secret" },
        doc! { "findAndModify": "secret", "remove": true },
        doc! {
            "bulkWrite": 1, "ops": [{ "insert": 1, "document": {} }],
            "nsInfo": [{ "ns": "db.mine" }, { "ns": "db.secret" }],
        },
    ] {
        let database = if command.contains_key("bulkWrite") { "admin" } else { "db" };
        let refused = client.rejected(database, command.clone());
        assert_eq!(refused.0, UNAUTHORIZED, "{command}: {refused:?}");
    }
    for (from, to) in
        [("db.secret", "db.mine"), ("db.mine", "db.secret"), ("db.mine", "other.mine")]
    {
        let rename = doc! { "renameCollection": from, "to": to, "dropTarget": true };
        assert_eq!(client.rejected("admin", rename).0, UNAUTHORIZED, "{from} to {to}");
    }
    let half = doc! { "collMod": "v", "viewOn": null, "pipeline": [lookup()] };
    assert_eq!(client.rejected("db", half).0, 72, "changing the pipeline also requires viewOn");
    assert_eq!(first_batch(&client.ok("db", doc! { "find": "v" })), [doc! { "_id": 2 }]);
}

#[test]
fn other_users_sessions_and_operations_are_protected() {
    let (_, root) = secured();
    let (a, b) = (connect(&root, "a", &["readWrite"]), connect(&root, "b", &["readWrite"]));
    let session = a.ok("admin", doc! { "startSession": 1 });
    let id = session.get_document("id").unwrap().get("id").unwrap().clone();
    let whole = doc! { "id": id, "uid": binary(a.client.login.digest().unwrap().to_vec()) };
    for command in ["endSessions", "refreshSessions", "killSessions"] {
        assert_eq!(
            b.rejected("admin", doc! { command: [whole.clone()] }).0,
            UNAUTHORIZED,
            "{command}"
        );
        a.ok("admin", doc! { command: [whole.clone()] });
    }
    for command in [
        doc! { "killAllSessions": [{ "user": "a", "db": "admin" }] },
        doc! { "killAllSessionsByPattern": [{ "lsid": whole.clone() }] },
        doc! { "aggregate": 1, "cursor": {}, "pipeline": [{ "$listLocalSessions": { "allUsers": true } }] },
        doc! { "aggregate": 1, "cursor": {}, "pipeline": [{ "$currentOp": { "allUsers": true } }] },
    ] {
        assert_eq!(b.rejected("admin", command.clone()).0, UNAUTHORIZED, "{command}");
    }
    let own = doc! { "aggregate": 1, "cursor": {}, "pipeline": [{ "$listLocalSessions": {} }] };
    assert_eq!(first_batch(&b.ok("admin", own)), []);
    root.ok("admin", doc! { "createUser": "none", "pwd": "p", "roles": [] });
    let none = root.connect_as("none", "p");
    assert_eq!(code(&none, doc! { "find": "c" }), UNAUTHORIZED);
    assert_eq!(code(&none, doc! { "aggregate": 1, "pipeline": [], "cursor": {} }), UNAUTHORIZED);
}

#[test]
fn transformed_query_stats_privilege_hides_identifiers() {
    let (_, root) = secured();
    let resource = doc! { "cluster": true };
    let privilege = doc! { "resource": resource, "actions": ["queryStatsReadTransformed"] };
    root.ok("admin", doc! { "createRole": "looker", "privileges": [privilege], "roles": [] });
    root.ok("admin", doc! { "createUser": "looker", "pwd": "p", "roles": ["looker"] });
    let looker = root.connect_as("looker", "p");
    let stats = |options: Document| doc! { "aggregate": 1, "cursor": {}, "pipeline": [{ "$queryStats": options }] };
    let key = quire_bson::Binary { subtype: quire_bson::BinarySubtype::Sensitive, bytes: vec![1] };
    let transform = doc! { "algorithm": "hmac-sha-256", "hmacKey": key };
    looker.ok("admin", stats(doc! { "transformIdentifiers": transform }));
    for plain in [doc! {}, doc! { "transformIdentifiers": null }] {
        assert_eq!(looker.rejected("admin", stats(plain)).0, UNAUTHORIZED);
    }
    root.ok("admin", stats(doc! {}));
}

#[test]
fn collectionless_sub_pipeline_is_authorised() {
    let (_, root) = secured();
    root.ok("admin", doc! { "createUser": "none", "pwd": "p", "roles": [] });
    let none = root.connect_as("none", "p");
    let own = || doc! { "$documents": [{ "a": 1 }] };
    let users = || doc! { "$lookup": { "from": "system.users", "as": "x", "pipeline": [] } };
    for stage in [
        doc! { "$lookup": { "from": null, "as": "y", "pipeline": [own(), users()] } },
        doc! { "$lookup": { "as": "y", "pipeline": [own(), users()] } },
        doc! { "$unionWith": { "coll": null, "pipeline": [own(), users()] } },
        doc! { "$unionWith": { "pipeline": [own(), users()] } },
    ] {
        let command = doc! { "aggregate": 1, "pipeline": [own(), stage], "cursor": {} };
        assert_eq!(none.rejected("admin", command.clone()).0, UNAUTHORIZED, "{command}");
        root.ok("admin", command);
    }
}

#[test]
fn duplicate_uid_in_lsid_is_rejected() {
    let (_, root) = secured();
    let (a, b) = (connect(&root, "a", &["readWrite"]), connect(&root, "b", &["readWrite"]));
    let mut command = DocBuilder::new();
    command.append_i32("ping", 1);
    command.append_with("lsid", |lsid| {
        lsid.append("id", RawValue::Binary { subtype: 4, bytes: &[7; 16] });
        for user in [&b, &a] {
            let digest = user.client.login.digest().unwrap();
            lsid.append("uid", RawValue::Binary { subtype: 0, bytes: &digest });
        }
    });
    let answer = b.respond(&Request::embedded("admin", command.finish().as_raw()));
    assert_eq!(answer.body.as_raw().to_document().get_i32("code").ok(), Some(40413));
}

#[test]
fn get_more_fails_after_role_revocation() {
    let (_, root) = secured();
    let client = connect(&root, "u", &["read"]);
    let documents: Vec<Document> = (0..5).map(|n| doc! { "_id": n }).collect();
    root.ok("db", doc! { "insert": "c", "documents": documents });
    let opened = client.ok("db", doc! { "find": "c", "batchSize": 1 });
    let id = opened.get_document("cursor").unwrap().get_i64("id").unwrap();
    let more = doc! { "getMore": id, "collection": "c", "batchSize": 1 };
    client.ok("db", more.clone());
    let read = doc! { "role": "read", "db": "db" };
    root.ok("admin", doc! { "revokeRolesFromUser": "u", "roles": [read] });
    assert_eq!(code(&client, more), UNAUTHORIZED);
}

#[test]
fn unauthenticated_cluster_time_is_ignored() {
    let (rig, root) = secured();
    let time = doc! { "clusterTime": Timestamp { time: 2_000_000_000, increment: 1 } };
    let ping = DocBuf::from(&doc! { "ping": 1, "$clusterTime": time });
    let heard = |client: &Rig| {
        let mut generic = GenericArguments::read(ping.as_raw()).unwrap();
        adopt_session(client.server.security(), &client.client, &mut generic).unwrap();
        generic.cluster_time.is_some()
    };
    assert!(heard(&root));
    assert!(!heard(&rig.connect()));
}

#[test]
fn user_management_commands_limit_the_size_of_a_user() {
    const TOO_LARGE: i32 = 10334;

    let (_, root) = secured();
    let data = |kib: usize| doc! { "text": "x".repeat(kib << 10) };
    let restrictions = vec![doc! { "clientSource": vec!["127.0.0.0/8"; 100] }; 20];
    let long_role = "r".repeat(40 << 10);
    root.ok("db", doc! { "createRole": &long_role, "roles": [], "privileges": [] });

    let create =
        |kib| doc! { "createUser": "u", "pwd": "p", "roles": ["read"], "customData": data(kib) };
    assert_eq!(code(&root, create(128)), TOO_LARGE);
    root.ok("db", create(100));

    // Each of these is small enough by itself.
    for growth in [
        doc! { "updateUser": "u", "authenticationRestrictions": restrictions },
        doc! { "updateUser": "u", "roles": [&long_role] },
        doc! { "grantRolesToUser": "u", "roles": [&long_role] },
    ] {
        assert_eq!(code(&root, growth), TOO_LARGE);
    }
    root.ok("db", doc! { "updateUser": "u", "customData": data(127) });
}

#[test]
fn imported_user_beyond_the_size_limit_can_change_but_not_grow() {
    let (_, root) = secured();
    connect(&root, "u", &["read", "dbAdmin"]);
    let mut user =
        first_batch(&root.ok("admin", doc! { "find": "system.users", "filter": { "user": "u" } }))
            .remove(0);
    user.insert("customData", doc! { "text": "x".repeat(1 << 20) });
    root.ok("admin", doc! { "insert": "tempusers", "documents": [user] });

    let merge = doc! { "_mergeAuthzCollections": 1, "tempUsersCollection": "admin.tempusers", "db": "admin" };
    root.ok("admin", doc! { "dropUser": "u" });
    root.ok("admin", merge);

    let roles = [doc! { "role": "dbAdmin", "db": "db" }];
    root.ok("admin", doc! { "revokeRolesFromUser": "u", "roles": roles.to_vec() });
    root.ok("admin", doc! { "updateUser": "u", "pwd": "new" });
    root.connect_as("u", "new").ok("db", doc! { "find": "c" });
    assert_eq!(
        root.rejected("admin", doc! { "grantRolesToUser": "u", "roles": roles.to_vec() }).0,
        10334
    );
}
