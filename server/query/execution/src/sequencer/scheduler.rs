//! Shares the log between writers by round robin (design record 0023).
//!
//! A command starts with one [`QUANTUM`] of credit, so a short one proposes its entries at once. A
//! command that needs more is a bulk writer. It waits in a first-in, first-out queue until the
//! [`LogWindow`] has room, and then takes a [`LogTurn`], which pays for its next entry and is worth at
//! least a quantum, or the whole window if that is smaller.
//!
//! A turn is held only while an entry is validated and proposed, never while waiting for a commit or a
//! transaction. The queue therefore advances whenever the log does.

use super::Sequencer;
use super::log_window::{LogObservation, LogWindow, STALLED_AFTER};
use super::rejection::log_blocked;
use crate::CommitDeadline;
use crate::concurrency::{ApplyCost, PlannedEntry};
use crate::wait::{Signal, race};
use parking_lot::{Mutex, MutexGuard};
use quire_consensus::Replica;
use quire_documents::Documents;
use quire_errors::Result;
use quire_log::StateMachine;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

/// About 150 small documents in one entry, or 40 entries with one each.
const QUANTUM: ApplyCost = ApplyCost(500_000);

/// One command's share of the log.
#[derive(Debug)]
pub struct LogShare(Mutex<ShareState>);

#[derive(Debug)]
struct ShareState {
    /// The cost that the command may propose without another turn.
    credit: ApplyCost,
    is_bulk: bool,
    /// Whether the command has proposed nothing since its last turn.
    has_unused_turn: bool,
}

impl Default for LogShare {
    fn default() -> LogShare {
        LogShare(Mutex::new(ShareState { credit: QUANTUM, is_bulk: false, has_unused_turn: false }))
    }
}

impl LogShare {
    /// Returns the share of a writer that is known to write much, and so starts without credit.
    pub fn bulk() -> LogShare {
        LogShare(Mutex::new(ShareState {
            credit: ApplyCost::default(),
            is_bulk: true,
            has_unused_turn: false,
        }))
    }

    /// Pays for a proposed entry. An attempt that conflicts is free, so its retry need not queue and
    /// become stale again.
    pub(super) fn spend(&self, cost: ApplyCost) {
        let mut share = self.0.lock();
        share.credit = share.credit.saturating_sub(cost);
        share.has_unused_turn = false;
    }
}

pub(super) struct LogScheduler {
    window: LogWindow,
    /// The bulk writers in arrival order. A signal fires when its writer becomes the first.
    queue: VecDeque<Arc<Signal>>,
}

impl LogScheduler {
    pub(super) fn new(documents: &Documents, replica: &Replica) -> LogScheduler {
        LogScheduler { window: LogWindow::new(observe(documents, replica)), queue: VecDeque::new() }
    }
}

fn observe(documents: &Documents, replica: &Replica) -> LogObservation {
    LogObservation {
        at: Instant::now(),
        epoch: replica.epoch(),
        applied: documents.applied().timestamp,
        apply_time: documents.apply_time(),
    }
}

/// A bulk writer's place in the queue. The writer drops it after proposing its entry.
pub(super) struct LogTurn<'s> {
    sequencer: &'s Sequencer,
    is_first: Arc<Signal>,
    /// `None` while the writer is waiting.
    granted: Option<ApplyCost>,
}

impl LogTurn<'_> {
    async fn wait(&self, deadline: &CommitDeadline) -> Result<()> {
        let applied = &self.sequencer.applied;
        loop {
            // Read the signals before the window, so that no later notification is missed.
            let generation = applied.generation();
            let is_first = self.is_first.generation() > 0;
            if self.is_due(is_first, deadline) {
                return Ok(());
            }
            if let Some(cause) = self.sequencer.replica.apply_failure() {
                return Err(log_blocked(cause));
            }

            let changed = match is_first {
                true => applied.changed_since(generation),
                false => self.is_first.changed_since(0),
            };
            race(changed, deadline.sleep_if_limited(STALLED_AFTER)).await;
        }
    }

    fn is_due(&self, is_first: bool, deadline: &CommitDeadline) -> bool {
        let window = &self.sequencer.scheduler().window;

        // A write whose `wtimeout` has passed is still executed. Without a majority, it must not
        // wait for the log before it can report the timeout.
        let is_overdue =
            || window.is_stalled() && deadline.left().is_some_and(|left| left.is_zero());
        (is_first && window.has_room_for_turn())
            || (is_overdue() && window.has_memory_for_overdue_turn())
    }
}

