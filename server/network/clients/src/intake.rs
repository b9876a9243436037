//! Memory accounting for incoming messages.
//!
//! Each connection reserves memory from the server's budget for the bytes received and for
//! executing the request. When memory is short, reading pauses, and one waiting connection of a
//! tenant may exceed the budget, so that partially received messages cannot deadlock. A message that
//! still gets no memory is discarded and rejected.

use quire_memory::{MemoryBudget, MemoryCharge, MemoryExhausted, MemoryUser, Overdraft, Tenant};
use quire_protocol::{
    DecodeLimits, Rejected, Request, decode_with_buffer, decompression_buffer_bytes,
};
use quire_threads::large_messages::run_codec;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

/// Messages up to this size are received without a reservation.
pub(crate) const SHORT_BYTES: usize = 16 << 10;

/// While fewer requests are running, short ones also run without a reservation.
pub(crate) const FEW_REQUESTS: u64 = 256;

/// Handshakes, commits and aborts up to this size never wait for memory.
pub(crate) const URGENT_BYTES: usize = 2 << 10;

/// Approximate memory use of a running request apart from its message and its measured allocations.
const REQUEST_BYTES: usize = 8 << 10;

/// The number of copies of a request's data that are in memory while it runs: the received
/// documents, the pending rows and the log entry.
const COPIES: usize = 3;

/// Approximate memory use of an idle connection.
const IDLE_BYTES: usize = 4 << 10;

/// The longest time that an incoming message waits for memory to become available.
const WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_EVERY: Duration = Duration::from_millis(20);

/// Thousands of short requests can be waiting, so each polls less often as its wait grows.
const POLL_DIVISOR: u32 = 4;

/// How long a message may take to arrive while memory is short.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the memory to reserve for executing a message of this size.
pub(crate) fn work_bytes(message_bytes: usize) -> usize {
    message_bytes.saturating_mul(COPIES).saturating_add(REQUEST_BYTES)
}

/// The memory that one connection has reserved from the server's budget.
pub(crate) struct Intake {
    memory: MemoryCharge,
    tenant: Tenant,
    overdraft: Option<Overdraft>,
    deadline: Option<Instant>,
    permit: Option<SemaphorePermit<'static>>,
}

impl Intake {
    pub(crate) fn new(budget: &Arc<MemoryBudget>) -> Intake {
        let mut memory = MemoryCharge::new(budget, MemoryUser::Connections);
        memory.hold_anyway(IDLE_BYTES);
        Intake { memory, tenant: Tenant::ANONYMOUS, overdraft: None, deadline: None, permit: None }
    }

    /// Waits until `bytes` of memory are reserved for the current message.
    pub(crate) async fn reserve(
        &mut self,
        tenant: Tenant,
        bytes: usize,
    ) -> Result<(), MemoryExhausted> {
        let wanted = bytes.saturating_add(IDLE_BYTES);
        if wanted <= self.memory.bytes() || self.try_hold(tenant, wanted) {
            return Ok(());
        }
        let started = Instant::now();
        while started.elapsed() < WAIT_MAX {
            if self.overdraft.is_none() {
                self.overdraft = self.memory.budget().overdraw(tenant);
            }
            if self.try_hold(tenant, wanted) {
                return Ok(());
            }
            let is_short = bytes <= work_bytes(SHORT_BYTES);
            let backoff = if is_short { started.elapsed() / POLL_DIVISOR } else { Duration::ZERO };
            tokio::time::sleep(POLL_EVERY + backoff).await;
        }
        Err(self.memory.reject())
    }

