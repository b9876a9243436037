//! The memory that a reply takes until its client has read it.
//!
//! Owns what is counted: short replies are not, they are gone with one write to the socket. Others are
//! counted as they grow, so that whoever builds one can end it early, or not begin it.

use quire_errors::Result;
use quire_memory::{MemoryBudget, MemoryCharge, MemoryRefused, MemoryUser};
use std::sync::Arc;

/// Up to here nothing is counted.
const SHORT_BYTES: usize = 64 << 10;

/// A reply takes this part of its length ahead.
const AHEAD_PARTS: usize = 4;

/// What a reply has of the server's memory; it goes with the reply.
#[derive(Debug, Default)]
pub struct ReplyMemory(Option<MemoryCharge>);

impl ReplyMemory {
    /// Whether the reply may grow to so many bytes.
    #[inline]
    pub fn allows(&mut self, bytes: usize, budget: &Arc<MemoryBudget>) -> bool {
        bytes <= SHORT_BYTES || self.grow(bytes, budget)
    }

    fn grow(&mut self, bytes: usize, budget: &Arc<MemoryBudget>) -> bool {
        let charge = self.0.get_or_insert_with(|| MemoryCharge::new(budget, MemoryUser::Replies));
        bytes <= charge.bytes()
            || charge.try_hold(bytes.saturating_add(bytes / AHEAD_PARTS))
            || charge.try_hold(bytes)
    }

    /// Counts a reply of so many bytes that was built without asking. What was read is refused when
    /// there is no memory to keep it; what was done has to be told.
    pub fn account(
        &mut self,
        bytes: usize,
        budget: &Arc<MemoryBudget>,
        has_written: bool,
    ) -> Result<()> {
        if self.0.is_some() || self.allows(bytes, budget) {
            return Ok(());
        }
        if !has_written {
            return Err(ReplyMemory::refusal(budget).into());
        }
        self.0.iter_mut().for_each(|charge| charge.hold_anyway(bytes));
        Ok(())
    }

    /// The error for a reply that cannot be given.
    pub fn refusal(budget: &Arc<MemoryBudget>) -> MemoryRefused {
        MemoryCharge::new(budget, MemoryUser::Replies).refuse()
    }
}
