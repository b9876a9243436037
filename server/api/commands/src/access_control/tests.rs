//! Tests for authentication and authorisation.

mod attacks;
mod http_auth;
mod oidc;
mod user_roles_variable;

use quire_bson::{Bson, Document, doc};
use quire_in_process::login::binary;
use quire_in_process::{Rig, first_batch};
use quire_privileges::{PresentedCertificate, RoleName};
use quire_sasl::{ScramClientFirst, ScramMechanism};
use std::net::SocketAddr;

const SHA1: ScramMechanism = ScramMechanism::Sha1;
const SHA256: ScramMechanism = ScramMechanism::Sha256;

fn secured() -> (Rig, Rig) {
    let rig = Rig::secured(&[]);
    rig.ok("admin", doc! {"createUser": "root", "pwd": "secret", "roles": ["root"]});
    let root = rig.connect_as("root", "secret");
    (rig, root)
}

fn connect(root: &Rig, user: &str, roles: &[&str]) -> Rig {
    let roles: Vec<Document> = roles.iter().map(|role| doc! {"role": *role, "db": "db"}).collect();
    root.ok("admin", doc! {"createUser": user, "pwd": "p", "roles": roles});
    root.connect_as(user, "p")
}

fn code(rig: &Rig, command: Document) -> i32 {
    rig.rejected("db", command).0
}

#[test]
fn localhost_exception_allows_only_first_user() {
    let rig = Rig::secured(&[]);
    let away: SocketAddr = "192.0.2.1:5000".parse().unwrap();
    let create = doc! {"createUser": "root", "pwd": "secret", "roles": ["root"]};
    let find = doc! {"find": "c"};
    assert_eq!(rig.connect_from(Some(away)).rejected("admin", create.clone()).0, 13);
    assert_eq!(code(&rig, find.clone()), 13, "the localhost exception must not allow reads");
    let elsewhere = doc! {"createUser": "u", "pwd": "p", "roles": []};
    assert_eq!(code(&rig, elsewhere), 13, "the first user must be created in admin");
    rig.ok("admin", create);
    let again = doc! {"createUser": "second", "pwd": "p", "roles": []};
    let refused = rig.rejected("admin", again);
    assert_eq!(refused, (13, "Command createUser requires authentication".to_owned()));
    for open in [doc! {"hello": 1}, doc! {"ping": 1}, doc! {"buildInfo": 1}] {
        rig.ok("admin", open);
    }
    rig.connect_as("root", "secret").ok("db", find);
}

#[test]
fn scram_failures_are_indistinguishable() {
    let (rig, _) = secured();
    for mechanism in ScramMechanism::ALL {
        let try_in =
            |user, password, database| rig.connect().log_in(mechanism, database, (user, password));
        assert_eq!(try_in("root", "secret", "admin"), Ok(()));
        assert_eq!(try_in("root", "Secret", "admin"), Err(18));
        assert_eq!(try_in("root", "secret", "db"), Err(18), "the user belongs to another database");
        assert_eq!(try_in("nobody", "secret", "admin"), Err(18));
    }
}

#[test]
fn speculative_authentication_starts_scram() {
    let (rig, _) = secured();
    let client = rig.connect();
    let (asking, first) = ScramClientFirst::start(SHA256, ("root", "secret"), "n").unwrap();
    let begin = doc! {
        "saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": binary(first), "db": "admin",
        "options": {"skipEmptyExchange": true},
    };
    let hello = doc! {
        "hello": 1, "saslSupportedMechs": "admin.root", "speculativeAuthenticate": begin,
    };
    let reply = client.ok("admin", hello);
    let both = [Bson::from("SCRAM-SHA-1"), Bson::from("SCRAM-SHA-256")];
    assert_eq!(reply.get_array("saslSupportedMechs").unwrap(), &both);
    let begun = reply.get_document("speculativeAuthenticate").unwrap();
    assert_eq!(begun.get_bool("done").ok(), Some(false));
    let answer = begun.get_binary_generic("payload").unwrap();
    let (proving, proof) = asking.prove(answer).unwrap();
    let go_on = doc! {"saslContinue": 1, "conversationId": 1, "payload": binary(proof)};
    let last = client.ok("admin", go_on.clone());
    assert_eq!(last.get_bool("done").ok(), Some(true));
    assert_eq!(proving.confirm(last.get_binary_generic("payload").unwrap()), Ok(()));
    client.ok("db", doc! {"find": "c"});
    assert_eq!(client.rejected("admin", go_on).0, 17, "the conversation is over");
    // A `speculativeAuthenticate` request that cannot be started is ignored without failing the
    // handshake, as drivers expect.
    let other = doc! {"saslStart": 1, "mechanism": "PLAIN", "payload": "", "db": "admin"};
    let reply = client.ok("admin", doc! {"hello": 1, "speculativeAuthenticate": other});
    assert!(reply.get("speculativeAuthenticate").is_none());
}

