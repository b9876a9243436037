//! Measures the time to save, restore and fork named snapshots.

use super::start::median_millis;
use super::{Measure, MeasuredValue};
use crate::business;
use crate::client::BenchClient;
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::{quiet_launch, settle};
use quire_bson::{DocBuf, Document, as_exact_i64, doc};
use quire_harness::{TestFailure, TestResult};
use std::time::{Duration, Instant};

pub(super) const FOR_TESTS: [&str; 4] =
    ["--storageEngine", "inMemory", "--setParameter", "enableTestCommands=1"];

const ON_DISK: [&str; 2] = ["--setParameter", "enableTestCommands=1"];

/// Number of collections in the snapshot. Each has three secondary indexes.
const COLLECTIONS: u64 = 100;
const FIELDS: [&str; 3] = ["user", "created", "city"];

const BATCH_DOCUMENTS: u64 = 2000;

const TIMES: usize = 21;

const SHOP: &str = "shop";

pub(super) static NAMED_SNAPSHOT_TIMES: Measure = Measure {
    name: "states",
    summary: "median time to save, restore and fork a named snapshot of all documents (254 bytes) \
              in 100 collections with 300 indexes",
    run: named_snapshot_times,
};

fn named_snapshot_times(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let launch = quiet_launch(&options.quired);
    let mut values = Vec::new();
    for (place, flags) in [("in memory", &FOR_TESTS[..]), ("on disk", &ON_DISK[..])] {
        let quired =
            ServerInstance::start(&launch.clone().with(flags), &options.directory, "states")?;
        let mut client = BenchClient::connect(quired.address)?;
        load(&mut client, options.records)?;
        settle(&[quired.process_id()])?;
        let Timings { saved, restored, forked } = take(&mut client, options.records)?;
        for (what, taken) in [("saved", saved), ("restored", restored), ("forked", forked)] {
            values.push(MeasuredValue::new(format!("{place}: {what}"), median_millis(taken), "ms"));
        }
    }
    Ok(values)
}

#[derive(Default)]
struct Timings {
    saved: Vec<Duration>,
    restored: Vec<Duration>,
    forked: Vec<Duration>,
}

fn collection(number: u64) -> String {
    format!("orders{number}")
}

fn load(client: &mut BenchClient, records: u64) -> TestResult<()> {
    let each = records / COLLECTIONS;
    for number in 0..COLLECTIONS {
        let name = collection(number);
        let indexes = FIELDS.map(|field| doc! { "key": { field: 1 }, "name": field });
        client.command(SHOP, doc! { "createIndexes": &name, "indexes": indexes.to_vec() })?;
        for first in (0..each).step_by(BATCH_DOCUMENTS as usize) {
            let ids = first..each.min(first + BATCH_DOCUMENTS);
            let batch: Vec<DocBuf> =
                ids.map(|id| business::document(id.cast_signed(), records)).collect();
            client.insert(SHOP, &name, &batch)?;
        }
    }
    Ok(())
}

/// Times repeated rounds of saving a named snapshot, changing the data, restoring the snapshot and
/// forking the database.
fn take(client: &mut BenchClient, records: u64) -> TestResult<Timings> {
    let wanted = records / COLLECTIONS * COLLECTIONS;
    let mut taken = Timings::default();
    for time in 0..TIMES {
        let (state, fork) = (format!("state{time}"), format!("fork{time}"));
        let (took, reply) = timed(client, doc! { "quireSnapshot": &state })?;
        check_count(&reply, "documents", wanted)?;
        taken.saved.push(took);
        for number in 0..COLLECTIONS {
            let delete = doc! { "q": { "_id": 0 }, "limit": 1 };
            client.command(SHOP, doc! { "delete": collection(number), "deletes": [delete] })?;
        }
        taken.restored.push(timed(client, doc! { "quireRestore": &state })?.0);
        taken.forked.push(timed(client, doc! { "quireFork": SHOP, "to": &fork })?.0);
        for database in [SHOP, fork.as_str()] {
            let reply = client.command(database, doc! { "count": collection(0) })?;
            check_count(&reply, "n", records / COLLECTIONS)?;
        }
        // Clean up as a test would: drop the fork and the snapshot.
        client.command(&fork, doc! { "dropDatabase": 1 })?;
        client.command("admin", doc! { "quireDropSnapshot": state })?;
    }
    Ok(taken)
}

fn timed(client: &mut BenchClient, command: Document) -> TestResult<(Duration, Document)> {
    let begun = Instant::now();
    let reply = client.command("admin", command)?;
    Ok((begun.elapsed(), reply))
}

/// Checks a document count, since an incomplete snapshot would be misleadingly fast. System
/// documents may add to the count.
fn check_count(reply: &Document, field: &str, wanted: u64) -> TestResult<()> {
    let reply = DocBuf::from(reply);
    let seen = reply.as_raw().get(field).and_then(as_exact_i64);
    match seen.is_some_and(|seen| seen >= wanted.cast_signed()) {
        true => Ok(()),
        false => Err(TestFailure::new(format!("{field} is {seen:?}, less than {wanted}"))),
    }
}
