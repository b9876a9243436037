//! Stall detection: decides whether a member has stopped making progress (design record 0019).
//!
//! The keepalive thread passes a [`Sample`] to the [`Watchdog`] several times a second. For each
//! component that has work, the sample has a marker that changes whenever the component progresses.
//! An overloaded component keeps changing its marker, however long its queue is.
//!
//! | state | ends when |
//! |---|---|
//! | healthy | a marker has not changed for its time limit |
//! | stalled | for a whole stall timeout, no marker has stayed unchanged for half of its limit |
//!
//! The invariant is that a stalled member does not act as leader, unless it is the only voter. If
//! the Raft member still runs, its next batch makes it resign and bars it from elections. If it is
//! blocked, only keepalives maintain its leadership, and they stop. In both cases the published
//! status changes at once, without the member's lock.

use crate::ELECTION_TICKS;
use std::fmt;
use std::time::{Duration, Instant};

/// The longest interval between two samples. A longer gap means that the whole process was paused
/// or starved of CPU time, so the excess is not counted.
pub(crate) const SAMPLE_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// The stall timeout in ticks, unless [`crate::ReplicaOptions::stall_timeout_min`] is longer.
pub(crate) const STALL_TICKS: u32 = 2 * ELECTION_TICKS as u32;

/// The lowest throughput that is expected of a working disk.
const BYTES_PER_SECOND_MIN: u64 = 1 << 20;

/// A step makes progress whenever it has used the stall timeout divided by this in CPU time.
const COMPUTING_DIVISOR: u32 = 20;

/// A step that has used this many stall timeouts of CPU time is taken for an endless loop.
const COMPUTING_TIMEOUTS_MAX: u32 = 30;

/// The component that has stopped making progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    /// A log append, an apply step or another operation of the Raft member does not return.
    Storage,
    /// The next committed entry keeps failing to apply, or its prefetch does not finish.
    Apply,
    /// All threads that serve clients are blocked.
    ClientThreads,
}

impl fmt::Display for Stall {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Stall::Storage => "a storage operation has stalled; check the disk",
            Stall::Apply => "applying the log has stalled; check the disk and the server log",
            Stall::ClientThreads => {
                "the client threads have stalled; restart the server if this persists"
            }
        })
    }
}

/// Measures the progress of the threads that serve clients.
pub trait ClientProbe: Send + Sync {
    /// Returns a value that keeps changing unless all the threads are blocked, even if there are no
    /// clients. Must not block.
    fn progress(&self) -> u64;
}

/// The progress markers of a member at one moment.
#[derive(Clone, Copy, Default)]
pub(crate) struct Sample {
    /// When the Raft member started its current batch, if it is busy.
    pub(crate) batch: Option<Instant>,
    /// The CPU time of the thread that runs that batch.
    pub(crate) cpu_time: Option<Duration>,
    /// The number of append and apply steps that have started.
    pub(crate) steps: u64,
    pub(crate) step_bytes: u64,
    /// The index of the committed entry that cannot be applied yet, if there is one.
    pub(crate) blocked_entry: Option<u64>,
    /// The value of the [`ClientProbe`], if one is installed.
    pub(crate) client_progress: Option<u64>,
}

/// Tracks how long each component has been without progress.
#[derive(Default)]
pub(crate) struct Watchdog {
    previous: Sample,
    storage_wait: Duration,
    step_cpu: Option<StepCpu>,
    apply_wait: Duration,
    client_wait: Duration,
    healthy_for: Duration,
    stall: Option<Stall>,
}

/// Readings of the CPU clock of the thread that runs the current step.
struct StepCpu {
    at_start: Duration,
    at_last_progress: Duration,
}

impl Watchdog {
    /// Records a sample taken `elapsed` after the previous one, and returns the current stall.
    pub(crate) fn observe(
        &mut self,
        sample: Sample,
        elapsed: Duration,
        timeout: Duration,
    ) -> Option<Stall> {
        let elapsed = elapsed.min(SAMPLE_INTERVAL_MAX);
        self.update_waits(sample, elapsed, timeout);

        let allowance = Duration::from_secs(sample.step_bytes / BYTES_PER_SECOND_MIN);
        let is_slow = self.overdue(timeout / 2, allowance / 2).is_some();
        self.healthy_for = if is_slow { Duration::ZERO } else { self.healthy_for + elapsed };

        if let Some(stall) = self.overdue(timeout, allowance) {
            self.stall = Some(stall);
        } else if self.healthy_for >= timeout {
            self.stall = None;
        }
        self.stall
    }

    fn update_waits(&mut self, sample: Sample, elapsed: Duration, timeout: Duration) {
        let previous = std::mem::replace(&mut self.previous, sample);

        let same_batch = is_unchanged(previous.batch, sample.batch);
        let same_step = same_batch && previous.steps == sample.steps;
        if !same_step {
            self.step_cpu = None;
        }
        let has_computed = sample.cpu_time.is_some_and(|now| self.record_cpu_time(now, timeout));
        let is_waiting = same_step && !has_computed;
        self.storage_wait = if is_waiting { self.storage_wait + elapsed } else { Duration::ZERO };

        let same_entry = is_unchanged(previous.blocked_entry, sample.blocked_entry);
        self.apply_wait = if same_entry { self.apply_wait + elapsed } else { Duration::ZERO };

        // During a long batch, the client threads may be running the member or waiting for its
        // lock. The limit for storage covers that time.
        if !is_unchanged(previous.client_progress, sample.client_progress) {
            self.client_wait = Duration::ZERO;
        } else if !same_batch {
            self.client_wait += elapsed;
        }
    }

