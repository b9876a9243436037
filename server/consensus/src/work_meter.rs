//! Tracks the progress of a busy member, to distinguish slow I/O from a hang.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Time after which a log append or apply step counts as hung. One second is added per MiB, to
/// allow for slow disks.
const STEP_MAX: Duration = Duration::from_secs(10);
const BYTES_A_SECOND: u64 = 1 << 20;

/// The number of append and apply steps started, and the current step's size. Read by other
/// threads.
#[derive(Debug, Default)]
pub(crate) struct WorkMeter {
    steps: AtomicU64,
    bytes: AtomicU64,
}

impl WorkMeter {
    pub(crate) fn begin_step(&self, bytes: usize) {
        self.bytes.store(bytes as u64, Ordering::Relaxed);
        self.steps.fetch_add(1, Ordering::Relaxed);
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservedStep {
    step: u64,
    since: Instant,
}

impl ObservedStep {
    pub(crate) fn none() -> ObservedStep {
        ObservedStep { step: 0, since: Instant::now() }
    }

    /// Returns whether the member is still making progress on its current batch.
    pub(crate) fn is_progressing(&mut self, meter: &WorkMeter, batch_start: Instant) -> bool {
        let step = meter.steps.load(Ordering::Relaxed);
        if step != self.step {
            *self = ObservedStep { step, since: Instant::now() };
        }
        let bytes = meter.bytes.load(Ordering::Relaxed);
        let timeout = STEP_MAX.saturating_add(Duration::from_secs(bytes / BYTES_A_SECOND));
        self.since.max(batch_start).elapsed() < timeout
    }
}

#[cfg(test)]
mod tests {
    use super::{ObservedStep, WorkMeter};
    use std::time::{Duration, Instant};

    #[test]
    fn hang_timeout_resets_per_step_and_scales_with_size() {
        let meter = WorkMeter::default();
        let long_ago = |seconds| Instant::now().checked_sub(Duration::from_secs(seconds));
        let Some(since) = long_ago(12) else { return };
        let mut seen = ObservedStep { step: 0, since };
        assert!(
            seen.is_progressing(&meter, Instant::now()),
            "a batch that just started is not hung"
        );
        assert!(!seen.is_progressing(&meter, since));
        meter.begin_step(4 << 20);
        assert!(seen.is_progressing(&meter, since), "a new step resets the timeout");
        seen.since = since;
        assert!(seen.is_progressing(&meter, since), "4 MiB extend the timeout by four seconds");
    }
}
