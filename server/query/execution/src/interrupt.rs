//! Interruption checks and cooperative time slicing for query execution.
//!
//! Every loop over documents checks whether the operation must stop and whether its time slice has
//! expired. Loops within one document check for interruption with
//! [`checkpoint`](quire_query::interruption::checkpoint).
//!
//! A request starts on a connection thread with short time slices. If it uses them up repeatedly,
//! it is moved to a dedicated thread with long ones.

use quire_documents::{Index, ReadView};
use quire_errors::Result;
use std::borrow::Cow;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Observer of a running operation: collects execution statistics and signals interruption.
pub trait Watch: Send + Sync {
    /// Fails if the operation was interrupted.
    fn check(&self) -> Result<()>;

    /// Records the keys and documents examined since the last call.
    fn examined(&self, keys: u64, docs: u64);

    /// Records the view that the operation holds, whose catalog version it keeps in memory.
    fn reads(&self, _: &ReadView) {}

    /// Records that a query uses an index. Called once per scan.
    fn uses(&self, _: &Index) {}

    /// Records the plan summary, as shown in logs.
    fn planned(&self, _: Cow<'static, str>) {}

    /// Records that the operation proposed a write to the Raft log. The write might not commit.
    fn wrote(&self) {}
}

/// How long an operation may run before it yields the thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SliceLength {
    /// A short time slice, for threads that serve connections.
    Short,
    /// A long time slice, for a dedicated compute thread. The connection polls its socket between
    /// slices.
    Long,
}

impl SliceLength {
    const fn duration(self) -> Duration {
        match self {
            SliceLength::Short => Duration::from_millis(1),
            SliceLength::Long => Duration::from_millis(20),
        }
    }
}

thread_local! {
    static LENGTH: Cell<SliceLength> = const { Cell::new(SliceLength::Short) };
    static USED_UP: Cell<bool> = const { Cell::new(false) };
    static PAUSE: Cell<PauseReason> = const { Cell::new(PauseReason::Other) };
}

/// Why work has suspended itself, which determines how it is scheduled when it is woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseReason {
    /// It used up a whole time slice, and then yielded. Only such work may queue for a CPU: work that
    /// waits for an event would hold the CPU while it waits.
    SliceUsedUp,
    /// See [`crate::wait::in_shared_queue`].
    SharedQueue,
    Other,
}

/// Records that the work on this thread is suspending itself only to let other work run. That replaces the reason of
/// a wait that it has abandoned in the same step.
pub(crate) fn note_yield() {
    PAUSE.set(if USED_UP.get() { PauseReason::SliceUsedUp } else { PauseReason::Other });
}

/// Records that the work on this thread is suspending itself in a queue that tenants share.
pub(crate) fn note_shared_queue() {
    PAUSE.set(PauseReason::SharedQueue);
}

/// Runs one step of `work`, and returns why it paused.
pub fn run_in_slices(length: SliceLength, work: impl FnOnce()) -> PauseReason {
    struct Restore(SliceLength);

    impl Drop for Restore {
        fn drop(&mut self) {
            LENGTH.set(self.0);
        }
    }

    USED_UP.set(false);
    PAUSE.set(PauseReason::Other);
    let _restore = Restore(LENGTH.replace(length));
    work();
    PAUSE.get()
}

/// Maximum number of documents between clock checks. The interval doubles from one, so slow
/// documents are noticed early.
const STRIDE_MAX: u32 = 16;

/// The time that an operation may run before it yields.
#[derive(Debug)]
pub struct TimeSlice {
    ends: Instant,
    stride: u32,
    seen: u32,
    over: bool,
}

impl TimeSlice {
    pub fn begin() -> TimeSlice {
        TimeSlice::of(LENGTH.get().duration())
    }

    pub(crate) fn of(length: Duration) -> TimeSlice {
        TimeSlice { ends: Instant::now() + length, stride: 1, seen: 0, over: false }
    }

    /// Like [`TimeSlice::is_over`], but always reads the clock.
    pub(crate) fn is_over_now(&mut self) -> bool {
        self.seen = self.stride;
        self.is_over()
    }

    /// Returns true once the time slice has expired. Reads the clock only every few calls.
    #[inline]
    pub fn is_over(&mut self) -> bool {
        self.seen += 1;
        if self.seen >= self.stride {
            self.seen = 0;
            self.stride = (self.stride * 2).min(STRIDE_MAX);
            if !self.over && Instant::now() >= self.ends {
                self.over = true;
                USED_UP.set(true);
            }
        }
        self.over
    }
}

#[cfg(test)]
mod tests {
    use super::PauseReason::{Other, SliceUsedUp};
    use super::{STRIDE_MAX, SliceLength, TimeSlice, run_in_slices};
    use std::time::Instant;

    #[test]
    fn slice_expires_after_one_slow_document() {
        let mut slice = TimeSlice::begin();
        std::thread::sleep(SliceLength::Short.duration());
        assert!(slice.is_over());
        assert!(slice.is_over(), "the slice must stay expired");
    }

    #[test]
    fn slice_notices_slow_document_after_fast_ones() {
        let ends = Instant::now() + SliceLength::Short.duration() * 1000;
        let mut slice = TimeSlice { ends, ..TimeSlice::begin() };
        for _ in 0..10 * STRIDE_MAX {
            assert!(!slice.is_over());
        }
        slice.ends = Instant::now();
        let calls = (1..).find(|_| slice.is_over());
        assert!(calls.is_some_and(|calls| calls <= STRIDE_MAX));
    }

    #[test]
    fn yield_replaces_an_abandoned_wait_in_a_shared_queue() {
        let wait_and_yield = || {
            super::note_shared_queue();
            super::note_yield();
        };
        assert_eq!(run_in_slices(SliceLength::Short, wait_and_yield), Other);
    }

    #[test]
    fn run_in_slices_reports_exhausted_slice() {
        assert_eq!(run_in_slices(SliceLength::Short, || assert!(!TimeSlice::begin().over)), Other);
        let wait = || {
            let mut slice = TimeSlice::begin();
            std::thread::sleep(SliceLength::Long.duration());
            assert!(slice.is_over());
        };
        let wait_and_yield = || {
            wait();
            super::note_yield();
        };
        assert_eq!(run_in_slices(SliceLength::Long, wait_and_yield), SliceUsedUp);
        assert_eq!(run_in_slices(SliceLength::Short, wait_and_yield), SliceUsedUp);
        assert_eq!(run_in_slices(SliceLength::Short, || {}), Other, "earlier runs must not count");
    }
}
