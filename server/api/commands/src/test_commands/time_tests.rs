//! Tests of controlling the clock and randomness: `quireClock`, `quireExpire` and `quireSeed`.

use quire_bson::{DateTime, Document, doc};
use quire_consensus::Observer;
use quire_in_process::{Rig, first_batch};

const HOUR: i64 = 3_600_000;

fn rig() -> Rig {
    Rig::new().with_test_commands()
}

fn millis(reply: &Document) -> i64 {
    reply.get_datetime("now").unwrap().timestamp_millis()
}

fn now(rig: &Rig) -> i64 {
    millis(&rig.ok("admin", doc! { "quireClock": 1 }))
}

fn expiring(rig: &Rig) {
    let index = doc! { "key": { "at": 1 }, "name": "at", "expireAfterSeconds": 3600 };
    rig.ok("db", doc! { "createIndexes": "c", "indexes": [index] });
    let at = DateTime::from_millis(now(rig));
    rig.ok("db", doc! { "insert": "c", "documents": [{ "_id": 1, "at": at }] });
}

#[test]
fn advancing_clock_expires_before_replying() {
    let rig = rig();
    expiring(&rig);
    let documents = vec![doc! {}; 3];
    rig.ok("db", doc! { "insert": "many", "documents": documents });
    let found = rig.ok("db", doc! { "find": "many", "batchSize": 1 });
    let cursor = found.get_document("cursor").unwrap().get_i64("id").unwrap();

    rig.ok("admin", doc! { "quireClock": 1, "advanceMS": HOUR - 2000 });
    assert_eq!(rig.stored("db", "c").len(), 1);
    rig.ok("admin", doc! { "quireClock": 1, "advanceMS": 2000 });
    assert_eq!(rig.stored("db", "c").len(), 0);
    let more = doc! { "getMore": cursor, "collection": "many" };
    assert_eq!(rig.rejected("db", more).0, 43, "the idle cursor timed out");
}

#[test]
fn quire_expire_deletes_immediately() {
    for options in [doc! {}, doc! { "capped": true, "size": 4096 }] {
        let rig = rig();
        let mut create = doc! { "create": "c" };
        create.extend(options);
        rig.ok("db", create);
        expiring(&rig);
        let expire = || rig.ok("admin", doc! { "quireExpire": 1 }).get_i64("deleted").unwrap();
        assert_eq!(expire(), 0);
        rig.host.advance(std::time::Duration::from_secs(3600));
        assert_eq!((expire(), rig.stored("db", "c").len()), (1, 0));
    }
}

#[test]
fn now_and_object_ids_use_set_clock() {
    let rig = rig();
    let then = DateTime::from_millis(951_782_400_000);
    let reply = rig.ok("admin", doc! { "quireClock": 1, "now": then, "stands": true });
    assert_eq!(millis(&reply), then.timestamp_millis());
    assert!(reply.get_bool("stands").unwrap());
    rig.ok("db", doc! { "insert": "c", "documents": [{}] });
    let id = rig.stored("db", "c")[0].get_object_id("_id").unwrap();
    assert_eq!(id.timestamp(), then);
    let shown = vec![doc! { "$project": { "_id": 0, "now": "$$NOW" } }];
    let shown = rig.ok("db", doc! { "aggregate": "c", "pipeline": shown, "cursor": {} });
    assert_eq!(first_batch(&shown), [doc! { "now": then }]);

    // A frozen clock stays frozen when advanced, until it is restarted.
    rig.host.advance(std::time::Duration::from_secs(5));
    rig.ok("admin", doc! { "quireClock": 1, "advanceMS": 1 });
    assert_eq!(now(&rig), then.timestamp_millis() + 1);
    rig.ok("admin", doc! { "quireClock": 1, "stands": false });
    rig.host.advance(std::time::Duration::from_secs(5));
    assert_eq!(now(&rig), then.timestamp_millis() + 5001);
    rig.ok("admin", doc! { "quireClock": 1, "reset": true });
    assert_eq!(now(&rig), 1_767_225_600_000 + 10_000);
}

#[test]
fn replica_set_uses_set_clock() {
    let rig = Rig::primary().with_test_commands();
    let then = DateTime::from_millis(951_782_400_000);
    rig.ok("admin", doc! { "quireClock": 1, "now": then, "stands": true });
    let set = rig.server.replica_set().unwrap();
    assert_eq!(set.wall_seconds(), 951_782_400);
}

#[test]
fn invalid_clock_settings_are_rejected() {
    let past = DateTime::from_millis(-1);
    for (command, code) in [
        (doc! { "quireClock": 1, "now": 5 }, 14),
        (doc! { "quireClock": 1, "now": past }, 2),
        (doc! { "quireClock": 1, "advanceMS": i64::MAX }, 2),
        (doc! { "quireClock": 1, "reset": true, "advanceMS": 1 }, 2),
        (doc! { "quireClock": 1, "hours": 1 }, 40_415),
        (doc! { "quireSeed": "seven" }, 14),
    ] {
        assert_eq!(rig().rejected("admin", command.clone()).0, code, "{command}");
    }
}

#[test]
fn seed_makes_sampling_reproducible() {
    let rig = rig();
    let documents: Vec<Document> = (0..500).map(|n| doc! { "_id": n }).collect();
    rig.ok("db", doc! { "insert": "c", "documents": documents });
    let choose = || {
        let number = doc! { "$set": { "r": { "$rand": {} } } };
        let stages = vec![doc! { "$sample": { "size": 3 } }, number];
        let sample = doc! { "aggregate": "c", "pipeline": stages, "cursor": {} };
        [first_batch(&rig.ok("db", sample.clone())), first_batch(&rig.ok("db", sample))]
    };
    let seeded = |seed: i64| {
        rig.ok("admin", doc! { "quireSeed": seed });
        choose()
    };
    let chosen = seeded(7);
    assert_ne!(chosen[0], chosen[1], "successive samples differ after seeding");
    assert_ne!(seeded(8), chosen);
    assert_eq!(seeded(7), chosen);
    rig.ok("admin", doc! { "quireSeed": null });
    assert_ne!(choose(), chosen);
}
