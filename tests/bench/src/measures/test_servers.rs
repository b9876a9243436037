//! Measures short-lived test servers: time to the first reply, time to form a replica set of three,
//! and the memory of many instances.

use super::named_snapshots::FOR_TESTS;
use super::start::median_millis;
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::options::BenchOptions;
use crate::process;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use quire_bson::{Document, doc};
use quire_harness::{DaemonLaunch, SET_NAME, TestFailure, TestResult};
use std::time::{Duration, Instant};

const STARTS: usize = 11;
const MEMBERS: usize = 3;
const MANY: usize = 50;

/// How long a new server needs to become idle.
const SETTLE_TIME: Duration = Duration::from_secs(2);

const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) static TEST_SERVERS: Measure = Measure {
    name: "test-servers",
    summary: "in-memory servers as the test helper packages start them: median time to the first \
              ping reply and to the first majority write in a replica set of three, and the \
              memory of 50 idle servers",
    run: test_servers,
};

fn test_servers(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let launch = quiet_launch(&options.quired).with(&FOR_TESTS);
    let (mut alone, mut sets) = (Vec::new(), Vec::new());
    for _ in 0..STARTS {
        let begun = Instant::now();
        let quired = ServerInstance::start(&launch, &options.directory, "first")?;
        alone.push(begun.elapsed());
        drop(quired);
        sets.push(start_set(&launch, options)?);
    }
    let bytes = memory_of_many(&launch, options)? as f64;
    Ok(vec![
        MeasuredValue::new("first reply", median_millis(alone), "ms"),
        MeasuredValue::new("first write in a replica set of three", median_millis(sets), "ms"),
        MeasuredValue::new("memory of 50 servers", bytes / 1e6, "MB"),
    ])
}

fn start_many(
    launch: &DaemonLaunch,
    options: &BenchOptions,
    name: &str,
    count: usize,
) -> TestResult<Vec<ServerInstance>> {
    std::thread::scope(|scope| {
        let start = |place: usize| {
            scope.spawn(move || {
                ServerInstance::start(launch, &options.directory, &format!("{name}{place}"))
            })
        };
        let starting: Vec<_> = (0..count).map(start).collect();
        let started = starting.into_iter().map(|thread| {
            thread.join().map_err(|_| TestFailure::new("a thread that starts a server panicked"))?
        });
        started.collect()
    })
}

fn start_set(launch: &DaemonLaunch, options: &BenchOptions) -> TestResult<Duration> {
    let launch = launch.clone().with(&["--replSet", SET_NAME]);
    let begun = Instant::now();
    let members = start_many(&launch, options, "set", MEMBERS)?;
    let Some(first) = members.first() else {
        return Err(TestFailure::new("the replica set has no members"));
    };
    let hosts: Vec<Document> = (0..)
        .zip(&members)
        .map(|(id, member): (i32, _)| doc! { "_id": id, "host": member.address.to_string() })
        .collect();
    let mut client = BenchClient::connect(first.address)?;
    let config = doc! { "_id": SET_NAME, "members": hosts };
    client.command("admin", doc! { "replSetInitiate": config })?;
    let is_primary = |client: &mut BenchClient| -> TestResult<bool> {
        let hello = client.command("admin", doc! { "hello": 1 })?;
        Ok(hello.get_bool("isWritablePrimary").unwrap_or(false))
    };
    while !is_primary(&mut client)? {
        if begun.elapsed() > ELECTION_TIMEOUT {
            return Err(TestFailure::new("timed out waiting for a primary"));
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    let concern = doc! { "w": "majority" };
    let insert = doc! { "insert": "first", "documents": [{ "_id": 1 }], "writeConcern": concern };
    client.command("test", insert)?;
    Ok(begun.elapsed())
}

fn memory_of_many(launch: &DaemonLaunch, options: &BenchOptions) -> TestResult<u64> {
    let servers = start_many(launch, options, "many", MANY)?;
    std::thread::sleep(SETTLE_TIME);
    servers.iter().map(|server| process::proportional_memory(server.process_id())).sum()
}