/// Drivers send the Stable API parameters with authentication commands too.
#[test]
fn authentication_works_with_api_strict() {
    let (rig, _) = secured();
    let strict = |mut command: Document| {
        command.extend(doc! {"apiVersion": "1", "apiStrict": true});
        command
    };
    let client = rig.connect();
    let (asking, first) = ScramClientFirst::start(SHA256, ("root", "secret"), "n").unwrap();
    let begin = doc! {
        "saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": binary(first),
        "options": {"skipEmptyExchange": true},
    };
    let begun = client.ok("admin", strict(begin));
    let (_, proof) = asking.prove(begun.get_binary_generic("payload").unwrap()).unwrap();
    let go_on = doc! {"saslContinue": 1, "conversationId": 1, "payload": binary(proof)};
    client.ok("admin", strict(go_on));
    client.ok("db", strict(doc! {"find": "c"}));
    let show = doc! {"authenticate": 1, "mechanism": "MONGODB-X509"};
    assert_eq!(rig.connect().rejected("$external", strict(show)).0, 18, "without a certificate");
}

#[test]
fn speculative_authentication_requires_user_mechanism() {
    let (rig, root) = secured();
    let create = |user: &str, mechanism: &str| {
        root.ok(
            "admin",
            doc! {
                "createUser": user, "pwd": "p", "roles": [], "mechanisms": [mechanism],
            },
        );
    };
    create("old", "SCRAM-SHA-1");
    create("new", "SCRAM-SHA-256");
    for (user, begins) in [("old", false), ("new", true), ("nobody", true)] {
        let (_, first) = ScramClientFirst::start(SHA256, (user, "p"), "n").unwrap();
        let begin = doc! {
            "saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": binary(first), "db": "admin",
        };
        let hello = doc! {"hello": 1, "speculativeAuthenticate": begin};
        let reply = rig.connect().ok("admin", hello);
        assert_eq!(reply.contains_key("speculativeAuthenticate"), begins, "{user}");
    }
    assert_eq!(rig.connect().log_in(SHA1, "admin", ("old", "p")), Ok(()));
}

/// User names are not normalised with SASLprep, because drivers send them unchanged.
#[test]
fn user_names_are_not_normalised() {
    let (rig, root) = secured();
    for (user, password) in [("IX", "one"), ("\u{2168}", "two")] {
        root.ok("admin", doc! {"createUser": user, "pwd": password, "roles": []});
    }
    for (user, password, is_right) in
        [("IX", "one", true), ("IX", "two", false), ("\u{2168}", "two", true)]
    {
        let logged_in = rig.connect().log_in(SHA256, "admin", (user, password));
        assert_eq!(logged_in.is_ok(), is_right, "{user}");
    }
}

#[test]
fn scram_ends_with_empty_exchange_by_default() {
    let (rig, _) = secured();
    let client = rig.connect();
    let (asking, first) = ScramClientFirst::start(SHA1, ("root", "secret"), "n").unwrap();
    let begin = doc! {"saslStart": 1, "mechanism": "SCRAM-SHA-1", "payload": binary(first)};
    let begun = client.ok("admin", begin);
    let answer = begun.get_binary_generic("payload").unwrap();
    let (_, proof) = asking.prove(answer).unwrap();
    let go_on = |payload| doc! {"saslContinue": 1, "conversationId": 1, "payload": binary(payload)};
    assert_eq!(client.ok("admin", go_on(proof)).get_bool("done").ok(), Some(false));
    assert_eq!(code(&client, doc! {"find": "c"}), 13, "not authenticated before the last step");
    assert_eq!(client.ok("admin", go_on(Vec::new())).get_bool("done").ok(), Some(true));
    client.ok("db", doc! {"find": "c"});
}

