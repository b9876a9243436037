//! The `local` database is not replicated.

use quire_bson::doc;
use quire_tests::TestReplicaSet;

#[test]
fn local_database_is_per_member() {
    let mut set = TestReplicaSet::uninitiated(3, &[]);
    for (id, place) in (0_i32..).zip(0..3) {
        let mark = doc! { "insert": "marks", "documents": [{ "_id": id }] };
        set.connect(place).ok("local", mark);
    }
    set.initiate(|_| ());
    let primary = set.wait_until_whole();
    set.insert(primary, 0..1, 3);
    let restarted = set.secondaries()[0];
    set.kill(restarted);
    set.start(restarted);
    for (id, place) in (0_i32..).zip(0..3) {
        let found = set.connect(place).documents("local", doc! { "find": "marks" });
        assert_eq!(found, [doc! { "_id": id }]);
    }
}
