//! Tests of named snapshots, restores and database forks.

use quire_bson::{DateTime, Document, doc};
use quire_in_process::{Rig, first_batch, lsid};

fn filled(rig: Rig) -> Rig {
    let documents: Vec<Document> = (0..50).map(|n| doc! { "_id": n, "a": 100 - n }).collect();
    rig.ok("shop", doc! { "insert": "users", "documents": documents });
    let index = doc! { "key": { "a": 1 }, "name": "a", "unique": true };
    rig.ok("shop", doc! { "createIndexes": "users", "indexes": [index] });
    let old = doc! { "$match": { "a": { "$lte": 60 } } };
    rig.ok("shop", doc! { "create": "old", "viewOn": "users", "pipeline": [old] });
    rig.ok("blog", doc! { "insert": "posts", "documents": [{ "_id": 1 }] });
    rig
}

fn rig() -> Rig {
    filled(Rig::new().with_test_commands())
}

fn users(rig: &Rig, database: &str) -> (Vec<i32>, i32) {
    let find = doc! { "find": "users", "sort": { "a": 1 }, "limit": 3, "hint": "a" };
    let found = first_batch(&rig.ok(database, find));
    let old = rig.ok(database, doc! { "count": "old" }).get_i32("n").unwrap();
    (found.iter().map(|user| user.get_i32("_id").unwrap()).collect(), old)
}

fn databases(rig: &Rig) -> Vec<String> {
    let listed = rig.ok("admin", doc! { "listDatabases": 1, "nameOnly": true });
    let names = listed.get_array("databases").unwrap().iter();
    let names = names.map(|one| one.as_document().unwrap().get_str("name").unwrap().to_owned());
    names.filter(|name| !["admin", "config", "local"].contains(&name.as_str())).collect()
}

#[test]
fn restore_resets_all_databases() {
    let rig = rig();
    let saved = rig.ok("admin", doc! { "quireSnapshot": "clean" });
    assert_eq!(saved, doc! { "collections": 3_i64, "documents": 51_i64, "ok": 1.0 });
    let before = users(&rig, "shop");
    for _ in 0..3 {
        let old = doc! { "q": { "a": { "$lt": 70 } }, "limit": 0 };
        rig.ok("shop", doc! { "delete": "users", "deletes": [old] });
        rig.ok("shop", doc! { "insert": "users", "documents": [{ "_id": 99, "a": 1 }] });
        rig.ok("shop", doc! { "dropIndexes": "users", "index": "a" });
        rig.ok("blog", doc! { "dropDatabase": 1 });
        rig.ok("new", doc! { "insert": "c", "documents": [{}] });
        let restored = rig.ok("admin", doc! { "quireRestore": "clean" });
        assert_eq!(restored.get_i64("documents").unwrap(), 51);
        assert_eq!(users(&rig, "shop"), before);
        assert_eq!(databases(&rig), ["blog", "shop"]);
        let twice = doc! { "insert": "users", "documents": [{ "_id": 70, "a": 100 }] };
        assert_eq!(rig.rejected("shop", twice).0, 11_000, "the unique index is restored");
    }
    rig.ok("admin", doc! { "quireDropSnapshot": "clean" });
    assert_eq!(users(&rig, "shop"), before);
    assert_eq!(rig.rejected("admin", doc! { "quireRestore": "clean" }).0, 2);
}

#[test]
fn empty_server_can_be_snapshotted() {
    let rig = Rig::new().with_test_commands();
    rig.ok("admin", doc! { "quireSnapshot": "empty" });
    filled(rig.connect());
    rig.ok("admin", doc! { "quireRestore": "empty" });
    assert_eq!(databases(&rig), [""; 0]);
}

#[test]
fn restore_is_limited_to_listed_databases() {
    let rig = rig();
    rig.ok("admin", doc! { "quireSnapshot": "clean" });
    for database in ["shop", "blog", "other"] {
        rig.ok(database, doc! { "insert": "c", "documents": [{ "_id": 1 }] });
    }
    rig.ok("admin", doc! { "quireRestore": "clean", "databases": ["shop", "other"] });
    assert_eq!(databases(&rig), ["blog", "shop"]);
    assert_eq!((rig.stored("shop", "c").len(), rig.stored("blog", "c").len()), (0, 1));
}

#[test]
fn restore_rejects_database_name_case_conflict() {
    let rig = rig();
    rig.ok("admin", doc! { "quireSnapshot": "clean" });
    rig.ok("shop", doc! { "dropDatabase": 1 });
    rig.ok("SHOP", doc! { "insert": "c", "documents": [{}] });
    let alone = doc! { "quireRestore": "clean", "databases": ["shop"] };
    assert_eq!(rig.rejected("admin", alone).0, 13_297);
    assert_eq!(databases(&rig), ["SHOP", "blog"]);
    rig.ok("admin", doc! { "quireRestore": "clean" });
    assert_eq!(databases(&rig), ["blog", "shop"]);
}

#[test]
fn many_forks_diverge_independently() {
    let rig = rig();
    let before = users(&rig, "shop");
    for n in 0..100 {
        let name = format!("worker{n}");
        rig.ok("admin", doc! { "quireFork": "shop", "to": &name });
        let one = doc! { "q": { "_id": n % 50 }, "limit": 1 };
        rig.ok(&name, doc! { "delete": "users", "deletes": [one] });
    }
    for n in 0..100 {
        let ids = rig.stored(&format!("worker{n}"), "users");
        assert_eq!(ids.len(), 49);
        assert!(ids.iter().all(|user| user.get_i32("_id").unwrap() != n % 50));
    }
    assert_eq!(users(&rig, "shop"), before);
    let catalog = rig.server.groups().replicated().documents.catalog();
    let users = catalog.find_by_name("shop", "users").unwrap();
    assert_eq!(users.depth(), 2, "forks of an unmodified source share one layer");
}

