//! Tests of the audit log.

use quire_bson::{Binary, BinarySubtype, Bson, Document, doc};
use quire_in_process::{Rig, lsid, request};
use quire_request::operations::Stop;
use quire_request::step_priority::run_step;
use std::task::{Context, Waker};
use std::time::Duration;

fn audited(rig: &Rig) -> Vec<(String, Document, i32)> {
    let records = std::mem::take(&mut *rig.host.audited.lock());
    let audited = records.into_iter().map(|record| {
        let kind = record.get_str("atype").unwrap().to_owned();
        (kind, record.get_document("param").unwrap().clone(), record.get_i32("result").unwrap())
    });
    audited.collect()
}

fn event(kind: &str, param: Document) -> (String, Document, i32) {
    (kind.to_owned(), param, 0)
}

#[test]
fn audits_ddl_but_not_document_writes() {
    let rig = Rig::with_audit_log(None);
    rig.ok("db", doc! {"create": "a", "capped": false});
    rig.ok("db", doc! {"create": "v", "viewOn": "a", "pipeline": []});
    rig.ok("db", doc! {"insert": "b", "documents": [{"_id": 1}]});
    rig.ok("db", doc! {"insert": "b", "documents": [{"_id": 2}]});
    rig.ok("db", doc! {"find": "b"});
    let created = |param| event("createCollection", param);
    assert_eq!(
        audited(&rig),
        [
            created(doc! {"ns": "db.a"}),
            created(doc! {"ns": "db.v", "viewOn": "a", "pipeline": []}),
            created(doc! {"ns": "db.b"}),
        ]
    );
    let spec = doc! {"key": {"x": 1}, "name": "x_1"};
    rig.ok("db", doc! {"createIndexes": "b", "indexes": [spec]});
    rig.ok("db", doc! {"dropIndexes": "b", "index": "x_1"});
    rig.ok("admin", doc! {"renameCollection": "db.b", "to": "db.c"});
    rig.ok("db", doc! {"drop": "c"});
    rig.ok("db", doc! {"dropDatabase": 1});
    assert_eq!(
        audited(&rig),
        [
            event(
                "createIndex",
                doc! {
                    "ns": "db.b",
                    "indexName": "x_1",
                    "indexSpec": {"v": 2, "key": {"x": 1}, "name": "x_1"},
                    "indexBuildState": "IndexBuildSucceeded",
                }
            ),
            event("dropIndex", doc! {"ns": "db.b", "indexName": "x_1"}),
            event("renameCollection", doc! {"old": "db.b", "new": "db.c"}),
            event("dropCollection", doc! {"ns": "db.c"}),
            event("dropDatabase", doc! {"ns": "db"}),
        ]
    );
}

#[test]
fn audits_collection_created_by_pipeline() {
    let rig = Rig::with_audit_log(None);
    rig.ok("db", doc! {"insert": "a", "documents": [{"_id": 1}]});
    rig.host.audited.lock().clear();
    for last in [
        doc! {"$out": "b"},
        doc! {"$out": "b"},
        doc! {"$merge": {"into": {"db": "other", "coll": "c"}}},
        doc! {"$merge": "d"},
        doc! {"$match": {}},
    ] {
        rig.ok("db", doc! {"aggregate": "a", "pipeline": [last], "cursor": {}});
    }
    let made = |ns: &str| event("createCollection", doc! {"ns": ns});
    assert_eq!(audited(&rig), [made("db.b"), made("other.c"), made("db.d")]);
}

#[test]
fn audits_collection_created_from_local_database() {
    let rig = Rig::audited_primary();
    let made = |ns: &str| event("createCollection", doc! {"ns": ns});
    rig.ok("local", doc! {"insert": "marks", "documents": [{"_id": 1}]});
    assert_eq!(audited(&rig), [made("local.marks")]);
    let out = doc! {"$out": {"db": "db", "coll": "c"}};
    let command = doc! {"aggregate": "marks", "pipeline": [out], "cursor": {}};
    rig.ok("local", command.clone());
    assert_eq!(audited(&rig), [made("db.c")]);
    rig.ok("local", command);
    assert!(audited(&rig).is_empty(), "the collection already existed");
}

