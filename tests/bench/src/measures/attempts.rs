//! Measures the cost of new connections: the CPU time of a TLS handshake, and the effect of
//! connection churn.

use super::idle::per_second;
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::options::BenchOptions;
use crate::process::usage;
use crate::servers::instance::ServerInstance;
use crate::servers::{quiet_launch, settle, with_tls};
use quire_harness::{Connection, TestCertificates, TestResult};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const HANDSHAKES: u32 = 1000;

const RECORDS: u64 = 10_000;

/// The interval that gives 100,000 connections per minute.
const ATTEMPT_INTERVAL: Duration = Duration::from_micros(600);

pub(super) static CONNECTION_ATTEMPTS: Measure = Measure {
    name: "connection-attempts",
    summary: "cost of a TLS handshake (ECDSA P-256), and find throughput of 8 connections under a \
              churn of 100,000 connections per minute",
    run: connection_attempts,
};

fn connection_attempts(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let certificates = TestCertificates::default();
    let launch = with_tls(quiet_launch(&options.quired), &certificates);
    let quired = ServerInstance::start(&launch, &options.directory, "attempts")?;
    BenchClient::connect(quired.address)?.load(Dataset::Numbered, RECORDS)?;
    settle(&[quired.process_id()])?;
    let before = usage(quired.process_id())?.cpu;
    for _ in 0..HANDSHAKES {
        // Use a new client each time, so that no session is resumed.
        Connection::open_with(quired.address.port(), Some(&certificates.client(None)))?;
    }
    let took = usage(quired.process_id())?.cpu.saturating_sub(before);
    let target = quired.target(RECORDS);
    let (mut without, mut with) = (0.0, 0.0);
    for round in 0..options.rounds {
        without += per_second(options, &target, "find-by-id", 2 * round)?;
        let finds = || per_second(options, &target, "find-by-id", 2 * round + 1);
        with += with_connection_churn(target.address, finds)?;
    }
    let each = took.as_secs_f64() * 1000.0 / f64::from(HANDSHAKES);
    Ok(vec![
        MeasuredValue::new("server CPU time per handshake", each, "ms"),
        MeasuredValue::new("find throughput with vs. without churn", with / without, "x"),
    ])
}

fn with_connection_churn<T>(address: SocketAddr, work: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut next = Instant::now();
            while !is_over.load(Ordering::Relaxed) {
                drop(TcpStream::connect(address));
                next += ATTEMPT_INTERVAL;
                std::thread::sleep(next.saturating_duration_since(Instant::now()));
            }
        });
        let done = work();
        is_over.store(true, Ordering::Relaxed);
        done
    })
}
