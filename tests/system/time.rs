//! Tests of `quireClock` and `quireSeed`, which control the release binary's clock and election
//! randomness.

use crate::FreshServer;
use quire_bson::{Bson, DateTime, Document, doc};
use quire_harness::TestReplicaSet;

const DAY: i64 = 86_400_000;

fn in_transaction(mut command: Document) -> Document {
    let subtype = quire_bson::BinarySubtype::Uuid;
    let session = quire_bson::Binary { subtype, bytes: vec![9; 16] };
    command.extend(doc! { "lsid": { "id": session }, "txnNumber": 1_i64, "autocommit": false });
    command
}

#[test]
fn test_clock_drives_ttl_transactions_and_timestamps() {
    let fresh = FreshServer::with(&["--setParameter", "enableTestCommands=1"]);
    let mut connection = fresh.daemon.connect();
    let index = doc! { "key": { "at": 1 }, "name": "at", "expireAfterSeconds": 3600 };
    connection.ok("test", doc! { "createIndexes": "c", "indexes": [index] });
    let documents = [doc! { "_id": 1, "at": DateTime::now() }];
    connection.ok("test", doc! { "insert": "c", "documents": documents });
    let write = doc! { "insert": "other", "documents": [{ "_id": 1 }], "startTransaction": true };
    connection.ok("test", in_transaction(write));

    let clock = connection.ok("admin", doc! { "quireClock": 1, "advanceMS": 500 * DAY });
    // Advancing the clock must run the TTL monitor, which otherwise runs once a minute.
    assert_eq!(connection.documents("test", doc! { "find": "c" }), []);
    let commit = in_transaction(doc! { "commitTransaction": 1 });
    assert_eq!(connection.fails("admin", commit).0, 251, "the transaction has expired");
    let written = connection.ok("test", doc! { "insert": "c", "documents": [{ "_id": 2 }] });
    let seconds = clock.get_datetime("now").expect("a time").timestamp_millis() / 1000;
    let time = written.get_timestamp("operationTime").expect("an operationTime").time;
    assert!(i64::from(time) >= seconds, "{clock} {written}");

    // After the clock is reset, the server must still accept the later cluster time that drivers
    // have already seen.
    connection.ok("admin", doc! { "quireClock": 1, "reset": true });
    let seen = written.get("$clusterTime").cloned().unwrap_or(Bson::Null);
    connection.ok("test", doc! { "find": "c", "$clusterTime": seen });
}

#[test]
fn seed_determines_election_winner() {
    let args = ["--httpPort", "0", "--setParameter", "enableTestCommands=1"];
    let mut set = TestReplicaSet::started_with(3, &args, |config| {
        // Members start elections at staggered times, with gaps proportional to the election
        // timeout. A long timeout keeps them in order on a loaded machine.
        config.insert("settings", doc! { "electionTimeoutMillis": 10_000 });
    });
    for (seed, chosen) in [(2, 2), (0, 0), (1, 1)] {
        let primary = set.wait_until_healthy();
        assert_ne!(primary, chosen);
        for slot in set.running() {
            set.admin(slot, doc! { "quireSeed": seed });
        }
        set.insert(primary, seed..seed + 1, 3);
        set.kill(primary);
        assert_eq!(set.primary(), chosen);
        set.start(primary);
    }
}
