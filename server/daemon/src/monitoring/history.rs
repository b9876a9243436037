//! Recent metric samples, for the plots on the status page.
//!
//! The server is sampled every few seconds into a bounded buffer, and only if it has an admin port.

use parking_lot::Mutex;
use quire_context::Server;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

const EVERY: Duration = Duration::from_secs(5);

const SAMPLES_MAX: usize = 180;

/// A sample of server metrics. Counters are cumulative since startup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerSample {
    pub(crate) at: Instant,
    pub(crate) operations: u64,
    pub(crate) slow: u64,
    pub(crate) resident_bytes: u64,
    /// The largest replication lag among reachable members.
    pub(crate) lag_seconds: Option<u32>,
}

impl ServerSample {
    pub(crate) fn of(server: &Server) -> ServerSample {
        let metrics = server.replica_set().map(|set| set.stats());
        let lag = metrics
            .as_ref()
            .and_then(|set| set.members.iter().filter_map(|member| set.lag_seconds(member)).max());
        ServerSample {
            at: Instant::now(),
            operations: server.counters().operations(),
            slow: server.counters().slow_operations(),
            resident_bytes: server.host().memory().resident,
            lag_seconds: lag,
        }
    }
}

/// The most recent samples, oldest first.
#[derive(Default)]
pub(crate) struct SampleHistory(Mutex<VecDeque<ServerSample>>);

impl SampleHistory {
    fn push(&self, sample: ServerSample) {
        let mut samples = self.0.lock();
        if samples.len() >= SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    pub(crate) fn samples(&self) -> Vec<ServerSample> {
        self.0.lock().iter().copied().collect()
    }
}

/// Records samples until cancelled.
pub(crate) async fn record_samples(history: Arc<SampleHistory>, server: Arc<Server>) {
    loop {
        history.push(ServerSample::of(&server));
        tokio::time::sleep(EVERY).await;
    }
}

/// Returns a counter's per-second rate between each pair of consecutive samples.
pub(crate) fn rates(samples: &[ServerSample], count: impl Fn(&ServerSample) -> u64) -> Vec<f64> {
    let rate = |before: &ServerSample, after: &ServerSample| {
        let seconds = after.at.saturating_duration_since(before.at).as_secs_f64();
        let grown = count(after).saturating_sub(count(before)) as f64;
        if seconds > 0.0 { grown / seconds } else { 0.0 }
    };
    samples.iter().zip(samples.iter().skip(1)).map(|(before, after)| rate(before, after)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_bounded_and_rates_per_second() {
        let (history, began) = (SampleHistory::default(), Instant::now());
        for n in 0..SAMPLES_MAX as u64 + 10 {
            history.push(ServerSample {
                at: began + EVERY * u32::try_from(n).unwrap(),
                operations: n * n,
                slow: 0,
                resident_bytes: 0,
                lag_seconds: None,
            });
        }
        let samples = history.samples();
        assert_eq!((samples.len(), samples[0].operations), (SAMPLES_MAX, 100));
        let rates = rates(&samples, |sample| sample.operations);
        assert_eq!((rates.len(), rates[0]), (SAMPLES_MAX - 1, 4.2));
    }
}