#[test]
fn connection_has_one_user_until_logout() {
    let (_, root) = secured();
    let client = connect(&root, "u", &["read"]);
    let status = |client: &Rig| {
        let reply = client.ok("admin", doc! {"connectionStatus": 1});
        let info = reply.get_document("authInfo").unwrap().clone();
        info.get_array("authenticatedUsers").unwrap().clone()
    };
    assert_eq!(status(&client), [Bson::from(doc! {"user": "u", "db": "admin"})]);
    assert_eq!(client.log_in(SHA256, "admin", ("root", "secret")), Err(5_626_701));
    assert_eq!(client.log_in(SHA256, "admin", ("u", "p")), Ok(()));
    client.ok("admin", doc! {"logout": 1});
    assert_eq!(status(&client), []);
    assert_eq!(code(&client, doc! {"find": "c"}), 13);
    assert_eq!(client.log_in(SHA256, "admin", ("root", "secret")), Ok(()));
}

#[test]
fn user_changes_apply_to_open_connections() {
    let (_, root) = secured();
    let client = connect(&root, "u", &["read"]);
    let insert = doc! {"insert": "c", "documents": [{"_id": 1}]};
    let (code_, message) = client.rejected("db", insert.clone());
    assert_eq!(code_, 13);
    assert!(
        message.starts_with("not authorized on db to execute command { insert: \"c\""),
        "{message}"
    );
    let write = doc! {"role": "readWrite", "db": "db"};
    root.ok("admin", doc! {"grantRolesToUser": "u", "roles": [write.clone()]});
    client.ok("db", insert);
    root.ok("admin", doc! {"revokeRolesFromUser": "u", "roles": [write]});
    assert_eq!(code(&client, doc! {"delete": "c", "deletes": [{"q": {}, "limit": 0}]}), 13);
    client.ok("db", doc! {"find": "c"});
    root.ok("admin", doc! {"updateUser": "u", "pwd": "new"});
    client.ok("db", doc! {"find": "c"});
    assert_eq!(client.connect().log_in(SHA256, "admin", ("u", "p")), Err(18));
    root.ok("admin", doc! {"dropUser": "u"});
    assert_eq!(code(&client, doc! {"find": "c"}), 13);
}

#[test]
fn authentication_restrictions_are_enforced() {
    let (rig, root) = secured();
    let inside = [doc! {"clientSource": ["10.0.0.0/8"]}];
    root.ok("admin", doc! {"createRole": "r", "privileges": [], "roles": []});
    root.ok("admin", doc! {"createUser": "u", "pwd": "p", "roles": ["r"]});
    let try_login = |address: &str| {
        let client = rig.connect_from(Some(address.parse().unwrap()));
        client.log_in(SHA256, "admin", ("u", "p"))
    };
    for update in [doc! {"updateUser": "u"}, doc! {"updateRole": "r"}] {
        let restrict = |to: &[Document]| {
            let mut update = update.clone();
            update.insert("authenticationRestrictions", to.to_vec());
            root.ok("admin", update);
        };
        restrict(&inside);
        assert_eq!(try_login("10.1.2.3:5000"), Ok(()), "{update}");
        assert_eq!(try_login("192.0.2.1:5000"), Err(18), "{update}");
        restrict(&[]);
        assert_eq!(try_login("192.0.2.1:5000"), Ok(()), "{update}");
    }
}

#[test]
fn recreated_user_does_not_revive_connections() {
    let (_, root) = secured();
    let client = connect(&root, "u", &["read"]);
    root.ok("admin", doc! {"dropUser": "u"});
    let write = doc! {"role": "readWrite", "db": "db"};
    root.ok("admin", doc! {"createUser": "u", "pwd": "other", "roles": [write]});
    assert_eq!(code(&client, doc! {"find": "c"}), 13);
}