#[test]
fn audits_transaction_collections_on_commit() {
    let rig = Rig::audited_primary();
    let run = |name: &str, target: Bson, number: i64, more: Document| {
        let id = Binary { subtype: BinarySubtype::Uuid, bytes: vec![1; 16] };
        let mut command = doc! {name: target};
        command.extend(doc! {"lsid": {"id": id}, "txnNumber": number, "autocommit": false});
        command.extend(more);
        let database = if name.ends_with("Transaction") { "admin" } else { "db" };
        rig.ok(database, command);
    };
    let documents = doc! {"documents": [{"_id": 1}]};
    for (number, end) in [(1, "abortTransaction"), (2, "commitTransaction")] {
        run("create", "a".into(), number, doc! {"startTransaction": true});
        run("insert", "b".into(), number, documents.clone());
        run("insert", "b".into(), number, doc! {"documents": [{"_id": 2}]});
        assert!(audited(&rig).is_empty(), "uncommitted collections are not audited");
        run(end, 1.into(), number, doc! {});
    }
    let made = |ns: &str| event("createCollection", doc! {"ns": ns});
    assert_eq!(audited(&rig), [made("db.a"), made("db.b")]);
    run("commitTransaction", 1.into(), 2, doc! {});
    assert!(audited(&rig).is_empty(), "the transaction was already committed");
}

#[test]
fn audits_collections_replaced_by_restore_and_fork() {
    let rig = Rig::with_audit_log(None).with_test_commands();
    rig.ok("db", doc! {"create": "a"});
    rig.ok("admin", doc! {"quireSnapshot": "clean"});
    rig.ok("db", doc! {"drop": "a"});
    rig.ok("new", doc! {"create": "b"});
    rig.host.audited.lock().clear();
    let of = |kind: &str, ns: &str| event(kind, doc! {"ns": ns});
    rig.ok("admin", doc! {"quireRestore": "clean"});
    let restored =
        [of("dropCollection", "new.b"), of("dropDatabase", "new"), of("createCollection", "db.a")];
    assert_eq!(audited(&rig), restored);
    rig.ok("admin", doc! {"quireFork": "db", "to": "copy"});
    assert_eq!(audited(&rig), [of("createCollection", "copy.a")]);
    rig.ok("admin", doc! {"quireFork": "db", "to": "copy", "dropTarget": true});
    assert_eq!(audited(&rig), [of("dropCollection", "copy.a"), of("createCollection", "copy.a")]);
}

#[test]
fn audits_direct_auth_mutation_without_contents() {
    let rig = Rig::with_audit_log(None);
    rig.ok("admin", doc! {"createUser": "ann", "pwd": "secret", "roles": []});
    rig.ok("admin", doc! {"createRole": "r", "privileges": [], "roles": []});
    rig.host.audited.lock().clear();
    let (users, roles) = ("admin.system.users", "admin.system.roles");
    let granted = doc! {"$set": {"roles": [{"role": "root", "db": "admin"}]}};
    let update = doc! {"q": {"user": "ann"}, "u": granted};
    rig.ok("admin", doc! {"update": "system.users", "updates": [update]});
    rig.ok("admin", doc! {"find": "system.users"});
    let delete = |ns: &str| doc! {"op": "d", "ns": ns, "o": {"_id": "none"}};
    let inner = doc! {"op": "c", "ns": "admin.$cmd", "o": {"applyOps": [delete(users)]}};
    rig.ok("admin", doc! {"applyOps": [delete(roles), inner]});
    rig.ok("admin", doc! {"delete": "system.roles", "deletes": [{"q": {}, "limit": 0}]});
    rig.ok("admin", doc! {"_mergeAuthzCollections": 1, "tempUsersCollection": "admin.none"});
    let written =
        |ns: &str, by: &str| event("directAuthMutation", doc! {"ns": ns, "operation": by});
    assert_eq!(
        audited(&rig),
        [
            written(users, "update"),
            written(roles, "applyOps"),
            written(users, "applyOps"),
            written(roles, "delete"),
            written(users, "_mergeAuthzCollections"),
        ]
    );
}

