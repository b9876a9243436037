//! Memory accounting for incoming messages.
//!
//! A connection is charged for the bytes that have arrived and for executing the request. When
//! memory is short, reading pauses and one waiter at a time may exceed the budget, so that
//! partially received messages cannot deadlock. A message that still gets no memory is discarded
//! and rejected.

use quire_memory::{MemoryBudget, MemoryCharge, MemoryRefused, MemoryUser, Overdraft};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

/// Messages up to this size are always accepted, so that an operator can still get through.
pub(crate) const SHORT_BYTES: usize = 16 << 10;

/// Copies of a request's data in memory during execution: the received documents, the pending rows
/// and the log entry.
const COPIES: usize = 3;

/// Approximate memory use of an idle connection.
const OWN_BYTES: usize = 4 << 10;

/// Maximum wait for memory, and the polling interval.
const WAIT_MAX: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// How long a message may take to arrive while memory is short.
const ARRIVAL_MAX: Duration = Duration::from_secs(20);

/// The memory of a message this large is not reused immediately, so it stays charged until the
/// allocator has returned it to the system.
const LONG_BYTES: usize = 4 << 20;
const GIVEN_BACK_AFTER: Duration = Duration::from_secs(1);

/// The memory charged to one connection.
pub(crate) struct Intake {
    memory: MemoryCharge,
    overdraft: Option<Overdraft>,
    /// The deadline for receiving the current message.
    ends: Option<Instant>,
    /// The large-login permit held for the current message, if any.
    turn: Option<SemaphorePermit<'static>>,
}

impl Intake {
    pub(crate) fn new(budget: &Arc<MemoryBudget>) -> Intake {
        let mut memory = MemoryCharge::new(budget, MemoryUser::Connections);
        memory.hold_anyway(OWN_BYTES);
        Intake { memory, overdraft: None, ends: None, turn: None }
    }

    /// Waits until `bytes` of memory are reserved for the current message.
    pub(crate) async fn reserve(&mut self, bytes: usize) -> Result<(), MemoryRefused> {
        let wanted = bytes.saturating_add(OWN_BYTES);
        if wanted <= self.memory.bytes() || self.memory.try_hold(wanted) {
            return Ok(());
        }
        let ends = Instant::now() + WAIT_MAX;
        while Instant::now() < ends {
            if self.overdraft.is_none() {
                self.overdraft = self.memory.budget().overdraw();
            }
            if self.overdraft.is_some() {
                self.memory.hold_anyway(wanted);
                return Ok(());
            }
            tokio::time::sleep(LOOK_EVERY).await;
            if self.memory.try_hold(wanted) {
                return Ok(());
            }
        }
        Err(self.memory.refuse())
    }

    /// Waits until there is memory to execute a message of this size.
    pub(crate) async fn reserve_for_work(&mut self, bytes: usize) -> Result<(), MemoryRefused> {
        match bytes <= SHORT_BYTES {
            true => Ok(()),
            false => self.reserve(bytes.saturating_mul(COPIES)).await,
        }
    }

    /// Returns the deadline for receiving the message, starting it on the first call.
    pub(crate) fn ends(&mut self) -> Instant {
        *self.ends.get_or_insert_with(|| Instant::now() + ARRIVAL_MAX)
    }

    /// Extends an expired deadline, unless other requests need the memory.
    pub(crate) fn prolong(&mut self) -> Result<(), MemoryRefused> {
        if self.overdraft.is_some() || self.memory.budget().is_short() {
            return Err(self.memory.refuse());
        }
        self.ends = None;
        Ok(())
    }

    /// Holds a permit until the message has been processed.
    pub(crate) fn keep(&mut self, turn: SemaphorePermit<'static>) {
        self.turn = Some(turn);
    }

    /// Releases the memory and permit of a processed message.
    pub(crate) fn release(&mut self) {
        self.turn = None;
        let held = self.memory.bytes();
        if held <= OWN_BYTES && self.ends.is_none() {
            return;
        }
        self.memory.hold_anyway(OWN_BYTES);
        let overdraft = self.overdraft.take();
        self.ends = None;
        if held >= LONG_BYTES {
            let mut freed = MemoryCharge::new(self.memory.budget(), MemoryUser::Connections);
            freed.hold_anyway(held);
            tokio::spawn(async move {
                tokio::time::sleep(GIVEN_BACK_AFTER).await;
                drop((freed, overdraft));
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Intake, LONG_BYTES, LOOK_EVERY, OWN_BYTES};
    use quire_memory::MemoryBudget;
    use std::sync::Arc;

    #[tokio::test]
    async fn overdraft_lets_one_partial_message_finish() {
        let budget = Arc::new(MemoryBudget::new(100_000));
        let [mut first, mut second, mut third] = [(); 3].map(|()| Intake::new(&budget));
        assert!(first.reserve(40_000).await.is_ok() && second.reserve(40_000).await.is_ok());
        assert!(first.reserve(80_000).await.is_ok(), "one connection may exceed the budget");
        assert!(third.reserve(30_000).await.is_err(), "no memory was released meanwhile");
        assert!(first.prolong().is_err(), "the deadline is not extended during an overdraft");
        first.release();
        assert!(second.reserve(80_000).await.is_ok());
        drop((first, second, third));
        assert_eq!(budget.used(), 0);
    }

    #[tokio::test]
    async fn large_message_stays_charged_briefly() {
        let budget = Arc::new(MemoryBudget::new(3 * LONG_BYTES));
        let mut intake = Intake::new(&budget);
        assert!(intake.reserve(2 * LONG_BYTES).await.is_ok());
        intake.release();
        assert!(budget.used() > 2 * LONG_BYTES);
        while budget.used() > OWN_BYTES {
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    #[tokio::test]
    async fn waiter_gets_released_memory() {
        let budget = Arc::new(MemoryBudget::new(120_000));
        let [mut first, mut second, mut third] = [(); 3].map(|()| Intake::new(&budget));
        assert!(first.reserve(80_000).await.is_ok() && second.reserve(50_000).await.is_ok());
        let waiting = tokio::spawn(async move { third.reserve(50_000).await.is_ok() });
        tokio::time::sleep(LOOK_EVERY).await;
        assert!(!waiting.is_finished());
        first.release();
        assert!(waiting.await.expect("it ends"));
        assert_eq!(budget.used(), 2 * OWN_BYTES + 50_000);
    }
}
