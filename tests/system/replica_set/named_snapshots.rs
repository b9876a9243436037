//! Named snapshots and database forks are replicated, and survive elections, crashes and initial
//! sync.

use quire_bson::{Document, doc};
use quire_harness::TestReplicaSet;

/// Retains few log entries, so that a wiped member needs an initial sync.
const ARGS: [&str; 4] =
    ["--setParameter", "enableTestCommands=1", "--setParameter", "quireLogRetainEntries=50"];

fn insert(set: &TestReplicaSet, primary: usize, database: &str, documents: Vec<Document>) {
    let on_all = doc! { "w": 3 };
    let insert = doc! { "insert": "kept", "documents": documents, "writeConcern": on_all };
    set.connect(primary).ok(database, insert);
}

fn hash(set: &TestReplicaSet, slot: usize, database: &str) -> String {
    let reply = set.connect(slot).ok(database, doc! { "dbHash": 1 });
    reply.get_str("md5").expect("a hash").to_owned()
}

fn assert_same_everywhere(set: &TestReplicaSet, primary: usize, after: &str) {
    // A `w: 3` write ensures that all members have applied everything before it.
    insert(set, primary, "last", vec![doc! { "after": after }]);
    for database in ["shop", "fork", "last"] {
        let wanted = hash(set, primary, database);
        for slot in 0..3 {
            assert_eq!(hash(set, slot, database), wanted, "{database} after {after}");
        }
    }
}

#[test]
fn named_snapshot_restores_on_all_members() {
    let mut set = TestReplicaSet::started_with(3, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    insert(&set, primary, "shop", (0..100).map(|n| doc! { "_id": n }).collect());
    let before = hash(&set, primary, "shop");
    set.admin(primary, doc! { "quireSnapshot": "clean" });
    set.admin(primary, doc! { "quireFork": "shop", "to": "fork" });
    insert(&set, primary, "fork", vec![doc! { "_id": 100 }]);
    insert(&set, primary, "shop", vec![doc! { "_id": 101 }]);
    assert_same_everywhere(&set, primary, "a fork");

    set.kill(primary);
    set.wipe(primary);
    set.start(primary);
    let next = set.wait_until_healthy();
    set.admin(next, doc! { "quireRestore": "clean", "databases": ["shop"] });
    assert_same_everywhere(&set, next, "a restore by another member");
    assert_eq!(hash(&set, next, "shop"), before);

    for slot in 0..3 {
        set.kill(slot);
    }
    for slot in 0..3 {
        set.start(slot);
    }
    let last = set.wait_until_healthy();
    insert(&set, last, "shop", vec![doc! { "_id": 102 }]);
    set.admin(last, doc! { "quireRestore": "clean", "databases": ["shop"] });
    assert_same_everywhere(&set, last, "a crash of all");
    assert_eq!(hash(&set, last, "shop"), before);
}
