//! Read-your-writes for the statements of one command.
//!
//! A command does not wait for one statement to commit before it runs the next. A statement
//! therefore scans a snapshot overlaid with the command's unapplied log entries. The overlay is
//! built only if a statement scans. It is extended with each new entry, and rebuilt on a new
//! snapshot whenever the log advances, so it holds only the entries that are in flight.

use crate::concurrency::ENTRY_BYTES_TARGET;
use crate::sequencer::ProposedEntry;
use crate::{Sequencer, local_failure};
use quire_documents::{Catalog, ReadView, UncommittedState};
use quire_errors::Result;
use quire_log::{StateMachine, Timestamp};
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use quire_query::interruption::checkpoint;
use std::collections::VecDeque;
use std::sync::Arc;

/// Maximum number of changes in an overlay. Replaying more would take longer than a commit.
const CHANGES_MAX: usize = 1024;

/// The log entries that a command has proposed and that may not be applied yet, oldest first.
#[derive(Default)]
pub(super) struct OwnWrites {
    entries: VecDeque<ProposedEntry>,
    changes: usize,
    bytes: usize,
    overlay: Option<EntryOverlay>,
}

/// A snapshot overlaid with the command's later log entries.
struct EntryOverlay {
    state: UncommittedState,
    /// The snapshot's catalog.
    catalog: Arc<Catalog>,
    /// The overlay includes the command's entries up to this timestamp.
    through: Timestamp,
    memory: MemoryCharge,
}

impl OwnWrites {
    pub(super) fn push(&mut self, entry: ProposedEntry) {
        self.changes = self.changes.saturating_add(entry.effects.len());
        self.bytes = self.bytes.saturating_add(entry.bytes);
        self.entries.push_back(entry);
    }

    /// Returns true if one of the entries contains the write with this timestamp.
    pub(super) fn contains(&self, revision: Timestamp) -> bool {
        let entry = self.entries.partition_point(|entry| entry.position.revision < revision);
        self.entries.get(entry).is_some_and(|entry| entry.previous < revision)
    }

    /// Forgets the entries up to this timestamp.
    pub(super) fn discard_through(&mut self, applied: Timestamp) {
        while self.entries.front().is_some_and(|oldest| oldest.position.revision <= applied)
            && let Some(oldest) = self.entries.pop_front()
        {
            self.changes = self.changes.saturating_sub(oldest.effects.len());
            self.bytes = self.bytes.saturating_sub(oldest.bytes);
        }
        // A statement must also see what other clients have committed in the meantime.
        self.overlay.take_if(|overlay| overlay.state.read_at() < applied);
    }

    /// Returns the applied state overlaid with the entries. Any write of another client that an
    /// entry depends on must be applied.
    ///
    /// Returns `None` if the caller must wait until the entries are applied: they are too
    /// large, change the catalog, or may have been lost.
    pub(super) fn view(
        &mut self,
        sequencer: &Sequencer,
        budget: &Arc<MemoryBudget>,
    ) -> Result<Option<ReadView>> {
        let documents = sequencer.documents();
        self.discard_through(documents.applied().timestamp);
        let Some(oldest) = self.entries.front() else { return Ok(Some(documents.view())) };
        if self.changes > CHANGES_MAX || self.bytes > ENTRY_BYTES_TARGET {
            return Ok(None);
        }
        let mut overlay = match self.overlay.take() {
            Some(overlay) => overlay,
            None => EntryOverlay::over(&documents.view(), budget)?,
        };
        // Check the epoch after taking the snapshot, which could contain another leader's writes.
        if sequencer.replica().epoch() != oldest.position.epoch {
            return Ok(None);
        }
        let first = self.entries.partition_point(|it| it.position.revision <= overlay.through);
        for entry in self.entries.range(first..) {
            checkpoint()?;
            overlay.state.apply(&entry.effects).map_err(local_failure)?;
            overlay.through = entry.position.revision;
        }
        // The sequencer rejects writes that were planned against an unapplied catalog, as after a
        // write that makes an index multikey.
        if !Arc::ptr_eq(overlay.state.catalog(), &overlay.catalog)
            || !overlay.memory.try_hold(overlay.state.bytes())
        {
            return Ok(None);
        }
        Ok(Some(self.overlay.insert(overlay).state.view()))
    }
}

impl EntryOverlay {
    fn over(snapshot: &ReadView, budget: &Arc<MemoryBudget>) -> Result<EntryOverlay> {
        let state = UncommittedState::over(snapshot).map_err(local_failure)?;
        let state = state.yielding(|| _ = checkpoint());
        let (catalog, through) = (snapshot.catalog().clone(), state.read_at());
        let memory = MemoryCharge::new(budget, MemoryUser::Transactions);
        Ok(EntryOverlay { state, catalog, through, memory })
    }
}
