//! Logical sessions of all members are stored in `config.system.sessions`.

use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_harness::TestReplicaSet;

fn lsid(n: u8) -> Document {
    doc! { "id": Binary { subtype: BinarySubtype::Uuid, bytes: vec![n; 16] } }
}

fn stored_on(set: &TestReplicaSet, slot: usize) -> usize {
    let command = doc! {
        "aggregate": "system.sessions", "pipeline": [{ "$listSessions": { "allUsers": true } }],
        "cursor": {}, "$readPreference": { "mode": "secondaryPreferred" },
    };
    let reply = set.connect(slot).ok("config", command);
    let cursor = reply.get_document("cursor").expect("a cursor");
    cursor.get_array("firstBatch").expect("a batch").len()
}

#[test]
fn sessions_from_any_member_are_stored() {
    let args = ["--setParameter", "enableTestCommands=1"];
    let set = TestReplicaSet::started_with(3, &args, |_| ());
    let primary = set.wait_until_healthy();
    for (slot, n) in (0..3).zip(1..) {
        set.admin(slot, doc! { "ping": 1, "lsid": lsid(n) });
        set.admin(slot, doc! { "refreshLogicalSessionCacheNow": 1 });
    }
    for slot in 0..3 {
        set.wait_until("all sessions are stored", |set| stored_on(set, slot) == 3);
    }
    for (slot, n) in (0..3).zip(1..) {
        set.admin(slot, doc! { "endSessions": [lsid(n)] });
        set.admin(slot, doc! { "refreshLogicalSessionCacheNow": 1 });
    }
    set.wait_until("all sessions are gone", |set| stored_on(set, primary) == 0);
}
