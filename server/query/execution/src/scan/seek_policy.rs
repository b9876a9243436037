//! Decides when an index scan stops stepping over unwanted entries and seeks past them.

/// A seek costs about as much as stepping over this many entries.
const STEPS_MAX: u32 = 16;

/// Number of seeks that follow a long run of unwanted entries without stepping first.
const EAGER_SEEKS: u32 = 15;

/// Runs of unwanted entries tend to have similar lengths. After a long one, the scan therefore seeks
/// at once, and only occasionally checks whether the runs are still long.
#[derive(Default)]
pub(super) struct SeekPolicy {
    steps: u32,
    eager_seeks: u32,
}

impl SeekPolicy {
    /// Records a wanted entry, which ends the current run.
    pub(super) fn end_run(&mut self) {
        self.steps = 0;
    }

    /// Records an unwanted entry, and returns whether the scan should seek.
    pub(super) fn should_seek(&mut self) -> bool {
        if let Some(left) = self.eager_seeks.checked_sub(1) {
            self.eager_seeks = left;
            return true;
        }
        self.steps += 1;
        let is_long = self.steps == STEPS_MAX;
        if is_long {
            *self = SeekPolicy { steps: 0, eager_seeks: EAGER_SEEKS };
        }
        is_long
    }
}