    /// Decodes a message that expands to `plain_bytes`, once the process has room for them. Reservations do not ensure
    /// that: they can exceed the free memory together, and it can shrink while the message waits for a thread.
    pub(crate) async fn decompress(
        &self,
        tenant: Tenant,
        mut message: Vec<u8>,
        plain_bytes: usize,
        limits: DecodeLimits,
    ) -> Result<Result<Request, Rejected>, MemoryExhausted> {
        let budget = self.memory.budget();
        let started = Instant::now();
        while started.elapsed() < WAIT_MAX {
            let attempt = || {
                let buffer =
                    budget.try_allocate(tenant, decompression_buffer_bytes(plain_bytes))?;
                Some(decode_with_buffer(std::mem::take(&mut message), limits, buffer))
            };
            if let Some(decoded) = run_codec(tenant, plain_bytes, attempt).await {
                return Ok(decoded);
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Err(self.memory.reject())
    }

    /// Reserves `bytes` for the current message's tenant. Until that succeeds, the received bytes keep
    /// counting for the previous tenant.
    fn try_hold(&mut self, tenant: Tenant, bytes: usize) -> bool {
        if let Some(overdraft) = &mut self.overdraft
            && overdraft.try_hold(tenant, bytes - IDLE_BYTES)
        {
            self.memory.hold_anyway(IDLE_BYTES);
            return true;
        }

        let mut replacement = (tenant != self.tenant).then(|| {
            tenant.enter(|| MemoryCharge::new(self.memory.budget(), MemoryUser::Connections))
        });
        let charge = replacement.as_mut().unwrap_or(&mut self.memory);
        let is_short = bytes <= work_bytes(SHORT_BYTES);
        let is_held =
            charge.try_hold_deferrable(bytes) || (is_short && charge.try_hold_guaranteed(bytes));
        if !is_held {
            return false;
        }

        self.overdraft = None;
        if let Some(replacement) = replacement {
            self.memory = replacement;
            self.tenant = tenant;
        }
        true
    }

    pub(crate) fn has_overdraft(&self) -> bool {
        self.overdraft.is_some()
    }

    /// Adds a reply that has no reservation of its own to that of its request, if the request has one.
    pub(crate) fn hold_short_reply(&mut self, bytes: usize) {
        if self.memory.bytes() > IDLE_BYTES {
            self.memory.hold_anyway(self.memory.bytes().max(IDLE_BYTES + bytes));
        }
    }

    /// Returns the deadline for receiving the message. The timeout starts at the first call.
    pub(crate) fn deadline(&mut self) -> Instant {
        *self.deadline.get_or_insert_with(|| Instant::now() + RECEIVE_TIMEOUT)
    }

    /// Restarts the timeout for receiving a message. Fails if other requests need the memory.
    pub(crate) fn extend_deadline(&mut self) -> Result<(), MemoryExhausted> {
        if self.has_overdraft() || self.memory.budget().is_short() {
            return Err(self.memory.reject());
        }
        self.deadline = None;
        Ok(())
    }

    pub(crate) fn hold_permit(&mut self, permit: SemaphorePermit<'static>) {
        self.permit = Some(permit);
    }

    /// Releases the memory and permit of a processed message.
    pub(crate) fn release(&mut self) {
        self.permit = None;
        self.overdraft = None;
        self.deadline = None;
        self.memory.hold_anyway(IDLE_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::{IDLE_BYTES, Intake, POLL_EVERY};
    use quire_memory::{MemoryBudget, Tenant};
    use std::sync::Arc;

    fn tenant() -> Tenant {
        Tenant::of_database("test")
    }

    fn intake(budget: &Arc<MemoryBudget>) -> Intake {
        Intake { tenant: tenant(), ..tenant().enter(|| Intake::new(budget)) }
    }

    #[tokio::test]
    async fn overdraft_lets_one_partial_message_finish() {
        let budget = Arc::new(MemoryBudget::new(130_000));
        let [mut first, mut second, mut third] = [(); 3].map(|()| intake(&budget));
        assert!(
            first.reserve(tenant(), 40_000).await.is_ok()
                && second.reserve(tenant(), 40_000).await.is_ok()
        );
        assert!(
            first.reserve(tenant(), 80_000).await.is_ok(),
            "one connection may exceed the budget"
        );
        assert!(third.reserve(tenant(), 60_000).await.is_err(), "no memory was released meanwhile");
        assert!(
            first.extend_deadline().is_err(),
            "the deadline is not extended during an overdraft"
        );
        first.release();
        assert!(second.reserve(tenant(), 80_000).await.is_ok());
        drop((first, second, third));
        assert_eq!(budget.used(), 0);
    }

    #[tokio::test]
    async fn waiter_gets_released_memory() {
        let budget = Arc::new(MemoryBudget::new(160_000));
        let [mut first, mut second, mut third] = [(); 3].map(|()| intake(&budget));
        assert!(
            first.reserve(tenant(), 80_000).await.is_ok()
                && second.reserve(tenant(), 50_000).await.is_ok()
        );
        let waiting = tokio::spawn(async move { third.reserve(tenant(), 50_000).await.is_ok() });
        tokio::time::sleep(POLL_EVERY).await;
        assert!(!waiting.is_finished());
        first.release();
        assert!(waiting.await.expect("it ends"));
        assert_eq!(budget.used(), 2 * IDLE_BYTES + 50_000);
    }
}