    /// Returns whether the current step has computed enough to count as progress. A small entry can take
    /// long to apply, and it takes as long on every other member, so an election would not help.
    fn record_cpu_time(&mut self, now: Duration, timeout: Duration) -> bool {
        let step = self.step_cpu.get_or_insert(StepCpu { at_start: now, at_last_progress: now });
        let is_progress = now.saturating_sub(step.at_last_progress) >= timeout / COMPUTING_DIVISOR
            && now.saturating_sub(step.at_start) <= timeout.saturating_mul(COMPUTING_TIMEOUTS_MAX);
        if is_progress {
            step.at_last_progress = now;
        }
        is_progress
    }

    /// Returns a component that has exceeded its limit. The client threads come last, because a
    /// disk fault can also block them.
    fn overdue(&self, limit: Duration, storage_allowance: Duration) -> Option<Stall> {
        if self.storage_wait >= limit.saturating_add(storage_allowance) {
            Some(Stall::Storage)
        } else if self.apply_wait >= limit {
            Some(Stall::Apply)
        } else if self.client_wait >= limit {
            Some(Stall::ClientThreads)
        } else {
            None
        }
    }
}

fn is_unchanged<Marker: PartialEq>(previous: Option<Marker>, current: Option<Marker>) -> bool {
    current.is_some() && current == previous
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    /// Repeats a sample for some seconds, and returns the last result.
    fn repeat(watchdog: &mut Watchdog, sample: Sample, seconds: u32) -> Option<Stall> {
        for _ in 0..seconds * 10 {
            watchdog.observe(sample, Duration::from_millis(100), TIMEOUT);
        }
        watchdog.stall
    }

    fn busy() -> Sample {
        Sample { batch: Some(Instant::now()), ..Sample::default() }
    }

    #[test]
    fn each_component_stalls_and_recovers() {
        let idle = Sample::default();
        for (sample, stall) in [
            (busy(), Stall::Storage),
            (Sample { blocked_entry: Some(7), ..idle }, Stall::Apply),
            (Sample { client_progress: Some(7), ..idle }, Stall::ClientThreads),
        ] {
            let mut watchdog = Watchdog::default();
            assert_eq!(repeat(&mut watchdog, idle, 60), None);
            assert_eq!(repeat(&mut watchdog, sample, 9), None);
            assert_eq!(repeat(&mut watchdog, sample, 2), Some(stall));
            assert_eq!(repeat(&mut watchdog, idle, 9), Some(stall));
            assert_eq!(repeat(&mut watchdog, idle, 2), None);
        }
    }

    #[test]
    fn slow_progress_is_not_a_stall() {
        for base in [busy(), Sample::default()] {
            let mut watchdog = Watchdog::default();
            for steps in 0..10 {
                let marker = Some(steps);
                let sample =
                    Sample { steps, blocked_entry: marker, client_progress: marker, ..base };
                assert_eq!(repeat(&mut watchdog, sample, 9), None);
            }
        }
    }

    #[test]
    fn large_step_has_more_time_even_if_it_blocks_clients() {
        let mut watchdog = Watchdog::default();
        let sample = Sample { step_bytes: 16 << 20, client_progress: Some(1), ..busy() };

        assert_eq!(repeat(&mut watchdog, sample, 25), None);
        assert_eq!(repeat(&mut watchdog, sample, 2), Some(Stall::Storage));
    }

    #[test]
    fn computing_is_progress_but_polling_and_endless_loops_are_not() {
        let seconds_until_stall = |cpu_share: f64| {
            let (mut watchdog, batch) = (Watchdog::default(), busy());
            (1..10_000).find(|second| {
                let cpu_time = Duration::from_secs_f64(777.0 + f64::from(*second) * cpu_share);
                let sample = Sample { cpu_time: Some(cpu_time), client_progress: Some(1), ..batch };
                repeat(&mut watchdog, sample, 1) == Some(Stall::Storage)
            })
        };

        assert_eq!(seconds_until_stall(0.01), Some(11));
        assert_eq!(seconds_until_stall(1.0), Some(311));
        assert_eq!(seconds_until_stall(0.125), Some(2411));
    }

    #[test]
    fn process_pause_is_not_a_stall() {
        let mut watchdog = Watchdog::default();
        let sample = busy();
        repeat(&mut watchdog, sample, 1);

        assert_eq!(watchdog.observe(sample, 100 * TIMEOUT, TIMEOUT), None);
    }

    #[test]
    fn occasional_progress_does_not_end_a_stall() {
        let mut watchdog = Watchdog::default();
        repeat(&mut watchdog, busy(), 11);

        for steps in 1..10 {
            assert_eq!(repeat(&mut watchdog, Sample { steps, ..busy() }, 8), Some(Stall::Storage));
        }
    }
}
