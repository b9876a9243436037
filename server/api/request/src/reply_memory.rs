//! Memory accounting for replies until they have been sent.
//!
//! Short replies are exempt. Larger ones reserve memory from the server's budget as they grow, so
//! that a cursor batch can end early when memory is short.

use quire_errors::Result;
use quire_memory::{MemoryBudget, MemoryCharge, MemoryExhausted, MemoryUser};
use std::sync::Arc;

/// Replies up to this size do not count against the server's memory limit.
const SHORT_BYTES: usize = 64 << 10;

/// Room for the fields around a short batch, which must not be refused after it has been read.
const ENVELOPE_BYTES: usize = 4 << 10;

/// A reply that grows to `n` bytes reserves a further `n / AHEAD_PARTS` bytes in advance.
const AHEAD_PARTS: usize = 4;

/// A reply's reservation against the server's memory limit, released on drop.
#[derive(Debug, Default)]
pub struct ReplyMemory(Option<MemoryCharge>);

impl ReplyMemory {
    /// Reserves memory for the reply to grow to `bytes`. Returns false if it is unavailable.
    #[inline]
    pub fn allows(&mut self, bytes: usize, budget: &Arc<MemoryBudget>) -> bool {
        self.allows_with_headroom(bytes, budget) || self.charge(budget).try_hold(bytes)
    }

    /// Like [`ReplyMemory::allows`], for a batch that can end early. It leaves memory for its cursor.
    #[inline]
    pub fn allows_with_headroom(&mut self, bytes: usize, budget: &Arc<MemoryBudget>) -> bool {
        if bytes <= SHORT_BYTES {
            return true;
        }
        let charge = self.charge(budget);
        bytes <= charge.bytes()
            || charge.try_hold_optional(bytes.saturating_add(bytes / AHEAD_PARTS))
    }

    pub fn is_reserved(&self) -> bool {
        self.0.is_some()
    }

    fn charge(&mut self, budget: &Arc<MemoryBudget>) -> &mut MemoryCharge {
        self.0.get_or_insert_with(|| MemoryCharge::new(budget, MemoryUser::Replies))
    }

    /// Reserves memory for a reply that is already built. Without enough memory a read fails, but
    /// the result of a write is still sent, unless very many are unread.
    pub fn account(
        &mut self,
        bytes: usize,
        budget: &Arc<MemoryBudget>,
        has_written: bool,
    ) -> Result<()> {
        if self.0.is_some() || bytes <= SHORT_BYTES + ENVELOPE_BYTES || self.allows(bytes, budget) {
            return Ok(());
        }
        if !has_written || !budget.has_room_for_forced_replies() {
            return Err(ReplyMemory::limit_error(budget).into());
        }
        self.0.iter_mut().for_each(|charge| charge.hold_anyway(bytes));
        Ok(())
    }

    pub fn limit_error(budget: &Arc<MemoryBudget>) -> MemoryExhausted {
        MemoryCharge::new(budget, MemoryUser::Replies).reject()
    }
}

#[cfg(test)]
mod tests {
    use super::ReplyMemory;
    use quire_memory::{MemoryBudget, Tenant};
    use std::sync::Arc;

    const MIB: usize = 1 << 20;

    #[test]
    fn only_writes_exceed_the_share_and_only_up_to_twice_the_budget() {
        let budget = Arc::new(MemoryBudget::new(10 * MIB));
        let unread_replies = |database: &str, has_written: bool| {
            let next_reply = |_| {
                let mut reply = ReplyMemory::default();
                reply.account(MIB, &budget, has_written).ok().map(|()| reply)
            };
            Tenant::of_database(database).enter(|| Vec::from_iter((0..100).map_while(next_reply)))
        };

        let reads = unread_replies("hostile", false);
        assert_eq!(budget.used(), 10 * MIB);
        drop(reads);

        let _writes = unread_replies("hostile", true);
        assert_eq!(budget.used(), 21 * MIB, "the last reply may cross the bound");
        assert_eq!(unread_replies("bystander", true).len(), 2);
    }
}
