//! The `local` database is not replicated.

use quire_bson::doc;
use quire_harness::TestReplicaSet;

#[test]
fn local_database_is_per_member() {
    let mut set = TestReplicaSet::uninitiated(3, &[]);
    for (id, slot) in (0_i32..).zip(0..3) {
        let mark = doc! { "insert": "marks", "documents": [{ "_id": id }] };
        set.connect(slot).ok("local", mark);
    }
    set.initiate(|_| ());
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..1, 3);
    let restarted = set.secondaries()[0];
    set.kill(restarted);
    set.start(restarted);
    for (id, slot) in (0_i32..).zip(0..3) {
        let found = set.connect(slot).documents("local", doc! { "find": "marks" });
        assert_eq!(found, [doc! { "_id": id }]);
    }
}