#[test]
fn custom_role_changes_apply_immediately() {
    let (_, root) = secured();
    let find = doc! {"resource": {"db": "db", "collection": "c"}, "actions": ["find"]};
    let role = doc! {"createRole": "r", "privileges": [find.clone()], "roles": []};
    root.ok("admin", role.clone());
    assert_eq!(root.rejected("admin", role).0, 51002);
    let user = doc! {"createUser": "u", "pwd": "p", "roles": ["r"]};
    root.ok("admin", user);
    let client = root.connect_as("u", "p");
    client.ok("db", doc! {"find": "c"});
    assert_eq!(code(&client, doc! {"find": "d"}), 13);
    let more = doc! {"resource": {"db": "db", "collection": "d"}, "actions": ["find"]};
    root.ok("admin", doc! {"grantPrivilegesToRole": "r", "privileges": [more]});
    client.ok("db", doc! {"find": "d"});
    root.ok("admin", doc! {"revokePrivilegesFromRole": "r", "privileges": [find]});
    assert_eq!(code(&client, doc! {"find": "c"}), 13);
    root.ok("admin", doc! {"dropRole": "r"});
    assert_eq!(code(&client, doc! {"find": "d"}), 13);
    root.ok("admin", doc! {"createRole": "t", "privileges": [], "roles": []});
    root.ok("admin", doc! {"revokeRolesFromRole": "t", "roles": ["nonesuch"]});
    let idle = doc! {"resource": {"db": "db", "collection": ""}, "actions": []};
    for (command, code) in [
        (doc! {"createRole": "read", "privileges": [], "roles": []}, 2),
        (doc! {"createRole": "s", "privileges": [], "roles": ["nonesuch"]}, 31),
        (doc! {"createRole": "s", "privileges": [], "roles": ["s"]}, 49),
        (doc! {"createRole": "", "privileges": [], "roles": []}, 2),
        (doc! {"createRole": "s", "privileges": [idle], "roles": []}, 2),
        (doc! {"updateRole": "nonesuch", "roles": []}, 31),
        (doc! {"updateRole": "read", "roles": []}, 31),
        (doc! {"dropRole": ""}, 31),
        (doc! {"rolesInfo": 2}, 2),
        (doc! {"dropRole": "read"}, 2),
    ] {
        assert_eq!(root.rejected("admin", command.clone()).0, code, "{command}");
    }
    let beyond = doc! {"resource": {"db": "other", "collection": ""}, "actions": ["find"]};
    assert_eq!(code_of_role(&root, beyond), 49);
}

fn code_of_role(root: &Rig, privilege: Document) -> i32 {
    code(root, doc! {"createRole": "s", "privileges": [privilege], "roles": []})
}

#[test]
fn pipeline_requires_privileges_of_all_stages() {
    let (_, root) = secured();
    let resource = |name: &str| doc! {"db": "db", "collection": name};
    let privileges = [
        doc! {"resource": resource("a"), "actions": ["find"]},
        doc! {"resource": resource("v"), "actions": ["find"]},
        doc! {"resource": resource("mine"), "actions": ["find", "insert", "remove"]},
    ];
    root.ok("admin", doc! {"createRole": "r", "privileges": privileges.to_vec(), "roles": []});
    root.ok("admin", doc! {"createUser": "u", "pwd": "p", "roles": ["r"]});
    root.ok("db", doc! {"insert": "secret", "documents": [{"_id": 1}]});
    root.ok("db", doc! {"create": "v", "viewOn": "secret", "pipeline": []});
    let client = root.connect_as("u", "p");
    let lookup = |from: &str| doc! {"$lookup": {"from": from, "as": "x", "pipeline": []}};
    let merge = |mode: &str| doc! {"$merge": {"into": "mine", "whenMatched": mode}};
    for (stages, allowed) in [
        (vec![], true),
        (vec![lookup("a")], true),
        (vec![lookup("secret")], false),
        (vec![lookup("v")], true),
        (vec![doc! {"$facet": {"f": [lookup("secret")]}}], false),
        (vec![doc! {"$unionWith": "secret"}], false),
        (vec![doc! {"$unionWith": {"coll": "a", "pipeline": [lookup("secret")]}}], false),
        (vec![doc! {"$out": "mine"}], true),
        (vec![doc! {"$out": "a"}], false),
        (vec![merge("keepExisting")], true),
        (vec![merge("replace")], false),
    ] {
        let command = doc! {"aggregate": "a", "pipeline": stages.clone(), "cursor": {}};
        let reply = client.run("db", command.clone());
        assert_eq!(reply.get_i32("code").ok() != Some(13), allowed, "{stages:?}: {reply}");
        let explained = client.run("db", doc! {"explain": command});
        assert_eq!(explained.get_i32("code").ok() != Some(13), allowed, "explain {stages:?}");
    }
    assert_eq!(first_batch(&client.ok("db", doc! {"find": "v"})), [doc! {"_id": 1}]);
    assert_eq!(code(&client, doc! {"find": "secret"}), 13);
}

