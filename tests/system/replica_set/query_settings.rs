//! Query settings in a replica set.

use quire_bson::doc;
use quire_harness::TestReplicaSet;

#[test]
fn query_settings_replicate_and_survive_crash() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..5, 3);
    let find = |x: i32| {
        let anywhere = doc! { "mode": "secondaryPreferred" };
        doc! { "find": "kept", "filter": { "x": x }, "$readPreference": anywhere }
    };
    let query = doc! { "find": "kept", "filter": { "x": 0 }, "$db": "test" };
    let settings = doc! { "reject": true };
    let command = doc! {
        "setQuerySettings": query, "settings": settings, "writeConcern": { "w": 3 },
    };
    set.admin(primary, command);
    // A restarted member may not have applied the setting yet.
    let wait_until_rejected = |set: &TestReplicaSet, slot: usize| {
        set.wait_until("the query is rejected", |set| {
            set.connect(slot).reply("test", find(1)).get_i32("code").ok() == Some(411)
        });
    };
    for slot in 0..3 {
        wait_until_rejected(&set, slot);
    }
    let slot = set.secondaries()[0];
    set.kill(slot);
    set.start(slot);
    set.wait_for_state(slot, "SECONDARY");
    wait_until_rejected(&set, slot);
}
