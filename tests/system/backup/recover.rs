//! `quireRecover`: restoring a collection or database into the running set.

use super::destination::{State, TestDestination, wait_for_state};
use super::workload::write_every_kind;
use quire_bson::{DateTime, Document, doc};
use quire_harness::{Connection, Random, TestLogin};
use std::time::Duration;

/// Returns the options, indexes and documents of every collection and view.
fn contents(client: &mut Connection, database: &str) -> Vec<Document> {
    let mut all = client.documents(database, doc! { "listCollections": 1 });
    all.retain(|it| it.get_str("name").is_ok_and(|name| !name.starts_with("system.")));
    for collection in &mut all {
        collection.remove("info");
        let name = collection.get("name").cloned();
        collection.insert("documents", client.documents(database, doc! { "find": &name }));
        if collection.get_str("type").is_ok_and(|kind| kind != "view") {
            collection.insert("indexes", client.documents(database, doc! { "listIndexes": name }));
        }
    }
    all
}

#[test]
fn dropped_database_is_recovered_on_all_members() {
    let destination = TestDestination::directory().encrypted();
    let mut set = destination.replica_set(3, &[]);
    set.wait_until_all_vote();
    let primary = set.primary();
    let mut client = set.connect(primary);
    wait_for_state(&mut client, "archiving");
    write_every_kind(&mut client, &mut Random::new(1));
    client.ok(
        "shop",
        doc! { "insert": "large", "documents": vec![doc! { "text": "x".repeat(600_000) }; 4] },
    );
    let (expected, at) = (contents(&mut client, "shop"), DateTime::now());
    std::thread::sleep(Duration::from_millis(2));
    client.ok("shop", doc! { "dropDatabase": 1 });
    client.ok("admin", doc! { "quireRecover": "shop", "at": at, "as": "copy" });
    set.kill(primary);
    let mut client = set.connect(set.primary());
    assert!(contents(&mut client, "copy") == expected);
    let at = at.try_to_rfc3339_string().unwrap();
    client.ok("admin", doc! { "quireRecover": "shop.series", "at": at, "as": "shop.series" });
    assert!(expected.contains(&contents(&mut client, "shop")[0]));
    destination.assert_restores(&State::archived(&mut client));
    let temporary = set.data(set.primary()).join("_tmp");
    set.wait_until("the temporary store is deleted", |_| {
        temporary.read_dir().unwrap().count() == 0
    });
}

#[test]
fn invalid_and_unauthorised_requests_create_nothing() {
    let destination = TestDestination::directory();
    let server = destination.server("data").with(&["--auth"]).start();
    let mut root = server.connect();
    root.ok("admin", doc! { "createUser": "root", "pwd": "password", "roles": ["root"] });
    root.log_in(TestLogin::of_user("root", "password")).unwrap();
    root.ok("db", doc! { "insert": "c", "documents": [{}, {}] });
    root.ok("db", doc! { "createIndexes": "c", "indexes": [{ "key": { "a": 1 }, "name": "a" }] });
    root.ok("db", doc! { "collMod": "c", "index": { "name": "a", "prepareUnique": true } });
    let at = State::archived(&mut root).at;
    let request = |from: &str, to: &str| doc! { "quireRecover": from, "at": at, "as": to };
    for (from, to, code) in [
        ("db.c", "db.c", 48),
        ("db", "db", 48),
        ("db.missing", "db.new", 26),
        ("db.c", "new", 73),
        ("db.c", "db.system.js", 73),
        ("db.c", "local.c", 73),
        ("db.c", "db.a$b", 73),
    ] {
        assert_eq!(root.fails("admin", request(from, to)).0, code, "{from} as {to}");
    }
    assert_eq!(root.fails("admin", doc! { "quireRecover": "db", "at": "1:1", "as": "new" }).0, 2);
    let mut user = |name: &'static str, roles: &[&str]| {
        root.ok("admin", doc! { "createUser": name, "pwd": "password", "roles": roles.to_vec() });
        let mut client = server.connect();
        client.log_in(TestLogin::of_user(name, "password")).unwrap();
        client
    };
    for (name, roles) in [
        ("a", &["readWriteAnyDatabase"][..]),
        ("b", &["backup"]),
        ("c", &["clusterAdmin", "restore"]),
    ] {
        assert_eq!(user(name, roles).fails("admin", request("db.c", "db.new")).0, 13, "{roles:?}");
    }
    let mut operator = user("operator", &["backup", "restore"]);
    assert_eq!(operator.fails("admin", doc! { "quireBackup": 1, "takeOver": true }).0, 13);
    assert_eq!(contents(&mut root, "db").len(), 1);
    let now = doc! { "quireRecover": "db.c", "at": DateTime::now(), "as": "db.new" };
    assert_eq!(operator.ok("admin", now).get_i64("documents").unwrap(), 2);
}
