//! The last hour of metric samples, for the console's charts.

use crate::counters::Counters;
use parking_lot::Mutex;
use quire_request::host::DiskSpace;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
const SAMPLES_MAX: usize = 1800;
const BUCKETS: usize = 32;

#[derive(Clone, Debug, Default)]
pub struct ServerSample {
    pub time_millis: i64,
    pub activity: SampledActivity,
    pub resident_bytes: u64,
    pub cache_bytes: u64,
    pub data_bytes: u64,
    pub log_bytes: u64,
    pub disk: Option<DiskSpace>,
    pub connections: u64,
    /// The largest replication lag among reachable members.
    pub lag_seconds: Option<u32>,
    pub term: u64,
    pub primary: Option<String>,
}

/// Requests per second, and the latency percentiles of reads and writes, in one interval.
#[derive(Clone, Copy, Debug, Default)]
pub struct SampledActivity {
    pub reads: f64,
    pub writes: f64,
    pub commands: f64,
    pub p50_micros: Option<u64>,
    pub p95_micros: Option<u64>,
    pub p99_micros: Option<u64>,
}

#[derive(Debug, Default)]
pub struct SampleHistory {
    samples: Mutex<VecDeque<ServerSample>>,
    /// The latency histogram of the current interval. Bucket `n` starts at 2^n microseconds.
    latencies: [AtomicU64; BUCKETS],
}

impl SampleHistory {
    pub(crate) fn add_latency(&self, took: Duration) {
        let index = took.as_micros().max(1).ilog2() as usize;
        if let Some(bucket) = self.latencies.get(index.min(BUCKETS - 1)) {
            bucket.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub fn push(&self, sample: ServerSample) {
        let mut samples = self.samples.lock();
        if samples.len() >= SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    /// Returns the samples that are newer than a time, oldest first.
    pub fn after(&self, millis: i64) -> Vec<ServerSample> {
        self.samples.lock().iter().filter(|sample| sample.time_millis > millis).cloned().collect()
    }
}

/// Converts cumulative counters to the activity of consecutive intervals.
#[derive(Default)]
pub struct ActivityMeter {
    reads: u64,
    writes: u64,
    commands: u64,
}

impl ActivityMeter {
    /// Ends an interval, and resets the latency histogram.
    pub fn measure(&mut self, counters: &Counters, elapsed: Duration) -> SampledActivity {
        let rate = |previous: &mut u64, counter: &AtomicU64| {
            let total = counter.load(Ordering::Relaxed);
            let count = total.saturating_sub(std::mem::replace(previous, total));
            count as f64 / elapsed.as_secs_f64().max(1e-3)
        };
        let counts = counters.history.latencies.each_ref().map(|n| n.swap(0, Ordering::Relaxed));
        SampledActivity {
            reads: rate(&mut self.reads, &counters.reads.operations),
            writes: rate(&mut self.writes, &counters.writes.operations),
            commands: rate(&mut self.commands, &counters.commands.operations),
            p50_micros: quantile(&counts, 0.5),
            p95_micros: quantile(&counts, 0.95),
            p99_micros: quantile(&counts, 0.99),
        }
    }
}

/// Estimates a quantile by linear interpolation within its bucket.
fn quantile(counts: &[u64; BUCKETS], fraction: f64) -> Option<u64> {
    let mut rank = counts.iter().sum::<u64>() as f64 * fraction;
    for (index, &count) in counts.iter().enumerate() {
        if count > 0 && rank <= count as f64 {
            return Some(((1u64 << index) as f64 * (1.0 + rank / count as f64)) as u64);
        }
        rank -= count as f64;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_bounded() {
        let history = SampleHistory::default();
        for time_millis in 1..=2000 {
            history.push(ServerSample { time_millis, ..ServerSample::default() });
        }
        assert_eq!((history.after(0).len(), history.after(1998).len()), (SAMPLES_MAX, 2));
    }

    #[test]
    fn activity_covers_one_interval() {
        let (counters, mut meter) = (Counters::default(), ActivityMeter::default());
        for took in [100, 100, 100, 5000].map(Duration::from_micros) {
            counters.reads.add(took);
            counters.history.add_latency(took);
        }
        let busy = meter.measure(&counters, SAMPLE_INTERVAL);
        assert_eq!((busy.reads, busy.p50_micros), (2.0, Some(106)));
        assert!(busy.p99_micros > Some(4096));
        let idle = meter.measure(&counters, SAMPLE_INTERVAL);
        assert_eq!((idle.reads, idle.p50_micros), (0.0, None));
    }
}