#[test]
fn cursors_and_sessions_belong_to_their_user() {
    let (_, root) = secured();
    let (a, b) = (connect(&root, "a", &["read"]), connect(&root, "b", &["read"]));
    root.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}, {"_id": 2}]});
    let open = |rig: &Rig| {
        let reply = rig.ok("db", doc! {"find": "c", "batchSize": 1});
        reply.get_document("cursor").unwrap().get_i64("id").unwrap()
    };
    let id = open(&a);
    assert_eq!(code(&b, doc! {"getMore": id, "collection": "c"}), 13);
    assert_eq!(code(&b, doc! {"killCursors": "c", "cursors": [id]}), 13);
    a.ok("db", doc! {"getMore": id, "collection": "c"});
    let id = open(&a);
    root.ok("db", doc! {"killCursors": "c", "cursors": [id]});
    // The same session id used by another user identifies a different session.
    let lsid = doc! {"id": root.ok("admin", doc! {"startSession": 1}).get_document("id").unwrap().get("id")};
    let sessions = root.server.sessions().count();
    for rig in [&a, &b] {
        rig.ok("db", doc! {"find": "c", "lsid": lsid.clone()});
    }
    assert_eq!(root.server.sessions().count(), sessions + 2);
    let mut of_other = lsid;
    of_other.insert("uid", binary(vec![7; 32]));
    assert_eq!(code(&a, doc! {"find": "c", "lsid": of_other}), 13);
}

