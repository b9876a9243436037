//! Limits the CPU time of a geometry computation, and lets the server interrupt it.
//!
//! Every loop over vertices, edges or cells charges its steps as it performs them. The charges are deterministic,
//! because they decide whether a document can be indexed. Raising one can make a stored document exceed its budget.

use crate::{GeometryError, Result};
use quire_bson::call_checkpoint_hook;
use std::cell::Cell;

/// The budget for validating one shape: a few seconds of CPU time.
const COMPARISONS_MAX: usize = 1 << 28;

/// The work between two checks for interruption.
const POLL_EVERY: usize = 1 << 10;

/// The budget of a geometry computation. Its unit is the comparison of two bounding boxes, which takes a few
/// nanoseconds.
#[derive(Debug)]
pub struct GeometryBudget {
    limit: usize,
    spent: Cell<usize>,
    /// The value of `spent` at which to next check the limit and interruption.
    checked_up_to: Cell<usize>,
    may_continue: fn() -> bool,
    is_interrupted: Cell<bool>,
}

impl GeometryBudget {
    /// The computation calls `may_continue` regularly, and fails once that returns false.
    pub fn new(comparisons: usize, may_continue: fn() -> bool) -> GeometryBudget {
        GeometryBudget {
            limit: comparisons,
            spent: Cell::new(0),
            checked_up_to: Cell::new(comparisons.min(POLL_EVERY)),
            may_continue,
            is_interrupted: Cell::new(false),
        }
    }

    pub(crate) fn for_validation(may_continue: fn() -> bool) -> GeometryBudget {
        GeometryBudget::new(COMPARISONS_MAX, may_continue)
    }

    /// Returns a budget for a query's work on valid shapes, which only an interruption ends.
    pub(crate) fn unlimited(may_continue: fn() -> bool) -> GeometryBudget {
        GeometryBudget::new(usize::MAX, may_continue)
    }

    /// Returns the number of comparisons charged so far, which may exceed the limit.
    pub fn spent(&self) -> usize {
        self.spent.get()
    }

    /// Fails if the limit is exceeded or the computation was interrupted. After one failure, all later calls fail too.
    #[inline]
    pub(crate) fn charge(&self, comparisons: usize) -> Result<()> {
        self.spent.set(self.spent().saturating_add(comparisons));
        if self.spent() < self.checked_up_to.get() { Ok(()) } else { self.check() }
    }

    #[cold]
    fn check(&self) -> Result<()> {
        if self.spent() > self.limit {
            return Err(GeometryError::TooComplex);
        }
        if self.is_interrupted.get() || !(self.may_continue)() {
            self.is_interrupted.set(true);
            return Err(GeometryError::Interrupted);
        }

        self.checked_up_to.set(self.limit.min(self.spent().saturating_add(POLL_EVERY)));
        Ok(())
    }
}

/// The interruption check for callers that have none. The server stops such a computation by unwinding.
pub(crate) fn continue_unless_aborted() -> bool {
    call_checkpoint_hook();
    true
}
