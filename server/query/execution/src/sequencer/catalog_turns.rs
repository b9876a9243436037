//! Shares the log between catalog changes and all other writes.
//!
//! No write is admitted while a catalog change is pending, and a rejected writer must plan again. A series of changes
//! would therefore starve all writers. Tenants take turns with their changes, and a change that has blocked a writer
//! is followed by a pause of its own duration.
//!
//! A turn covers one attempt and its commit. Its holder must not wait for a lock or a transaction, whose owner may
//! need a turn.

use super::Clock;
use crate::wait::in_shared_queue;
use parking_lot::Mutex;
use quire_memory::{FairPermit, FairSemaphore, PermitDuration, Tenant};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Limits the pause after a change that has waited for a failover.
const PAUSE_MAX: Duration = Duration::from_millis(500);

pub(super) struct CatalogTurns {
    turns: FairSemaphore,
    has_blocked_writer: AtomicBool,
    next_turn_at: Mutex<Instant>,
}

/// The right to propose a catalog change.
pub(crate) struct CatalogTurn<'a> {
    owner: &'a CatalogTurns,
    started: Instant,
    _permit: FairPermit,
}

impl CatalogTurns {
    pub(super) fn new() -> CatalogTurns {
        CatalogTurns {
            turns: FairSemaphore::new(1, PermitDuration::TimeSlice),
            has_blocked_writer: AtomicBool::new(false),
            next_turn_at: Mutex::new(Instant::now()),
        }
    }

    pub(super) fn note_blocked_writer(&self) {
        self.has_blocked_writer.store(true, Ordering::Relaxed);
    }

    pub(super) async fn acquire(&self, clock: &dyn Clock) -> CatalogTurn<'_> {
        let tenant = Tenant::current();
        let permit = in_shared_queue(self.turns.acquire(tenant)).await;

        let pause = self.next_turn_at.lock().saturating_duration_since(Instant::now());
        if !pause.is_zero() {
            in_shared_queue(clock.pause(pause)).await;
        }
        CatalogTurn { owner: self, started: Instant::now(), _permit: permit }
    }
}

impl Drop for CatalogTurn<'_> {
    fn drop(&mut self) {
        if self.owner.has_blocked_writer.swap(false, Ordering::Relaxed) {
            *self.owner.next_turn_at.lock() =
                Instant::now() + self.started.elapsed().min(PAUSE_MAX);
        }
    }
}
