//! Shares the log between writers by round robin (design record 0023).
//!
//! A command starts with one [`QUANTUM`] of credit, so a short one proposes its entries at once. A
//! command that needs more is a bulk writer. It waits in a queue, in which tenants take turns, until it
//! is first and the [`LogWindow`] has room. It then takes a [`LogTurn`], which pays for its next entry and
//! is worth at least a quantum, or the whole window if that is smaller. The rest pays for further entries.
//!
//! A turn is held only while its writer waits for the sequencer's lock, and validates and proposes an entry. It
//! is never held while waiting for a commit or a transaction. The queue therefore advances whenever the log does.

use super::Sequencer;
use super::log_window::{LogObservation, LogWindow};
use super::rejection::log_blocked;
use crate::CommitDeadline;
use crate::concurrency::{ApplyCost, PlannedEntry};
use crate::wait::{Either, in_shared_queue, race};
use parking_lot::{Mutex, MutexGuard};
use quire_consensus::Replica;
use quire_documents::Documents;
use quire_errors::Result;
use quire_log::StateMachine;
use quire_memory::{FairPermit, FairSemaphore, PendingPermit, PermitDuration, Tenant};
use quire_query::interruption::current_budget;
use std::pin::pin;
use std::time::{Duration, Instant};

/// About 150 small documents in one entry, or 40 entries with one each.
const QUANTUM: ApplyCost = ApplyCost(500_000);

/// How often a waiting writer with a `wtimeout` checks whether it may pass the queue.
const DEADLINE_POLL: Duration = Duration::from_millis(100);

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

impl ShareState {
    fn new(credit: ApplyCost, is_bulk: bool) -> ShareState {
        ShareState { credit, is_bulk, has_unused_turn: false }
    }
}

impl Default for LogShare {
    fn default() -> LogShare {
        LogShare(Mutex::new(ShareState::new(QUANTUM, false)))
    }
}

impl LogShare {
    /// Returns the share of a writer that is known to write much, and so starts without credit.
    pub fn bulk() -> LogShare {
        LogShare(Mutex::new(ShareState::new(ApplyCost::default(), true)))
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
    /// May be locked while the sequencer's lock is held, but not the other way round.
    window: Mutex<LogWindow>,
    /// The queue of bulk writers. The first one holds the only permit.
    queue: FairSemaphore,
}

impl LogScheduler {
    pub(super) fn new(documents: &Documents, replica: &Replica) -> LogScheduler {
        LogScheduler {
            window: Mutex::new(LogWindow::new(observe(documents, replica))),
            queue: FairSemaphore::new(1, PermitDuration::TimeSlice),
        }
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
    tenant: Tenant,
    position: QueuePosition,
    /// `None` while the writer is waiting.
    granted: Option<ApplyCost>,
    /// Whether the writer has passed the queue.
    is_overdue: bool,
}

enum QueuePosition {
    Behind(PendingPermit),
    First { _permit: FairPermit },
}

impl LogTurn<'_> {
    async fn wait(&mut self, deadline: &CommitDeadline) -> Result<()> {
        let applied = &self.sequencer.applied;
        loop {
            // Read the signal before the window, so that no later notification is missed.
            let generation = applied.generation();
            if self.may_take_turn() {
                return Ok(());
            }
            if self.may_pass_queue(deadline) {
                self.is_overdue = true;
                return Ok(());
            }

            let timer = deadline.sleep_if_limited(DEADLINE_POLL);
            if let QueuePosition::Behind(pending) = &mut self.position {
                if let Either::First(permit) = race(pending, timer).await {
                    self.position = QueuePosition::First { _permit: permit };
                }
            } else if let Some(cause) = self.sequencer.replica.apply_failure() {
                return Err(log_blocked(cause));
            } else {
                race(applied.changed_since(generation), timer).await;
            }
        }
    }

    fn may_take_turn(&self) -> bool {
        matches!(self.position, QueuePosition::First { .. })
            && self.sequencer.window().has_room_for_turn()
    }