impl Drop for LogTurn<'_> {
    fn drop(&mut self) {
        let mut scheduler = self.sequencer.scheduler();
        if let Some(granted) = self.granted {
            scheduler.window.add_turn(granted);
        }

        let position = scheduler.queue.iter().position(|own| Arc::ptr_eq(own, &self.is_first));
        if let Some(position) = position {
            scheduler.queue.remove(position);
        }
        if let Some(next) = scheduler.queue.front() {
            next.notify();
        }
    }
}

impl Sequencer {
    /// Waits until a writer may propose an entry of this cost. Returns `None` if its credit is enough.
    /// Fails if it would wait for entries that cannot be applied.
    pub(super) async fn wait_for_turn(
        &self,
        share: &LogShare,
        cost: ApplyCost,
        deadline: &CommitDeadline,
    ) -> Result<Option<LogTurn<'_>>> {
        let Some(mut turn) = self.enqueue_unless_paid(share, cost) else { return Ok(None) };
        // Boxed to keep the future small for short writes.
        Box::pin(turn.wait(deadline)).await?;

        let credit = cost.max(QUANTUM.min(self.scheduler().window.size()));
        turn.granted = Some(credit);
        *share.0.lock() = ShareState { credit, is_bulk: true, has_unused_turn: true };
        Ok(Some(turn))
    }

    /// Like [`Sequencer::wait_for_turn`], for one step of a long task.
    pub(super) async fn wait_for_bulk_turn(&self, cost: ApplyCost) -> Result<Option<LogTurn<'_>>> {
        self.wait_for_turn(&LogShare::bulk(), cost, &CommitDeadline::unlimited()).await
    }

    fn enqueue_unless_paid(&self, share: &LogShare, cost: ApplyCost) -> Option<LogTurn<'_>> {
        let ShareState { credit, is_bulk, has_unused_turn } = *share.0.lock();
        // The retry after a conflict may find that its documents have grown.
        let cost_max = if has_unused_turn { credit + credit } else { credit };

        let mut scheduler = self.scheduler();
        if cost <= cost_max && scheduler.window.has_memory_for(cost) {
            if !is_bulk {
                scheduler.window.note_short_write();
            }
            return None;
        }

        let is_first = Arc::new(Signal::default());
        if scheduler.queue.is_empty() {
            is_first.notify();
        }
        scheduler.queue.push_back(is_first.clone());
        Some(LogTurn { sequencer: self, is_first, granted: None })
    }

    /// Returns the cost at which a writer should end its next entry.
    pub(crate) fn entry_cost_target(&self, share: &LogShare) -> ApplyCost {
        let size = self.scheduler().window.size();
        // A short command is never split.
        if share.0.lock().is_bulk { size } else { size.max(QUANTUM) }
    }

    /// Records a proposed entry. The caller holds the sequencer's lock, which orders the calls.
    pub(super) fn note_queued(&self, entry: &PlannedEntry) {
        let cost = entry.apply_cost();
        self.scheduler().window.add_entry(entry.epoch, entry.timestamp, cost);
    }

    /// Locks the scheduler and brings it up to date with the log.
    fn scheduler(&self) -> MutexGuard<'_, LogScheduler> {
        let mut scheduler = self.scheduler.lock();
        scheduler.window.observe(observe(&self.documents, &self.replica));
        scheduler
    }
}
