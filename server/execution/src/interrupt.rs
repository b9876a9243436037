//! Staying interruptible and fair.
//!
//! Owns the two questions that every loop over documents asks: must this operation stop, and has it
//! had its share of the thread for now? Loops within one document ask the first by
//! [`checkpoint`](quire_query::interruption::checkpoint).
//!
//! A request begins on a thread that serves connections, in short slices. One that has used up its
//! slice again and again waits for a long one, which it gets on a thread of its own: whoever runs
//! requests sees to that by [`run_in_slices`].

use quire_documents::Index;
use quire_errors::Result;
use std::borrow::Cow;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Whoever runs a query: told what was examined, and asked whether to go on.
pub trait Watch: Send + Sync {
    /// Fails when the operation has to stop.
    fn check(&self) -> Result<()>;

    /// Counts what was looked at since the last call.
    fn examined(&self, keys: u64, docs: u64);

    /// An index is used to find documents: told once for each search.
    fn uses(&self, _: &Index) {}

    /// Documents are searched for in this way, in the words of logs.
    fn planned(&self, _: Cow<'static, str>) {}

    /// Something was put into the log; whether it commits is not known yet.
    fn wrote(&self) {}
}

/// How long one operation may keep a thread before others get their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SliceLength {
    /// For a thread that serves connections.
    Short,
    /// For a thread of the request's own. Its connection looks at its socket in between.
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
}

/// Runs a part of a request in slices of a length. Gives whether it used one up.
pub fn run_in_slices(length: SliceLength, work: impl FnOnce()) -> bool {
    USED_UP.set(false);
    let before = LENGTH.replace(length);
    work();
    LENGTH.set(before);
    USED_UP.get()
}

/// The most documents between two looks at the clock. A slice begins with one and doubles, so that
/// documents of which each takes long are noticed after the first and not after the last.
const STRIDE_MAX: u32 = 16;

/// One share of the thread.
#[derive(Debug)]
pub struct TimeSlice {
    ends: Instant,
    stride: u32,
    seen: u32,
    over: bool,
}

impl TimeSlice {
    pub fn begin() -> TimeSlice {
        let length = LENGTH.get().duration();
        TimeSlice { ends: Instant::now() + length, stride: 1, seen: 0, over: false }
    }

    /// True once the slice is over. Looks at the clock only every few calls.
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
    use super::{STRIDE_MAX, SliceLength, TimeSlice, run_in_slices};
    use std::time::Instant;

    #[test]
    fn a_slice_is_over_after_one_document_that_takes_all_of_it() {
        let mut slice = TimeSlice::begin();
        std::thread::sleep(SliceLength::Short.duration());
        assert!(slice.is_over());
        assert!(slice.is_over(), "and stays over");
    }

    #[test]
    fn a_slice_notices_a_slow_document_behind_quick_ones() {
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
    fn who_runs_a_request_learns_whether_it_used_up_its_slice() {
        assert!(!run_in_slices(SliceLength::Short, || assert!(!TimeSlice::begin().over)));
        let wait = || {
            let mut slice = TimeSlice::begin();
            std::thread::sleep(SliceLength::Long.duration());
            assert!(slice.is_over());
        };
        assert!(run_in_slices(SliceLength::Long, wait));
        assert!(run_in_slices(SliceLength::Short, wait));
        assert!(!run_in_slices(SliceLength::Short, || {}), "what was before does not count");
    }
}
