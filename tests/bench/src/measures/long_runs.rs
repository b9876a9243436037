//! Measures whether throughput declines under a sustained load. Use `--seconds 1800` for a full
//! run.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::op_msg::DATABASE;
use crate::options::BenchOptions;
use crate::process::usage;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use quire_bson::doc;
use quire_harness::{Random, TestFailure, TestResult};
use std::time::{Duration, Instant};

const CLIENTS: u64 = 8;
const INTERVALS: usize = 10;

pub(super) static JOB_QUEUE: Measure = Measure {
    name: "long-job-queue",
    summary: "jobs per second in each tenth of a run; a job is inserted, claimed and deleted",
    run: |options| {
        let prepare = |client: &mut BenchClient| {
            let index = doc! { "key": { "state": 1, "queued": 1 }, "name": "state" };
            client.command(DATABASE, doc! { "createIndexes": "jobs", "indexes": [index] }).map(drop)
        };
        sustain(options, prepare, process_job)
    },
};

fn process_job(client: &mut BenchClient, _: &mut Random) -> TestResult<()> {
    let job = doc! { "state": "ready", "queued": quire_bson::DateTime::now() };
    client.command(DATABASE, doc! { "insert": "jobs", "documents": [job] })?;
    let claim = doc! {
        "findAndModify": "jobs", "query": { "state": "ready" }, "sort": { "queued": 1 },
        "update": { "$set": { "state": "running" } },
    };
    let claimed = client.command(DATABASE, claim)?;
    let Ok(job) = claimed.get_document("value") else { return Ok(()) };
    let delete = doc! { "q": { "_id": job.get("_id") }, "limit": 1 };
    client.command(DATABASE, doc! { "delete": "jobs", "deletes": [delete] }).map(drop)
}

pub(super) static RANDOM_UPDATES: Measure = Measure {
    name: "long-updates",
    summary: "updates per second in each tenth of a run; uniform keys, 1 KiB",
    run: |options| {
        let update = |client: &mut BenchClient, random: &mut Random| {
            let id = random.below_u64(options.records).cast_signed();
            let update = doc! { "q": { "_id": id }, "u": { "$inc": { "n": 1 } } };
            let command = doc! { "update": Dataset::Numbered.name(), "updates": [update] };
            client.command(DATABASE, command).map(drop)
        };
        sustain(options, |client| client.load(Dataset::Numbered, options.records), update)
    },
};

fn sustain(
    options: &BenchOptions,
    prepare: impl FnOnce(&mut BenchClient) -> TestResult<()>,
    step: impl Fn(&mut BenchClient, &mut Random) -> TestResult<()> + Sync,
) -> TestResult<Vec<MeasuredValue>> {
    let cache = ["--wiredTigerCacheSizeGB", &options.cache_gib.to_string()];
    let launch = quiet_launch(&options.quired).with(&cache);
    let server = ServerInstance::start(&launch, &options.directory, "sustained")?;
    prepare(&mut BenchClient::connect(server.address)?)?;
    let (started, interval) = (Instant::now(), options.window.as_secs_f64() / INTERVALS as f64);
    let run_client = |seed| {
        let (mut client, mut random) = (BenchClient::connect(server.address)?, Random::new(seed));
        let mut steps = [0.0; INTERVALS];
        loop {
            step(&mut client, &mut random)?;
            match steps.get_mut((started.elapsed().as_secs_f64() / interval) as usize) {
                Some(count) => *count += 1.0,
                None => return Ok::<_, TestFailure>(steps),
            }
        }
    };
    let mut rates = [0.0; INTERVALS];
    let mut cpu = vec![usage(server.process_id())?.cpu];
    std::thread::scope(|scope| {
        let run_client = &run_client;
        let clients: Vec<_> =
            (0..CLIENTS).map(|seed| scope.spawn(move || run_client(seed))).collect();
        for at in 1..=INTERVALS {
            let end = Duration::from_secs_f64(interval * at as f64);
            std::thread::sleep(end.saturating_sub(started.elapsed()));
            cpu.push(usage(server.process_id())?.cpu);
        }
        clients.into_iter().try_for_each(|client| {
            let steps = client.join().map_err(|_| TestFailure::new("a client panicked"))??;
            rates.iter_mut().zip(steps).for_each(|(rate, count)| *rate += count / interval);
            Ok::<_, TestFailure>(())
        })
    })?;
    let value = |(at, rate)| MeasuredValue::new(format!("interval {at}"), rate, "per second");
    // CPU time depends less on other processes than the rate does.
    let cost = |(at, rate): (usize, f64)| {
        let micros = (cpu[at] - cpu[at - 1]).as_secs_f64() * 1e6 / (rate * interval);
        MeasuredValue::new(format!("interval {at}: CPU time"), micros, "us")
    };
    Ok((1..).zip(rates).map(value).chain((1..).zip(rates).map(cost)).collect())
}
