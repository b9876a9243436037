//! The memory reservation of an open cursor.
//!
//! A small query is estimated. A large one, with its parse trees and constants, is measured through the accounts of
//! the operations that built it. The last of them is still running when the cursor is suspended, so its temporary
//! allocations count too, each sampled one as 64 KiB. That error does not average out, because the allocator gives
//! the same addresses to the next operation. [`CursorMemory::settle`] removes it later.

use quire_memory::{MemoryAccount, MemoryBudget, MemoryCharge, MemoryExhausted, MemoryUser};
use std::sync::Arc;

/// The size from which a measurement is more accurate than the estimate.
const MEASURED_BYTES_MIN: usize = 128 << 10;

pub struct CursorMemory {
    charge: MemoryCharge,
    /// The accounts of the operations that allocated the query's state.
    accounts: Vec<MemoryAccount>,
    estimated_bytes: usize,
    /// The part of the accounts that pipeline stages have reserved themselves.
    stage_bytes: usize,
}

impl CursorMemory {
    pub fn new(budget: &Arc<MemoryBudget>) -> CursorMemory {
        CursorMemory {
            charge: MemoryCharge::new(budget, MemoryUser::Cursors),
            accounts: Vec::new(),
            estimated_bytes: 0,
            stage_bytes: 0,
        }
    }

    /// Reserves memory for a cursor that the current operation suspends.
    pub(crate) fn reserve(
        &mut self,
        estimated_bytes: usize,
        stage_bytes: usize,
    ) -> Result<(), MemoryExhausted> {
        self.accounts.extend(MemoryAccount::current());
        self.accounts.retain(|account| account.bytes() > 0);
        self.estimated_bytes = estimated_bytes;
        self.stage_bytes = stage_bytes;

        self.charge.hold(self.needed_bytes())
    }

    /// Releases the reservation for memory that was freed after the cursor was suspended.
    pub(crate) fn settle(&mut self) {
        let needed = self.needed_bytes();
        if needed < self.charge.bytes() {
            self.charge.hold_anyway(needed);
        }
    }

    fn needed_bytes(&self) -> usize {
        let measured: usize = self.accounts.iter().map(MemoryAccount::bytes).sum();
        if measured < MEASURED_BYTES_MIN {
            return self.estimated_bytes;
        }
        self.estimated_bytes.max(measured.saturating_sub(self.stage_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::CursorMemory;
    use quire_allocator::ExternalMemory;
    use quire_memory::{MemoryAccount, MemoryBudget};
    use std::sync::Arc;

    #[test]
    fn settling_releases_only_freed_memory() {
        let budget = Arc::new(MemoryBudget::new(100 << 20));
        let operation = MemoryAccount::default();
        let mut allocated = ExternalMemory::new(operation.clone());
        let mut memory = CursorMemory::new(&budget);

        allocated.set_bytes(900_000);
        operation.enter(|| memory.reserve(4000, 100_000)).unwrap();

        for (live, reserved) in [(950_000, 800_000), (500_000, 400_000), (65_536, 4000)] {
            allocated.set_bytes(live);
            memory.settle();
            assert_eq!(budget.used(), reserved);
        }
    }
}