#[test]
fn listings_are_filtered_by_privileges() {
    let (_, root) = secured();
    let client = connect(&root, "u", &["read"]);
    for database in ["db", "other"] {
        root.ok(database, doc! {"insert": "c", "documents": [{}]});
    }
    let names = |rig: &Rig| {
        let reply = rig.ok("admin", doc! {"listDatabases": 1, "nameOnly": true});
        let all = reply.get_array("databases").unwrap().clone();
        all.iter()
            .map(|one| one.as_document().unwrap().get_str("name").unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(names(&client), ["db"]);
    assert_eq!(names(&root), ["admin", "config", "db", "local", "other"]);
    let all = doc! {"listDatabases": 1, "authorizedDatabases": false};
    assert_eq!(client.rejected("admin", all).0, 13);
    assert_eq!(client.rejected("other", doc! {"listCollections": 1}).0, 13);
    assert_eq!(client.rejected("admin", doc! {"currentOp": 1}).0, 13);
    let own = client.ok("admin", doc! {"currentOp": 1, "$ownOps": true});
    assert_eq!(own.get_array("inprog").unwrap().len(), 1);
}

#[test]
fn imported_mongodb_users_keep_passwords() {
    let (_, root) = secured();
    let credentials = doc! {
        "SCRAM-SHA-1": {
            "iterationCount": 10_000, "salt": "rQ9ZY3MntBeuP3E1TDVC4w==",
            "storedKey": "p5z6n7Utqf+pLBkaeJk4T3eBOOA=", "serverKey": "lRrVHyqMX+OOqGvpcvv9anlA8IQ=",
        },
        "SCRAM-SHA-256": {
            "iterationCount": 4096, "salt": "W22ZaJ0SNY7soEsUEjb6gQ==",
            "storedKey": "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=",
            "serverKey": "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=",
        },
    };
    let user = doc! {
        "_id": "admin.user", "user": "user", "db": "admin", "credentials": credentials,
        "roles": [{"role": "read", "db": "db"}],
    };
    root.ok("admin", doc! {"insert": "tempusers", "documents": [user]});
    root.ok("admin", doc! {"_mergeAuthzCollections": 1, "tempUsersCollection": "admin.tempusers"});
    for mechanism in ScramMechanism::ALL {
        let client = root.connect();
        assert_eq!(client.log_in(mechanism, "admin", ("user", "pencil")), Ok(()));
        client.ok("db", doc! {"find": "c"});
    }
}

#[test]
fn passwords_are_never_stored() {
    let (_, root) = secured();
    root.ok("admin", doc! {"profile": 2});
    root.ok("admin", doc! {"createUser": "u", "pwd": "hunter2", "roles": []});
    root.ok("admin", doc! {"updateUser": "u", "pwd": "hunter2hunter2"});
    assert_eq!(
        root.rejected("admin", doc! {"createUser": "u", "pwd": "hunter2", "roles": []}).0,
        51003
    );
    root.ok("admin", doc! {"profile": 0});
    for collection in ["system.profile", "system.users"] {
        let stored = root.stored("admin", collection);
        assert!(!stored.is_empty());
        assert!(!format!("{stored:?}").contains("hunter2"), "{collection}");
    }
}

#[test]
fn profiler_records_user() {
    let (_, root) = secured();
    root.ok("db", doc! {"profile": 2});
    root.ok("db", doc! {"find": "c"});
    let records = root.stored("db", "system.profile");
    assert_eq!(records[0].get_str("user").unwrap(), "root@admin");
    let all = vec![Bson::from(doc! {"user": "root", "db": "admin"})];
    assert_eq!(records[0].get_array("allUsers").unwrap(), &all);
}

#[test]
fn invalid_user_commands_are_rejected() {
    let rig = Rig::new();
    for (command, code) in [
        (doc! {"createUser": "u", "roles": []}, 2),
        (doc! {"createUser": "u", "pwd": "", "roles": []}, 50687),
        (doc! {"createUser": "u", "pwd": "pass\0word", "roles": []}, 50692),
        (doc! {"createUser": "", "pwd": "p", "roles": []}, 2),
        (doc! {"createUser": "u", "pwd": "p"}, 40414),
        (doc! {"createUser": "u", "pwd": "p", "roles": ["nonesuch"]}, 31),
        (doc! {"createUser": "u", "pwd": "p", "roles": [{"role": "read"}]}, 2),
        (
            doc! {"createUser": "u", "pwd": "p", "roles": [], "authenticationRestrictions": [{}]},
            162,
        ),
        (doc! {"rolesInfo": "read", "showPrivileges": "all"}, 2),
        (doc! {"createUser": "u", "pwd": "p", "roles": [], "mechanisms": []}, 2),
        (doc! {"createUser": "u", "pwd": "p", "roles": [], "mechanisms": ["BAD"]}, 2),
        (doc! {"createUser": "u", "pwd": "p", "roles": [], "other": 1}, 40415),
        (doc! {"updateUser": "u"}, 2),
        (doc! {"updateUser": "u", "pwd": "p"}, 11),
        (doc! {"updateUser": "", "pwd": "p"}, 11),
        (doc! {"dropUser": "u"}, 11),
        (doc! {"dropUser": ""}, 11),
        (doc! {"grantRolesToUser": "u", "roles": ["nonesuch"]}, 11),
        (doc! {"usersInfo": 2}, 2),
        (doc! {"usersInfo": {"user": "u", "db": "admin", "x": 1}}, 2),
        (doc! {"saslStart": 1, "mechanism": "PLAIN", "payload": ""}, 334),
        (doc! {"saslContinue": 1, "conversationId": 1, "payload": ""}, 17),
        (doc! {"authenticate": 1, "mechanism": "MONGODB-X509"}, 17),
        (doc! {"authenticate": 1, "mechanism": "MONGODB-CR"}, 2),
    ] {
        assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
    }
    assert_eq!(rig.rejected("local", doc! {"createUser": "u", "pwd": "p", "roles": []}).0, 2);
}

#[test]
fn users_info_validates_user_names() {
    let rig = Rig::new();
    for (named, text) in [
        (Bson::Null, "UserName must be either a string or an object"),
        (Bson::Boolean(true), "UserName must be either a string or an object"),
        (Bson::Array(Vec::new()), "$and/$or/$nor must be a nonempty array"),
        (doc! {"user": "u"}.into(), "UserName must contain a field named: db"),
        (doc! {"db": "db"}.into(), "UserName must contain a field named: user"),
        (
            doc! {"user": 1, "db": "db"}.into(),
            "UserName must contain a string field named: user. But, has type int",
        ),
        (
            doc! {"user": "u", "db": "db", "other": 1}.into(),
            "UserName contains an unknown field named: 'other",
        ),
    ] {
        let refused = rig.rejected("admin", doc! {"usersInfo": named});
        assert_eq!(refused, (2, text.to_owned()));
    }
    let nobody = rig.ok("admin", doc! {"usersInfo": ["u", {"user": "v", "db": "db"}]});
    assert!(nobody.get_array("users").unwrap().is_empty());
}

#[test]
fn users_info_omits_credentials() {
    let (_, root) = secured();
    let custom = doc! {"createUser": "u", "pwd": "p", "roles": ["read"], "customData": {"a": 1}};
    root.ok("admin", custom);
    let users = |command: Document| {
        let reply = root.ok("admin", command);
        let users = reply.get_array("users").unwrap().clone();
        users.into_iter().map(|user| user.as_document().unwrap().clone()).collect::<Vec<_>>()
    };
    let all = users(doc! {"usersInfo": 1});
    assert_eq!(all.len(), 2);
    let one = &users(doc! {"usersInfo": "u"})[0];
    assert!(one.get("credentials").is_none() && one.get("customData").is_some());
    assert_eq!(one.get_array("mechanisms").unwrap().len(), 2);
    let whole = &users(doc! {"usersInfo": {"user": "u", "db": "admin"}, "showPrivileges": true})[0];
    assert!(!whole.get_array("inheritedPrivileges").unwrap().is_empty());
    assert_eq!(root.rejected("admin", doc! {"usersInfo": 1, "showPrivileges": true}).0, 20);
    let user_connection = root.connect_as("u", "p");
    user_connection.ok("admin", doc! {"usersInfo": "u"});
    assert_eq!(user_connection.rejected("admin", doc! {"usersInfo": "root"}).0, 13);
}

#[test]
fn key_file_authenticates_system_user() {
    let rig = Rig::secured(&["newkey", "oldkey"]);
    for key in ["newkey", "oldkey"] {
        let member = rig.connect();
        assert_eq!(member.log_in(SHA256, "local", ("__system", key)), Ok(()));
        member.ok("db", doc! {"insert": "c", "documents": [{}]});
    }
    let unauthenticated = rig.connect();
    assert_eq!(unauthenticated.log_in(SHA256, "local", ("__system", "wrongkey")), Err(18));
}

#[test]
fn fail_command_applies_to_authentication() {
    let rig = Rig::new().with_test_commands();
    let data = doc! {"failCommands": ["saslStart"], "errorCode": 11};
    rig.ok("admin", doc! {"configureFailPoint": "failCommand", "mode": {"times": 1}, "data": data});
    let begin = || doc! {"saslStart": 1, "mechanism": "PLAIN", "payload": ""};
    assert_eq!(rig.rejected("admin", begin()).0, 11);
    assert_eq!(rig.rejected("admin", begin()).0, 334);
}

#[test]
fn x509_authenticates_certificate_subject() {
    let (rig, root) = secured();
    let login = || doc! {"authenticate": 1, "mechanism": "MONGODB-X509"};
    let come = |subject: &str, roles: Option<Vec<RoleName>>| {
        let rig = rig.connect();
        let certificate = PresentedCertificate {
            subject: subject.to_owned(),
            roles,
            is_member: subject == "CN=member",
        };
        rig.client.certificate.set(certificate).unwrap();
        rig
    };
    assert_eq!(rig.connect().rejected("$external", login()).0, 18, "no client certificate");
    let known = come("CN=known", None);
    assert_eq!(known.rejected("$external", login()).0, 18, "the user does not exist yet");
    root.ok("$external", doc! {"createUser": "CN=known", "roles": [{"role": "read", "db": "db"}]});
    let mut as_another = login();
    as_another.insert("user", "CN=other");
    assert_eq!(known.rejected("$external", as_another).0, 18);
    assert_eq!(known.ok("$external", login()).get_str("user").ok(), Some("CN=known"));
    known.ok("db", doc! {"find": "c"});
    assert_eq!(code(&known, doc! {"insert": "c", "documents": [{}]}), 13);
    let granted = come("CN=granted", Some(vec![RoleName::new("readWrite", "db")]));
    for database in [Some("$external"), None] {
        let mut speculative = login();
        speculative.extend(database.map(|name| ("db".to_owned(), name.into())));
        let granted = come("CN=granted", Some(vec![RoleName::new("readWrite", "db")]));
        let hello = granted.ok("admin", doc! {"hello": 1, "speculativeAuthenticate": speculative});
        assert!(hello.get_document("speculativeAuthenticate").is_ok(), "{hello}");
    }
    let hello = doc! {"hello": 1, "speculativeAuthenticate": login()};
    granted.ok("admin", hello);
    granted.ok("db", doc! {"insert": "c", "documents": [{}]});
    let member = come("CN=member", None);
    assert_eq!(member.ok("$external", login()).get_str("user").ok(), Some("__system"));
    member.ok("admin", doc! {"find": "system.users"});
}

#[test]
fn any_database_roles_cannot_access_users() {
    let (_, root) = secured();
    let roles = ["readWriteAnyDatabase", "dbAdminAnyDatabase"];
    root.ok("admin", doc! {"createUser": "writer", "pwd": "p", "roles": roles});
    let writer = root.connect_as("writer", "p");
    let users = "admin.system.users";
    let merge = doc! {"$merge": {"into": {"db": "admin", "coll": "system.users"}}};
    for command in [
        doc! {"find": "system.users"},
        doc! {"insert": "system.users", "documents": [{"_id": "x"}]},
        doc! {"update": "system.users", "updates": [{"q": {}, "u": {"$set": {"roles": []}}}]},
        doc! {"delete": "system.users", "deletes": [{"q": {}, "limit": 0}]},
        doc! {"drop": "system.users"},
        doc! {"renameCollection": users, "to": "admin.system.other"},
        doc! {"renameCollection": "admin.system.other", "to": users, "dropTarget": true},
        doc! {"create": "seen", "viewOn": "system.users", "pipeline": []},
        doc! {"aggregate": "c", "pipeline": [{"$unionWith": "system.users"}], "cursor": {}},
        doc! {"aggregate": "c", "pipeline": [merge], "cursor": {}},
        doc! {"aggregate": "c", "pipeline": [{"$out": "system.users"}], "cursor": {}},
        doc! {"mapReduce": "c", "map": "m", "reduce": "r", "out": "system.users"},
        doc! {"convertToCapped": "system.users", "size": 1},
        doc! {"collMod": "system.users", "validator": {"a": 1}},
        doc! {"applyOps": [{"op": "d", "ns": users, "o": {"_id": "admin.root"}}]},
        doc! {"bulkWrite": 1, "ops": [{"insert": 0, "document": {}}], "nsInfo": [{"ns": users}]},
        doc! {"explain": {"find": "system.users"}},
        doc! {"createUser": "x", "pwd": "p", "roles": ["root"]},
        doc! {"grantRolesToUser": "writer", "roles": ["root"]},
    ] {
        assert_eq!(writer.rejected("admin", command.clone()).0, 13, "{command}");
    }
}
