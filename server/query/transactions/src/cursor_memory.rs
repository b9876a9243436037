//! The memory reservation of an open cursor.
//!
//! A query, with its parse trees and constants, is measured through the accounts of the operations that built it.
//! The allocator samples in units of 64 KiB, so the result is wrong for one small cursor, but right on average.
//!
//! The last of those operations is still running when the cursor is suspended, so its temporary allocations count
//! too. That error does not average out, because the allocator gives the same addresses to the next operation. A
//! small cursor is therefore only estimated at first, and `CursorMemory::settle` measures it later.

use quire_memory::{MemoryAccount, MemoryBudget, MemoryCharge, MemoryExhausted, MemoryUser};
use std::sync::Arc;

/// Approximate memory used by a cursor whose query has no state.
const OWN_BYTES: usize = 4 << 10;

/// The size from which even the first measurement is more accurate than the estimate.
const MEASURED_BYTES_MIN: usize = 128 << 10;

pub struct CursorMemory {
    charge: MemoryCharge,
    /// The accounts of the operations that allocated the query's state.
    accounts: Vec<MemoryAccount>,
    /// The size of the documents and buffers that the cursor holds.
    known_bytes: usize,
    /// The latest estimate or measurement of the cursor's other memory. Reusing it lets an unchanged cursor
    /// continue when no memory is free.
    other_bytes: usize,
    /// The part of the accounts that pipeline stages have reserved themselves.
    stage_bytes: usize,
}

impl CursorMemory {
    pub fn new(budget: &Arc<MemoryBudget>) -> CursorMemory {
        CursorMemory {
            charge: MemoryCharge::new(budget, MemoryUser::Cursors),
            accounts: Vec::new(),
            known_bytes: 0,
            other_bytes: OWN_BYTES,
            stage_bytes: 0,
        }
    }

    /// Reserves memory for a cursor that the current operation suspends.
    pub(crate) fn reserve(
        &mut self,
        known_bytes: usize,
        stage_bytes: usize,
    ) -> Result<(), MemoryExhausted> {
        self.accounts.retain(|account| account.bytes() > 0);
        self.accounts.extend(MemoryAccount::current());
        self.known_bytes = known_bytes;
        self.stage_bytes = stage_bytes;

        let estimated = known_bytes.saturating_add(self.other_bytes);
        let measured = self.measured_bytes();
        self.charge.hold(if measured < MEASURED_BYTES_MIN {
            estimated
        } else {
            estimated.max(measured)
        })
    }

    /// Replaces the reservation with a measurement. Call it after the operation that suspended the cursor has ended.
    pub(crate) fn settle(&mut self) {
        self.other_bytes = self.measured_bytes().saturating_sub(self.known_bytes);
        self.charge.hold_anyway(self.known_bytes.saturating_add(self.other_bytes));
    }

    fn measured_bytes(&self) -> usize {
        let allocated: usize = self.accounts.iter().map(MemoryAccount::bytes).sum();
        allocated.saturating_sub(self.stage_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::CursorMemory;
    use quire_allocator::ExternalMemory;
    use quire_memory::{MemoryAccount, MemoryBudget};
    use std::sync::Arc;

    #[test]
    fn unchanged_cursor_continues_without_free_memory() {
        let budget = Arc::new(MemoryBudget::new(100 << 20));
        let mut memory = CursorMemory::new(&budget);
        memory.reserve(4000, 0).unwrap();
        memory.settle();

        let mut other = CursorMemory::new(&budget);
        other.charge.hold_anyway(200 << 20);

        memory.reserve(4000, 0).unwrap();
        assert!(memory.reserve(5000, 0).is_err());
    }

    #[test]
    fn settled_reservation_follows_live_memory() {
        let budget = Arc::new(MemoryBudget::new(100 << 20));
        let operation = MemoryAccount::default();
        let mut allocated = ExternalMemory::new(operation.clone());
        let mut memory = CursorMemory::new(&budget);

        allocated.set_bytes(900_000);
        operation.enter(|| memory.reserve(4000, 100_000)).unwrap();

        for (live, reserved) in [(500_000, 400_000), (0, 4000), (165_536, 65_536)] {
            allocated.set_bytes(live);
            memory.settle();
            assert_eq!(budget.used(), reserved);
        }
    }
}