#[test]
fn audits_denied_command_with_arguments() {
    let rig = Rig::with_audit_log(None).with_test_commands();
    let data = doc! {"errorCode": 13, "failCommands": ["find", "insert"]};
    let on = doc! {"configureFailPoint": "failCommand", "mode": {"times": 2}, "data": data};
    rig.ok("admin", on);
    rig.rejected("db", doc! {"find": "c", "filter": {"a": 1}});
    let audited = audited(&rig);
    let [(kind, param, 13)] = audited.as_slice() else { panic!("{audited:?}") };
    assert_eq!((kind.as_str(), param.get_str("command").ok()), ("authCheck", Some("find")));
    assert_eq!(param.get_str("ns").ok(), Some("db.c"));
    let wanted = param.get_document("args").unwrap();
    assert_eq!(wanted.get_document("filter").ok(), Some(&doc! {"a": 1}));

    rig.rejected("db", doc! {"insert": "c", "documents": [{}]});
    rig.ok("admin", doc! {"setParameter": 1, "auditAuthorizationSuccess": true});
    rig.host.audited.lock().clear();
    rig.ok("db", doc! {"count": "c"});
    rig.ok("db", doc! {"hello": 1});
    let records = std::mem::take(&mut *rig.host.audited.lock());
    assert_eq!(records.len(), 1, "commands that need no privileges are not audited: {records:?}");
    assert_eq!(records[0].get_i32("result").ok(), Some(0));
}

#[test]
fn audits_interrupted_changes() {
    let rig = Rig::with_audit_log(None).with_test_commands();
    for code in [50, 11601, 26] {
        let data = doc! {"errorCode": code, "failCommands": ["dropUser"]};
        let on = doc! {"configureFailPoint": "failCommand", "mode": {"times": 1}, "data": data};
        rig.ok("admin", on);
        rig.rejected("db", doc! {"dropUser": "ann"});
    }
    let ann = doc! {"user": "ann", "db": "db"};
    let ended = |code| ("dropUser".to_owned(), ann.clone(), code);
    assert_eq!(
        audited(&rig),
        [ended(50), ended(11601)],
        "the last command was rejected, not interrupted"
    );
}

/// Starts `command`, which must wait for a transaction on `db.c`, and polls it with priority after each of the interruptions.
/// Checks that this writes no events, and returns those that are written when the command is dropped.
fn events_after(command: &Document, interruptions: &[fn(&Rig)]) -> Vec<(String, Document, i32)> {
    let rig = Rig::audited_primary().with_documents([doc! {"_id": 1}]);
    let statement = doc! {
        "insert": "c",
        "documents": [{"_id": 2}],
        "lsid": lsid(1),
        "txnNumber": 1_i64,
        "autocommit": false,
        "startTransaction": true,
    };
    rig.ok("db", statement);
    audited(&rig);

    let request = request("db", command.clone(), &[]);
    let mut running = Box::pin(quire_dispatch::run(&rig.server, &rig.client, &request));
    let mut cx = Context::from_waker(Waker::noop());
    assert!(running.as_mut().poll(&mut cx).is_pending());

    for interrupt in interruptions {
        interrupt(&rig);
        assert!(run_step(true, || running.as_mut().poll(&mut cx)).is_pending());
        assert!(!rig.client.has_cancelled_operation(), "the next step must have no priority");
    }
    assert_eq!(audited(&rig), []);

    drop(running);
    audited(&rig)
}

#[test]
fn interrupted_command_writes_its_events_in_a_later_step() {
    let hang_up = |rig: &Rig| rig.client.request_hang_up();
    let kill = |rig: &Rig| rig.server.operations().stop_all(Stop::Killed);
    let evict = |rig: &Rig| rig.server.operations().list()[0].evict();
    let dropped = |code| [("dropCollection".to_owned(), doc! {"ns": "db.c"}, code)];

    let drop = doc! {"drop": "c"};
    let nested = doc! {"applyOps": [{"op": "c", "ns": "db.$cmd", "o": &drop}]};
    for command in [&drop, &nested] {
        assert_eq!(events_after(command, &[hang_up]), dropped(279));
        assert_eq!(events_after(command, &[kill]), dropped(11601));
        assert_eq!(events_after(command, &[kill, hang_up]), dropped(11601));
        assert_eq!(events_after(command, &[evict]), dropped(462));
    }

    let impatient = doc! {"drop": "c", "writeConcern": {"w": "majority", "wtimeout": 500}};
    let expire = |_: &Rig| std::thread::sleep(Duration::from_secs(1));
    assert_eq!(events_after(&impatient, &[expire]), dropped(64));

    // This one is dropped before the nested failure has ended `applyOps`.
    let mut impatient = nested;
    impatient.insert("writeConcern", doc! {"w": "majority", "wtimeout": 500});
    assert_eq!(events_after(&impatient, &[expire]), dropped(279));
}

