//! Crash recovery after `kill -9` during writes: acknowledged writes survive, unacknowledged writes
//! are atomic, and indexes and counts match the rows.
//!
//! `QUIRE_KILL_ROUNDS` sets the number of kills.

mod ledger;
mod writer;

use crate::directory;
use ledger::WriteLedger;
use quire_bson::{Binary, BinarySubtype, DocBuf, Document, as_exact_i64, doc};
use quire_harness::{Connection, Daemon, DaemonLaunch, Random, env_number};
use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::Duration;
use writer::CrashWriter;

const DATABASE: &str = "crash";
const COLLECTION: &str = "ledger";
/// A permanent unique index, and an index that is repeatedly built and dropped.
const UNIQUE: &str = "unique_1";
const TOGGLED: &str = "payload_1";

const WRITERS: usize = 4;
/// Maximum number of acknowledged writes before a kill.
const WRITES_MAX: usize = 1500;

#[test]
fn acknowledged_writes_survive_repeated_kills() {
    let rounds = env_number("QUIRE_KILL_ROUNDS", 5);
    let seed = env_number("QUIRE_SEED", 1);
    let data = directory();
    let launch = DaemonLaunch::on(data.path());
    let mut random = Random::new(seed);
    let mut ledgers: Vec<WriteLedger> = (0..WRITERS).map(WriteLedger::new).collect();
    let mut switched = ToggledIndex::Off;
    let (mut writes, mut slowest) = (0, Duration::ZERO);

    let first = launch.start();
    let create = doc! {
        "createIndexes": COLLECTION,
        "indexes": [{ "key": { "unique": 1 }, "name": UNIQUE, "unique": true }],
    };
    first.connect().ok(DATABASE, create);
    first.kill();

    for round in 0..rounds {
        let daemon = launch.start();
        slowest = slowest.max(daemon.started_in);
        let wanted = 1 + random.below(WRITES_MAX);
        writes += write_and_kill(daemon, wanted, &mut ledgers, &mut switched);
        let daemon = launch.start();
        slowest = slowest.max(daemon.started_in);
        check(&daemon, &mut ledgers, &mut switched, &format!("round {round}, seed {seed}"));
        // Alternate between a clean shutdown and a kill.
        if round % 2 == 0 {
            assert_eq!(daemon.stop(), Some(0));
        } else {
            daemon.kill();
        }
    }
    eprintln!(
        "{rounds} kills: {writes} acknowledged writes, none lost; the slowest of {} starts took \
         {slowest:?}",
        rounds * 2
    );
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum ToggledIndex {
    On,
    Off,
    /// It is unknown whether the index exists, because the server was killed before it replied.
    Either,
}

/// Kills the server once enough writes are acknowledged, and returns their total.
fn write_and_kill(
    daemon: Daemon,
    wanted: usize,
    ledgers: &mut [WriteLedger],
    switched: &mut ToggledIndex,
) -> usize {
    let (acknowledge, acknowledged) = mpsc::channel();
    std::thread::scope(|scope| {
        // Connect on this thread: the kill can come before a writer is first scheduled.
        for ledger in ledgers.iter_mut() {
            let acknowledge = acknowledge.clone();
            let writer = CrashWriter::new(daemon.connect(), ledger);
            scope.spawn(move || writer.write_until_killed(&acknowledge));
        }
        let connection = daemon.connect();
        scope.spawn(|| toggle_index_until_killed(connection, switched));
        drop(acknowledge);
        let early = acknowledged.iter().take(wanted).count();
        assert_eq!(early, wanted, "the writers stopped before the kill");
        daemon.kill();
        // Include the writes acknowledged just before the kill.
        early + acknowledged.iter().count()
    })
}

fn toggle_index_until_killed(mut connection: Connection, switched: &mut ToggledIndex) {
    loop {
        let (command, then) = match switched {
            ToggledIndex::On => {
                (doc! { "dropIndexes": COLLECTION, "index": TOGGLED }, ToggledIndex::Off)
            }
            ToggledIndex::Off | ToggledIndex::Either => (create_toggled_index(), ToggledIndex::On),
        };
        *switched = ToggledIndex::Either;
        let Ok(reply) = connection.command(DATABASE, command) else { return };
        assert_eq!(quire_harness::failure(&reply), None, "{reply}");
        *switched = then;
    }
}

fn create_toggled_index() -> Document {
    let index = doc! { "key": { "payload": 1 }, "name": TOGGLED };
    doc! { "createIndexes": COLLECTION, "indexes": [index] }
}

/// Checks that every acknowledged write survived the crash, and records whether each unacknowledged
/// write took effect.
fn check(daemon: &Daemon, ledgers: &mut [WriteLedger], switched: &mut ToggledIndex, when: &str) {
    let mut connection = daemon.connect();
    let all = connection.documents(DATABASE, doc! { "find": COLLECTION, "sort": { "_id": 1 } });
    let mut known = 0;
    for ledger in ledgers.iter_mut() {
        known += ledger.verify(&all, when);
    }
    assert_eq!(all.len(), known, "{when}: found rows that no client wrote");

    if *switched == ToggledIndex::Either {
        // Repeating `createIndexes` completes a build that the kill interrupted.
        connection.ok(DATABASE, create_toggled_index());
        *switched = ToggledIndex::On;
    }
    let names = index_names(&mut connection);
    let is_on = names.contains(TOGGLED);
    assert!(names.contains(UNIQUE), "{when}: {names:?}");
    assert_eq!(
        is_on,
        *switched == ToggledIndex::On,
        "{when}: an index was lost or reappeared: {names:?}"
    );
    for index in names {
        let through = doc! { "find": COLLECTION, "hint": index.as_str() };
        let count = connection.documents(DATABASE, through).len();
        assert_eq!(count, all.len(), "{when}: {index} and the rows disagree");
    }
    let counted = connection.ok(DATABASE, doc! { "count": COLLECTION });
    let count = counted.get_i32("n").expect("a count");
    assert_eq!(usize::try_from(count), Ok(all.len()), "{when}: the count and the rows disagree");
    let report = connection.ok(DATABASE, doc! { "validate": COLLECTION, "full": true });
    assert_eq!(report.get_bool("valid").ok(), Some(true), "{when}: {report}");
}

fn index_names(connection: &mut Connection) -> BTreeSet<String> {
    let indexes = connection.documents(DATABASE, doc! { "listIndexes": COLLECTION });
    let name = |index: &Document| index.get_str("name").expect("a name").to_owned();
    indexes.iter().map(name).collect()
}

/// Tests that an update logged only as a diff can be replayed after a kill. Normal operation does
/// not exercise this, because the primary already has the full updated document.
#[test]
fn single_node_replays_update_diffs_after_kill() {
    let data = directory();
    let launch = DaemonLaunch::on(data.path());
    let daemon = launch.start();
    let mut client = daemon.connect();
    let text = "x".repeat(1000);
    let insert = doc! { "insert": COLLECTION, "documents": [{ "_id": 1, "text": &text }] };
    client.ok(DATABASE, insert);
    let push = |n: i32| {
        let statement = doc! { "q": { "_id": 1 }, "u": { "$push": { "list": n } } };
        doc! { "update": COLLECTION, "updates": [statement] }
    };
    let in_transaction = |mut command: Document| {
        let id = Binary { subtype: BinarySubtype::Uuid, bytes: vec![7; 16] };
        command.extend(doc! { "lsid": { "id": id }, "txnNumber": 1_i64, "autocommit": false });
        command
    };
    let before = log_bytes(&mut client);
    client.ok(DATABASE, push(1));
    let mut first = in_transaction(push(2));
    first.insert("startTransaction", true);
    client.ok(DATABASE, first);
    client.ok(DATABASE, in_transaction(push(3)));
    client.ok("admin", in_transaction(doc! { "commitTransaction": 1 }));
    client.ok(DATABASE, push(4));
    let logged = log_bytes(&mut client) - before;
    assert!(logged < 1000, "four updates take {logged} bytes");
    daemon.kill();

    let daemon = launch.start();
    let found = daemon.connect().documents(DATABASE, doc! { "find": COLLECTION });
    assert_eq!(found, [doc! { "_id": 1, "text": text, "list": [1, 2, 3, 4] }]);
}

fn log_bytes(client: &mut Connection) -> i64 {
    let stats = DocBuf::from(&client.ok("local", doc! { "collStats": "oplog.rs" }));
    stats.as_raw().get("size").and_then(as_exact_i64).expect("a size")
}
