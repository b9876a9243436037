//! Taking in long messages.
//!
//! Owns the memory that a connection has for what it reads and carries out. Who sends half a message
//! pays for what has arrived. Where memory is short the socket waits, and one of all who wait goes on at
//! a time, so that messages that are half there never wait for each other. Who cannot be served so is
//! refused, and what it sent is let go.

use quire_memory::{MemoryBudget, MemoryCharge, MemoryRefused, MemoryUser, Overdraft};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

/// Messages up to this length are always taken in: an operator has to get through.
pub(crate) const SHORT_BYTES: usize = 16 << 10;

/// How often what was sent is in memory while it is carried out: documents that are written as they came,
/// as rows that are not applied yet, and as an entry of the log.
const COPIES: usize = 3;

/// About what a connection takes that does nothing.
const OWN_BYTES: usize = 4 << 10;

/// How long a connection waits for memory, and how often it looks.
const WAIT_MAX: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// How long a message may be on its way while others need the memory that it takes.
const ARRIVAL_MAX: Duration = Duration::from_secs(20);

/// What a message of so many bytes took is not used again at once, and counts until the allocator has given
/// it back to the system.
const LONG_BYTES: usize = 4 << 20;
const GIVEN_BACK_AFTER: Duration = Duration::from_secs(1);

/// What one connection has.
pub(crate) struct Intake {
    memory: MemoryCharge,
    overdraft: Option<Overdraft>,
    /// When the time of the message at hand is over.
    ends: Option<Instant>,
    /// The turn by which it was taken in, where it took one.
    turn: Option<SemaphorePermit<'static>>,
}

impl Intake {
    pub(crate) fn new(budget: &Arc<MemoryBudget>) -> Intake {
        let mut memory = MemoryCharge::new(budget, MemoryUser::Connections);
        memory.hold_anyway(OWN_BYTES);
        Intake { memory, overdraft: None, ends: None, turn: None }
    }

    /// Waits until there is memory for so much of a message.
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

    /// Waits until there is memory for carrying out a message of so many bytes.
    pub(crate) async fn reserve_for_work(&mut self, bytes: usize) -> Result<(), MemoryRefused> {
        match bytes <= SHORT_BYTES {
            true => Ok(()),
            false => self.reserve(bytes.saturating_mul(COPIES)).await,
        }
    }

    /// Until when more of the message has to come.
    pub(crate) fn ends(&mut self) -> Instant {
        *self.ends.get_or_insert_with(|| Instant::now() + ARRIVAL_MAX)
    }

    /// The time of the message is over: it has more unless others need what it takes.
    pub(crate) fn prolong(&mut self) -> Result<(), MemoryRefused> {
        if self.overdraft.is_some() || self.memory.budget().is_short() {
            return Err(self.memory.refuse());
        }
        self.ends = None;
        Ok(())
    }

    /// Others have to wait for this turn until the message is done with.
    pub(crate) fn keep(&mut self, turn: SemaphorePermit<'static>) {
        self.turn = Some(turn);
    }

    /// The message is done with.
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
    async fn of_many_half_messages_one_after_the_other_comes_to_its_end() {
        let budget = Arc::new(MemoryBudget::new(100_000));
        let [mut first, mut second, mut third] = [(); 3].map(|()| Intake::new(&budget));
        assert!(first.reserve(40_000).await.is_ok() && second.reserve(40_000).await.is_ok());
        assert!(first.reserve(80_000).await.is_ok(), "beyond the total, alone");
        assert!(third.reserve(30_000).await.is_err(), "nobody came to an end meanwhile");
        assert!(first.prolong().is_err(), "it has no time to lose");
        first.release();
        assert!(second.reserve(80_000).await.is_ok());
        drop((first, second, third));
        assert_eq!(budget.used(), 0);
    }

    #[tokio::test]
    async fn what_a_long_message_took_counts_until_the_system_has_it_back() {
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
    async fn who_waits_for_memory_gets_what_another_gives_back() {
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