    fn may_pass_queue(&self, deadline: &CommitDeadline) -> bool {
        let request_bytes_max = || current_budget().map_or(usize::MAX, |budget| budget.bytes_max());
        let window = self.sequencer.window();
        is_overdue(&window, deadline) && window.has_memory_for_overdue_turn(request_bytes_max())
    }
}

/// A write whose `wtimeout` has passed is still executed. Without a majority, it must not wait for the log
/// before it can report the timeout.
fn is_overdue(window: &LogWindow, deadline: &CommitDeadline) -> bool {
    window.is_stalled() && deadline.left().is_some_and(|left| left.is_zero())
}

impl Drop for LogTurn<'_> {
    /// Occupies the window before the fields are dropped, which lets the next writer go.
    fn drop(&mut self) {
        match self.granted {
            Some(cost) if self.is_overdue => self.sequencer.window().add_overdue_turn(cost),
            Some(cost) => self.sequencer.window().add_turn(self.tenant, cost),
            None => {}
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
        self.wait_for_write_throttle().await;

        let Some(mut turn) = self.enqueue_unless_paid(share, cost) else { return Ok(None) };
        // Boxed to keep the future small for short writes.
        Box::pin(in_shared_queue(turn.wait(deadline))).await?;

        let credit = cost.max(self.window().turn_size(turn.tenant, QUANTUM));
        turn.granted = Some(credit);
        *share.0.lock() = ShareState { credit, is_bulk: true, has_unused_turn: true };
        Ok(Some(turn))
    }

    /// Like [`Sequencer::wait_for_turn`], for one step of a long task.
    pub(super) async fn wait_for_bulk_turn(&self, cost: ApplyCost) -> Result<Option<LogTurn<'_>>> {
        self.wait_for_turn(&LogShare::bulk(), cost, &CommitDeadline::unlimited()).await
    }

    /// Waits for `work`, which depends on the log. Returns `None` once the writer must not wait any longer.
    pub(super) async fn wait_unless_overdue<T>(
        &self,
        work: impl Future<Output = T>,
        deadline: &CommitDeadline,
    ) -> Option<T> {
        let mut work = pin!(work);
        loop {
            let timer = deadline.sleep_if_limited(DEADLINE_POLL);
            if let Either::First(result) = race(&mut work, timer).await {
                return Some(result);
            }
            if is_overdue(&self.window(), deadline) {
                return None;
            }
        }
    }

    fn enqueue_unless_paid(&self, share: &LogShare, cost: ApplyCost) -> Option<LogTurn<'_>> {
        let ShareState { credit, is_bulk, has_unused_turn } = *share.0.lock();
        // The retry after a conflict may find that its documents have grown.
        let cost_max = if has_unused_turn { credit + credit } else { credit };

        let mut window = self.window();
        if cost <= cost_max && window.has_memory_for(cost) {
            if !is_bulk {
                window.note_short_write();
            }
            return None;
        }

        let tenant = Tenant::current();
        let position = QueuePosition::Behind(self.scheduler.queue.acquire(tenant));
        Some(LogTurn { sequencer: self, tenant, position, granted: None, is_overdue: false })
    }

    /// Returns the cost at which a writer should end its next entry.
    pub(crate) fn entry_cost_target(&self, share: &LogShare) -> ApplyCost {
        let size = self.window().entry_size(Tenant::current());
        // A short command is never split.
        if share.0.lock().is_bulk { size } else { size.max(QUANTUM) }
    }

    /// Records a proposed entry. The caller holds the sequencer's lock, which orders the calls.
    pub(super) fn note_queued(&self, entry: &PlannedEntry) {
        let cost = entry.apply_cost();
        self.window().add_entry(entry.epoch, entry.timestamp, cost);
    }

    /// Locks the window and brings it up to date with the log.
    fn window(&self) -> MutexGuard<'_, LogWindow> {
        let mut window = self.scheduler.window.lock();
        window.observe(observe(&self.documents, &self.replica));
        window
    }
}