#[test]
fn fork_from_snapshot_with_drop_target() {
    let rig = rig();
    let before = users(&rig, "shop");
    rig.ok("admin", doc! { "quireSnapshot": "clean" });
    rig.ok("shop", doc! { "dropDatabase": 1 });
    let fork = doc! { "quireFork": "shop", "to": "test1", "snapshot": "clean" };
    rig.ok("admin", fork.clone());
    assert_eq!(users(&rig, "test1"), before);
    rig.ok("test1", doc! { "delete": "users", "deletes": [{ "q": {}, "limit": 0 }] });
    assert_eq!(rig.rejected("admin", fork.clone()).0, 48);
    let mut again = fork;
    again.insert("dropTarget", true);
    rig.ok("admin", again);
    assert_eq!(users(&rig, "test1"), before);
}

#[test]
fn open_transaction_does_not_block_restore() {
    let rig = filled(Rig::primary().with_test_commands());
    rig.ok("admin", doc! { "quireSnapshot": "clean" });
    rig.ok(
        "shop",
        doc! {
            "insert": "users", "documents": [{ "_id": 70 }],
            "lsid": lsid(1), "txnNumber": 1_i64, "startTransaction": true, "autocommit": false,
        },
    );
    rig.ok("admin", doc! { "quireRestore": "clean", "databases": ["shop"], "maxTimeMS": 20_000 });
    assert_eq!(rig.stored("shop", "users").len(), 50);
}

#[test]
fn ttl_does_not_affect_snapshots() {
    let rig = Rig::new().with_test_commands();
    let index = doc! { "key": { "at": 1 }, "name": "at", "expireAfterSeconds": 60 };
    rig.ok("db", doc! { "createIndexes": "c", "indexes": [index] });
    let at = DateTime::from_millis(rig.server.now_millis());
    rig.ok("db", doc! { "insert": "c", "documents": [{ "at": at }] });
    rig.ok("admin", doc! { "quireSnapshot": "clean" });
    rig.ok("admin", doc! { "quireClock": 1, "advanceMS": 100_000 });
    assert_eq!(rig.stored("db", "c").len(), 0);
    rig.ok("admin", doc! { "quireClock": 1, "reset": true });
    rig.ok("admin", doc! { "quireRestore": "clean" });
    assert_eq!(rig.stored("db", "c").len(), 1);
}

#[test]
fn invalid_snapshot_and_fork_requests_fail() {
    let rig = rig();
    for (command, code) in [
        (doc! { "quireSnapshot": 1 }, 14),
        (doc! { "quireSnapshot": "$fork" }, 2),
        (doc! { "quireRestore": "nonesuch" }, 2),
        (doc! { "quireDropSnapshot": "nonesuch" }, 2),
        (doc! { "quireFork": "shop" }, 40_414),
        (doc! { "quireFork": "shop", "to": "shop" }, 20),
        (doc! { "quireFork": "admin", "to": "a" }, 20),
        (doc! { "quireFork": "shop", "to": "a.b" }, 73),
        (doc! { "quireFork": "shop", "to": "blog" }, 48),
        (doc! { "quireFork": "nonesuch", "to": "a" }, 26),
        (doc! { "quireFork": "shop", "to": "SHOP" }, 13_297),
    ] {
        assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
    }
    assert_eq!(databases(&rig), ["blog", "shop"]);
}

#[test]
fn fork_requires_privileges_on_all_databases() {
    let rig = Rig::secured(&[]).with_test_commands();
    rig.ok("admin", doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] });
    let root = filled(rig.connect_as("root", "secret"));
    let roles = [doc! { "role": "readWrite", "db": "mine" }];
    root.ok("admin", doc! { "createUser": "one", "pwd": "p", "roles": roles });
    root.ok("admin", doc! { "quireSnapshot": "clean" });
    let one = root.connect_as("one", "p");
    for command in [
        doc! { "quireFork": "shop", "to": "mine" },
        doc! { "quireSnapshot": "other" },
        doc! { "quireRestore": "clean" },
        doc! { "quireDropSnapshot": "clean" },
    ] {
        assert_eq!(one.rejected("admin", command.clone()).0, 13, "{command}");
        root.ok("admin", command);
    }
}

#[test]
fn repeated_snapshots_and_forks_with_writes() {
    let rig = Rig::new().with_test_commands();
    for n in 0..600 {
        rig.ok("db", doc! { "insert": "c", "documents": [{ "_id": n }] });
        rig.ok("admin", doc! { "quireSnapshot": "latest" });
        rig.ok("db", doc! { "delete": "c", "deletes": [{ "q": { "_id": n - 1 }, "limit": 1 }] });
        rig.ok("admin", doc! { "quireFork": "db", "to": "copy", "dropTarget": true });
        if n < 40 {
            rig.ok("admin", doc! { "quireSnapshot": format!("kept{n}") });
        }
    }
    assert_eq!(rig.stored("copy", "c"), [doc! { "_id": 599 }]);
    rig.ok("admin", doc! { "quireRestore": "latest" });
    assert_eq!(rig.stored("db", "c"), [doc! { "_id": 598 }, doc! { "_id": 599 }]);
    for n in 0..40 {
        rig.ok("admin", doc! { "quireRestore": format!("kept{n}") });
        assert_eq!(rig.stored("db", "c"), [doc! { "_id": n }]);
    }
}