/// Returns how many events and profiler records a command has written after steps with priority, and after
/// ordinary ones.
fn reports_by_priority(command: Document) -> [usize; 2] {
    let rig = Rig::with_audit_log(None).with_documents([doc! {"_id": 1}]);
    rig.ok("db", doc! {"profile": 2});
    audited(&rig);

    let request = request("db", command, &[]);
    let mut running = Box::pin(quire_dispatch::run(&rig.server, &rig.client, &request));
    let mut cx = Context::from_waker(Waker::noop());
    let reports = || {
        let count = doc! {"count": "system.profile", "query": {"ns": "db.c"}};
        audited(&rig).len() + rig.ok("db", count).get_i32("n").unwrap() as usize
    };
    let earlier = reports();

    for _ in 0..100 {
        assert!(run_step(true, || running.as_mut().poll(&mut cx)).is_pending());
        std::thread::sleep(Duration::from_millis(1));
    }
    let with_priority = reports() - earlier;

    while running.as_mut().poll(&mut cx).is_pending() {
        std::thread::yield_now();
    }
    [with_priority, reports() - earlier]
}

#[test]
fn step_with_priority_writes_no_events_or_reports() {
    let update = doc! {"update": "c", "updates": [{"q": {"_id": 2}, "u": {"a": 1}}]};
    let nested = doc! {"applyOps": [{"op": "c", "ns": "db.$cmd", "o": {"create": "d"}}]};
    for command in [
        doc! {"find": "c"},
        doc! {"find": "c", "x".repeat(100_000): 1},
        doc! {"create": "d"},
        doc! {"dropIndexes": "c", "index": "x".repeat(100_000)},
        update,
        nested,
    ] {
        let name = command.keys().next().unwrap().clone();
        let [with_priority, in_total] = reports_by_priority(command);
        assert_eq!(with_priority, 0, "{name}");
        assert!(in_total > 0, "{name}");
    }
}

#[test]
fn audits_the_request_if_its_change_may_be_pending() {
    let rig = Rig::with_audit_log(None).with_test_commands();
    let interrupted = |database: &str, command: Document| {
        let data = doc! {"errorCode": 50, "failCommands": [command.keys().next().unwrap()]};
        let on = doc! {"configureFailPoint": "failCommand", "mode": {"times": 1}, "data": data};
        rig.ok("admin", on);
        rig.rejected(database, command);
        audited(&rig)
    };

    let fork = doc! {"quireFork": "db", "to": "copy"};
    let param = doc! {"ns": "admin", "args": &fork};
    assert_eq!(interrupted("admin", fork), [("quireFork".to_owned(), param, 50)]);

    let config = doc! {"_id": "set", "version": 7};
    let events = interrupted("admin", doc! {"replSetReconfig": &config});
    assert_eq!(events[0].1.get_document("new").unwrap(), &config);
}

#[test]
fn audits_collection_created_by_an_index() {
    let rig = Rig::with_audit_log(None);
    rig.ok("db", doc! {"createIndexes": "a", "indexes": [{"key": {"x": 1}, "name": "x_1"}]});
    let kinds = Vec::from_iter(audited(&rig).into_iter().map(|(kind, ..)| kind));
    assert_eq!(kinds, ["createCollection", "createIndex"]);
}

#[test]
fn audits_the_indexes_that_are_built() {
    let rig = Rig::with_audit_log(None);
    let indexes = [doc! {"key": {"_id": 1}, "name": "n"}, doc! {"key": {"z": 1}, "name": "n"}];
    let create = |name| doc! {"createIndexes": name, "indexes": indexes.to_vec()};
    let audited_specs = || {
        let events = audited(&rig).into_iter().filter(|(kind, ..)| kind == "createIndex");
        Vec::from_iter(events.map(|(_, param, _)| param.get_document("indexSpec").unwrap().clone()))
    };
    let built = [doc! {"v": 2, "key": {"z": 1}, "name": "n"}];

    rig.ok("db", doc! {"insert": "filled", "documents": [{}]});
    for collection in ["new", "filled"] {
        rig.ok("db", create(collection));
        assert_eq!(audited_specs(), built);
        rig.ok("db", create(collection));
        assert_eq!(audited_specs(), []);
    }
}

