//! How long a test waits for its data: databases that are saved, restored and forked, and collections that are
//! dropped and made again.

use super::start::median_millis;
use super::{Fact, FactBound, Measure};
use crate::business;
use crate::client::BenchClient;
use crate::options::BenchOptions;
use crate::servers::quired::{Quired, ServerLaunch};
use crate::servers::settle;
use crate::target::TargetProcesses;
use quire_bson::{DocBuf, Document, as_exact_i64, doc};
use quire_tests::{TestFailure, TestResult};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// As the packages for tests start it.
pub(super) const FOR_TESTS: [&str; 4] =
    ["--storageEngine", "inMemory", "--setParameter", "enableTestCommands=1"];

const ON_DISK: [&str; 2] = ["--setParameter", "enableTestCommands=1"];

/// What is saved: three indexes each, besides those on `_id`.
const COLLECTIONS: u64 = 100;
const FIELDS: [&str; 3] = ["user", "created", "city"];

/// The documents of one insert while loading.
const BATCH_DOCUMENTS: u64 = 2000;

/// How often each is saved, restored and forked.
const TIMES: usize = 21;

const SHOP: &str = "shop";

pub(super) struct SavedStates;

impl Measure for SavedStates {
    fn name(&self) -> &'static str {
        "states"
    }

    fn summary(&self) -> &'static str {
        "all documents (254 bytes) in 100 collections with 300 indexes: to save, restore and fork them (medians)"
    }

    fn take(&self, options: &BenchOptions) -> TestResult<Vec<Fact>> {
        let launch = ServerLaunch::new(&options.quired);
        let mut facts = Vec::new();
        for (place, words) in [("in memory", &FOR_TESTS[..]), ("on disk", &ON_DISK[..])] {
            let quired = Quired::start(&launch.with(words), &options.directory, "states")?;
            let mut client = BenchClient::connect(quired.address)?;
            load(&mut client, options.records)?;
            settle(&TargetProcesses::These(vec![quired.process_id()]))?;
            let Taken { saved, restored, forked } = take(&mut client, options.records)?;
            for (what, taken) in [("saved", saved), ("restored", restored), ("forked", forked)] {
                let fact = Fact::new(format!("{place}: {what}"), median_millis(taken), "ms");
                facts.push(fact.reaching(FactBound::AtMost(10.0)));
            }
        }
        Ok(facts)
    }
}

#[derive(Default)]
struct Taken {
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

/// Does all three again and again, with something to restore each time.
fn take(client: &mut BenchClient, records: u64) -> TestResult<Taken> {
    let wanted = records / COLLECTIONS * COLLECTIONS;
    let mut taken = Taken::default();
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
        // A test is over: its fork goes, and the next one saves anew.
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

/// A state that lacks something would be quick to save. The server's own documents may be in it too.
fn check_count(reply: &Document, field: &str, wanted: u64) -> TestResult<()> {
    let reply = DocBuf::from(reply);
    let seen = reply.as_raw().get(field).and_then(as_exact_i64);
    match seen.is_some_and(|seen| seen >= wanted.cast_signed()) {
        true => Ok(()),
        false => Err(TestFailure::new(format!("{field} is {seen:?}, less than {wanted}"))),
    }
}

const DROPPED: u64 = 25;
const DROPPED_FIELDS: [&str; 4] = ["user", "created", "city", "email"];
const DROPPED_TIMES: u32 = 1000;

pub(super) struct CollectionResets;

impl Measure for CollectionResets {
    fn name(&self) -> &'static str {
        "resets"
    }

    fn summary(&self) -> &'static str {
        "to drop 25 collections and make them again with 4 indexes each, 1,000 times, with a command for each \
         making, and one for each drop or for all: by one connection in turn, and by 25 at once"
    }

    fn take(&self, options: &BenchOptions) -> TestResult<Vec<Fact>> {
        let launch = ServerLaunch::new(&options.quired);
        let mut facts = Vec::new();
        for (place, words) in [("in memory", &FOR_TESTS[..]), ("on disk", &ON_DISK[..])] {
            let quired = Quired::start(&launch.with(words), &options.directory, "resets")?;
            for (how, reset) in [("each", drop_each as Reset), ("their database", drop_database)] {
                let took = repeated(quired.address, reset)?.as_secs_f64();
                let fact = Fact::new(format!("{place}, by dropping {how}"), took, "s");
                facts.push(fact);
            }
            let at_once = resets_at_once(quired.address)?.as_secs_f64();
            let fact = Fact::new(format!("{place}, by dropping each, all at once"), at_once, "s");
            facts.push(fact);
        }
        Ok(facts)
    }
}

/// What a test suite does between two tests.
type Reset = fn(&mut BenchClient) -> TestResult<()>;

fn repeated(address: SocketAddr, reset: Reset) -> TestResult<Duration> {
    let mut client = BenchClient::connect(address)?;
    make(&mut client)?;
    let begun = Instant::now();
    for _ in 0..DROPPED_TIMES {
        reset(&mut client)?;
    }
    Ok(begun.elapsed())
}

fn drop_each(client: &mut BenchClient) -> TestResult<()> {
    for number in 0..DROPPED {
        client.command(SHOP, dropping(number))?;
    }
    make(client)
}

fn drop_database(client: &mut BenchClient) -> TestResult<()> {
    client.command(SHOP, doc! { "dropDatabase": 1 })?;
    make(client)
}

/// As `Promise.all` has a driver do it: one thread sends over a pool of connections, and then awaits all replies.
fn resets_at_once(address: SocketAddr) -> TestResult<Duration> {
    let pool = (0..DROPPED).map(|_| BenchClient::connect(address));
    let mut pool = pool.collect::<TestResult<Vec<_>>>()?;
    let mut for_all = |command: fn(u64) -> Document| {
        (0..).zip(&mut pool).try_for_each(|(number, client)| client.send(SHOP, command(number)))?;
        pool.iter_mut().try_for_each(|client| client.receive().map(drop))
    };
    for_all(making)?;
    let begun = Instant::now();
    for _ in 0..DROPPED_TIMES {
        for_all(dropping)?;
        for_all(making)?;
    }
    Ok(begun.elapsed())
}

fn make(client: &mut BenchClient) -> TestResult<()> {
    (0..DROPPED).try_for_each(|number| client.command(SHOP, making(number)).map(drop))
}

fn dropping(number: u64) -> Document {
    doc! { "drop": collection(number) }
}

fn making(number: u64) -> Document {
    let indexes = DROPPED_FIELDS.map(|field| doc! { "key": { field: 1 }, "name": field });
    doc! { "createIndexes": collection(number), "indexes": indexes.to_vec() }
}
