//! The limit on the work for one document, and the interruption of that work.
//!
//! Work is counted rather than timed, so that all members index the same terms. A unit is about the
//! cost of reading one byte, a few nanoseconds.

use std::cell::Cell;

const WORK_MAX: usize = 512 << 20;

/// The work between two checks for interruption. `WORK_MAX` is a multiple of it, so the first work
/// is also followed by a check.
const CHECK_EVERY: usize = 4096;

/// The cost of handling a token, in addition to its bytes.
pub const TOKEN_WORK: usize = 32;

/// Ends a stage early. The output produced so far is kept.
#[derive(Debug)]
pub struct LimitReached;

/// Limits the work for all texts of one document, whether or not that work produces tokens.
pub struct AnalysisBudget {
    remaining: Cell<usize>,
    proceed: fn() -> bool,
}

impl AnalysisBudget {
    /// `proceed` is called periodically. If it returns false, the budget becomes exhausted.
    pub fn new(proceed: fn() -> bool) -> AnalysisBudget {
        AnalysisBudget { remaining: Cell::new(WORK_MAX), proceed }
    }

    /// Records work. After the first failure, every call fails.
    #[inline]
    pub fn spend(&self, work: usize) -> Result<(), LimitReached> {
        let before = self.remaining.get();
        let after = before.saturating_sub(work);
        let is_interrupted = before / CHECK_EVERY != after / CHECK_EVERY && !(self.proceed)();
        self.remaining.set(if is_interrupted { 0 } else { after });

        if self.is_exhausted() { Err(LimitReached) } else { Ok(()) }
    }

    /// Returns whether results are incomplete, because of the limit or an interruption.
    pub fn is_exhausted(&self) -> bool {
        self.remaining.get() == 0
    }
}
