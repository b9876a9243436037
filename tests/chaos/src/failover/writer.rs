//! The failover test's client, which writes continuously and records when each write was
//! acknowledged.

use crate::cluster::SET;
use crate::member;
use mongodb::Client;
use mongodb::bson::{Document, doc};
use mongodb::options::{Acknowledgment, ClientOptions, WriteConcern};
use quire_harness::{TestFailure, TestResult};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// How long writes must keep succeeding after an interruption before the outage counts as over,
/// since another interruption might follow.
const SETTLED: Duration = Duration::from_millis(700);

#[derive(Clone, Copy)]
struct Acknowledged {
    begun: Instant,
    ended: Instant,
}

#[derive(Default)]
struct Shared {
    acknowledged: Mutex<Vec<Acknowledged>>,
    errors: Mutex<BTreeMap<String, u64>>,
    stopping: AtomicBool,
}

pub(super) struct FailoverWriter {
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

impl FailoverWriter {
    pub(super) fn start(ports: &[u16]) -> TestResult<FailoverWriter> {
        let options = ClientOptions::builder()
            .hosts(ports.iter().map(|port| member::address(*port)).collect::<Vec<_>>())
            .repl_set_name(SET.to_owned())
            .retry_writes(false)
            .retry_reads(false)
            .write_concern(WriteConcern::builder().w(Acknowledgment::Majority).build())
            .build();
        let client =
            Client::with_options(options).map_err(TestFailure::during("creating a client"))?;
        let shared = Arc::new(Shared::default());
        let task = tokio::spawn(write(client, Arc::clone(&shared)));
        Ok(FailoverWriter { shared, task })
    }

    fn acknowledged(&self) -> Vec<Acknowledged> {
        self.shared.acknowledged.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Finds the first write that started after `event`, and returns the time from `event` to its
    /// acknowledgement.
    pub(super) async fn first_after(
        &self,
        event: Instant,
        timeout: Duration,
    ) -> TestResult<Duration> {
        loop {
            let writes = self.acknowledged();
            if let Some(first) = writes.iter().find(|write| write.begun >= event) {
                return Ok(first.ended.duration_since(event));
            }
            wait(event, timeout).await?;
        }
    }

    /// Measures the write outage around `event`. Waits for writes to resume, then returns the
    /// longest gap between acknowledgements, counting from just before `event`.
    pub(super) async fn gap_around(
        &self,
        event: Instant,
        timeout: Duration,
    ) -> TestResult<Duration> {
        loop {
            if let Some(gap) = gap(&self.acknowledged(), event) {
                return Ok(gap);
            }
            wait(event, timeout).await?;
        }
    }

    pub(super) async fn stop(self) -> TestResult<BTreeMap<String, u64>> {
        self.shared.stopping.store(true, Ordering::Relaxed);
        self.task.await.map_err(TestFailure::during("the writer"))?;
        Ok(self.shared.errors.lock().unwrap_or_else(PoisonError::into_inner).clone())
    }
}

async fn wait(event: Instant, timeout: Duration) -> TestResult<()> {
    if event.elapsed() > timeout {
        return Err(TestFailure::new(format!("no write was acknowledged within {timeout:?}")));
    }
    tokio::time::sleep(Duration::from_millis(5)).await;
    Ok(())
}

/// Returns the longest pause in acknowledged writes that ends after `event`, or `None` until writes
/// have resumed for `SETTLED`.
fn gap(writes: &[Acknowledged], event: Instant) -> Option<Duration> {
    let last_before = writes.partition_point(|write| write.ended < event);
    let around = writes.get(last_before.saturating_sub(1)..)?;
    let pairs = around.windows(2);
    let (longest, end) = pairs
        .filter_map(|pair| match pair {
            [one, next] => Some((next.ended.duration_since(one.ended), next.ended)),
            _ => None,
        })
        .max_by_key(|(gap, _)| *gap)?;
    let last = writes.last()?.ended;
    let settled = last.duration_since(end) >= SETTLED && last.duration_since(event) >= SETTLED;
    settled.then_some(longest)
}

async fn write(client: Client, shared: Arc<Shared>) {
    let collection = client.database("failover").collection::<Document>("writes");
    let mut sequence = 0_i64;
    while !shared.stopping.load(Ordering::Relaxed) {
        sequence += 1;
        let begun = Instant::now();
        match collection.insert_one(doc! { "_id": sequence }).await {
            Ok(_) => {
                let write = Acknowledged { begun, ended: Instant::now() };
                shared.acknowledged.lock().unwrap_or_else(PoisonError::into_inner).push(write);
            }
            Err(error) => {
                // The write may have succeeded, but the next one uses a new `_id` either way.
                let mut errors = shared.errors.lock().unwrap_or_else(PoisonError::into_inner);
                *errors.entry(error.kind.to_string()).or_default() += 1;
            }
        }
        // Pause briefly to leave CPU time for the servers.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_is_reported_after_writes_resume() {
        let origin = Instant::now();
        let at = |milliseconds| origin + Duration::from_millis(milliseconds);
        // The 500 ms gap is ignored, because it ends before the failover at 525 ms.
        let ends = [0, 500, 510, 520, 600, 610];
        let mut writes: Vec<Acknowledged> =
            ends.iter().map(|end| Acknowledged { begun: at(*end), ended: at(*end) }).collect();
        assert_eq!(gap(&writes, at(525)), None);
        writes.extend(
            (620..1400).step_by(10).map(|end| Acknowledged { begun: at(end), ended: at(end) }),
        );
        assert_eq!(gap(&writes, at(525)), Some(Duration::from_millis(80)));
        assert_eq!(gap(&[], origin), None);
    }
}