#[test]
fn application_messages_are_audited_and_filtered() {
    let rig = Rig::with_audit_log(Some(r#"{ atype: "applicationMessage", "param.msg": /^a/ }"#));
    rig.ok("db", doc! {"create": "a"});
    rig.ok("admin", doc! {"logApplicationMessage": "b"});
    rig.ok("admin", doc! {"logApplicationMessage": "a deploy"});
    assert_eq!(audited(&rig), [event("applicationMessage", doc! {"msg": "a deploy"})]);
    assert_eq!(rig.rejected("admin", doc! {"logApplicationMessage": 1}).0, 14);
    rig.ok("admin", doc! {"logRotate": "audit"});
    assert_eq!(Rig::new().rejected("admin", doc! {"logRotate": "audit"}).0, 4);
    Rig::new().ok("admin", doc! {"logApplicationMessage": "to the log"});
}

#[test]
fn record_identifies_connection() {
    let rig = Rig::with_audit_log(None);
    let other = rig.connect_from(Some("10.0.0.7:4711".parse().unwrap()));
    let known = other.connect_at("10.0.0.1:27017".parse().unwrap());
    rig.ok("db", doc! {"create": "a"});
    other.ok("db", doc! {"create": "b"});
    other.ok("db", doc! {"create": "c"});
    known.ok("db", doc! {"create": "d"});
    let records = std::mem::take(&mut *rig.host.audited.lock());
    let [own, others, again, known] = records.as_slice() else { panic!("{records:?}") };
    assert_eq!(own.get_document("remote").ok(), Some(&doc! {"unix": "anonymous"}));
    assert_eq!(others.get_document("remote").ok(), Some(&doc! {"ip": "10.0.0.7", "port": 4711}));
    assert_eq!(others.get_document("local").ok(), Some(&doc! {"unix": "anonymous"}));
    assert_eq!(known.get_document("local").ok(), Some(&doc! {"ip": "10.0.0.1", "port": 27017}));
    assert_eq!(others.get("uuid"), again.get("uuid"));
    assert_ne!(others.get("uuid"), own.get("uuid"));
}

#[test]
fn forwarded_command_is_audited_as_impersonated_user() {
    let rig = Rig::with_audit_log(None);
    let sent = |name: &str| {
        let user = doc! {"user": "ann", "db": "db"};
        let roles = [doc! {"role": "readWrite", "db": "db"}];
        doc! {"create": name, "$audit": {"$impersonatedUser": user, "$impersonatedRoles": roles}}
    };
    rig.ok("db", sent("a"));
    rig.client.login.log_in_as_server();
    rig.client.note_internal();
    rig.ok("db", doc! {"create": "b"});
    rig.ok("db", sent("c"));
    let records = std::mem::take(&mut *rig.host.audited.lock());
    let users: Vec<Vec<&str>> = records
        .iter()
        .map(|record| {
            let users = record.get_array("users").unwrap().iter();
            users.map(|user| user.as_document().unwrap().get_str("user").unwrap()).collect()
        })
        .collect();
    assert_eq!(
        users,
        [vec![], vec!["__system"], vec!["ann"]],
        "only members may impersonate a user"
    );
    let roles = records[2].get_array("roles").unwrap();
    assert_eq!(roles, &[Bson::from(doc! {"role": "readWrite", "db": "db"})]);
}

#[test]
fn audits_logins_and_user_changes_without_passwords() {
    let rig = Rig::with_audit_log(None);
    rig.ok("db", doc! {"createUser": "ann", "pwd": "secret", "roles": ["read"]});
    rig.ok("db", doc! {"updateUser": "ann", "pwd": "secret"});
    rig.ok("db", doc! {"dropUser": "ann"});
    let ann = doc! {"user": "ann", "db": "db"};
    let with = |more: Document| ann.clone().into_iter().chain(more).collect::<Document>();
    assert_eq!(
        audited(&rig),
        [
            event("createUser", with(doc! {"roles": ["read"]})),
            event("updateUser", with(doc! {"passwordChanged": true})),
            event("dropUser", ann.clone()),
        ]
    );
    let wrong = doc! {"authenticate": 1, "mechanism": "MONGODB-X509", "user": "CN=ann"};
    assert_eq!(rig.rejected("$external", wrong).0, 18);
    let param = doc! {"user": "CN=ann", "db": "$external", "mechanism": "MONGODB-X509"};
    assert_eq!(audited(&rig), [("authenticate".to_owned(), param, 18)]);
}

#[test]
fn audits_administrative_commands_with_their_arguments() {
    let rig = Rig::with_audit_log(None);
    rig.create("db", "c", doc! {});
    let index = doc! {"name": "i", "definition": {"mappings": {"dynamic": true}}};

    for (ns, command) in [
        ("db.c", doc! {"createSearchIndexes": "c", "indexes": [index]}),
        ("db.c", doc! {"dropSearchIndex": "c", "name": "i"}),
        ("db.c", doc! {"collMod": "c", "validator": {"a": 1}}),
        ("admin", doc! {"setParameter": 1, "auditAuthorizationSuccess": false}),
        ("admin", doc! {"quireBackup": 1, "takeOver": true}),
        ("admin", doc! {"quireRecover": "admin.system.users", "to": "db.users"}),
    ] {
        rig.host.audited.lock().clear();
        let reply = rig.run(ns.trim_end_matches(".c"), command.clone());

        let name = command.keys().next().unwrap().clone();
        let result = reply.get_i32("code").unwrap_or(0);
        assert_eq!(audited(&rig), [(name, doc! {"ns": ns, "args": command}, result)]);
    }
}

#[test]
fn audited_arguments_survive_padding_and_omit_secrets() {
    let rig = Rig::with_audit_log(None);
    let padding = vec!["x".repeat(1000); 60];
    let uri = "mongodb://user:secret@host";
    rig.run(
        "admin",
        doc! {"quireMigrate": "resume", "exclude": padding, "sourceUri": uri, "unlock": true},
    );

    let events = audited(&rig);
    let arguments = events[0].1.get_document("args").unwrap();
    assert_eq!(arguments.get_str("sourceUri").unwrap(), "xxx");
    assert!(arguments.get_bool("unlock").unwrap());
}

#[test]
fn audits_commands_nested_in_apply_ops() {
    let rig = Rig::with_audit_log(None);
    let nested = |command: Document| doc! {"op": "c", "ns": "db.$cmd", "o": command};
    rig.ok("admin", doc! {"applyOps": [nested(doc! {"create": "c"}), nested(doc! {"drop": "c"})]});

    let expected =
        ["createCollection", "dropCollection"].map(|kind| event(kind, doc! {"ns": "db.c"}));
    assert_eq!(audited(&rig), expected);
}

#[test]
fn audits_bulk_write_whose_namespaces_are_a_document_sequence() {
    let rig = Rig::with_audit_log(None);
    let command = doc! {"bulkWrite": 1, "ops": [{"delete": 0, "filter": {}}]};
    rig.run_with("admin", command, &[("nsInfo", &[doc! {"ns": "admin.system.users"}])]);

    let param = doc! {"ns": "admin.system.users", "operation": "bulkWrite"};
    assert_eq!(audited(&rig), [event("directAuthMutation", param)]);
}

#[test]
fn audits_write_to_users_by_a_command_that_fails_afterwards() {
    let rig = Rig::with_audit_log(None);
    rig.ok("admin", doc! {"createUser": "a", "pwd": "secret", "roles": []});
    let change = |n: i32| doc! {"$set": {"customData": {"n": n}}};
    let delete = doc! {"op": "d", "ns": "admin.system.users", "o": {"_id": "admin.a"}};
    for command in [
        doc! {"findAndModify": "system.users", "update": change(1), "new": true, "fields": {"x": {"$toInt": "$user"}}},
        doc! {"applyOps": [delete, {"op": "i", "ns": "db.missing", "o": {"_id": 1}}]},
    ] {
        rig.host.audited.lock().clear();
        assert_eq!(rig.run("admin", command).get_f64("ok").unwrap(), 0.0);
        assert_eq!(audited(&rig)[0].0, "directAuthMutation");
    }
}

#[test]
fn event_of_an_invalid_command_is_small_and_has_no_password() {
    let rig = Rig::with_audit_log(None);
    let mut command = doc! {"killOp": 1, "uri": "mongodb://user:secret@host"};
    command.extend((0..250).map(|n| (format!("f{n}"), vec!["x".repeat(1000); 50].into())));
    rig.run("admin", command);

    let recorded = audited(&rig)[0].1.to_string();
    assert!(recorded.len() < 100_000 && !recorded.contains("secret"));
}

#[test]
fn failed_index_build_is_audited_as_aborted() {
    let rig = Rig::with_audit_log(None);
    rig.ok("db", doc! {"insert": "c", "documents": [{"x": 1}, {"x": 1}]});
    audited(&rig);

    let spec = doc! {"key": {"x": 1}, "name": "x_1", "unique": true};
    let (code, _) = rig.rejected("db", doc! {"createIndexes": "c", "indexes": [spec]});

    let [(kind, param, result)] = audited(&rig).try_into().unwrap();
    assert_eq!((kind.as_str(), result), ("createIndex", code));
    assert_eq!(param.get_str("indexBuildState").unwrap(), "IndexBuildAborted");
}
