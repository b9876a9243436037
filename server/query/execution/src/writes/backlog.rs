//! Deferred commit waits for commands that write several log entries.
//!
//! The entries are queued back to back and share syncs; the command waits for all of them, up to
//! its deadline, before replying. Later statements see earlier writes: row lookups include all
//! pending writes, and scans include the command's own (see `own_writes`).

use super::own_writes::OwnWrites;
use crate::sequencer::superseded;
use crate::{ChangeVerdict, CommitDeadline, LogShare, Sequenced, Sequencer};
use parking_lot::Mutex;
use quire_documents::ReadView;
use quire_errors::Result;
use quire_log::{StateMachine, Timestamp};
use quire_memory::MemoryBudget;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;

/// Maximum number of commit results that a command keeps. The sequencer limits the entries' size.
const ENTRIES_MAX: usize = 256;

/// After this many batches, a command's batches may be delayed to share log syncs. A shorter command
/// could lose more time than it saves, if its last statement writes nothing.
const LONG_BATCHES_MIN: usize = 16;

/// The commits that a command must still wait for.
#[derive(Default)]
pub struct CommitBacklog {
    pub(super) share: LogShare,
    waiting: Mutex<VecDeque<Sequenced>>,
    own: Mutex<OwnWrites>,
    /// Timestamp of the newest uncommitted write, other than those in `own`, that the command has
    /// observed. Its reply and its later scans depend on that write.
    seen: Mutex<Timestamp>,
}

impl CommitBacklog {
    /// Defers the wait for a batch to commit. If the backlog is too long, waits for its oldest
    /// batches.
    pub(super) async fn add(
        &self,
        sequencer: &Sequencer,
        deadline: &CommitDeadline,
        mut sequenced: Sequenced,
    ) -> Result<Vec<ChangeVerdict>> {
        if let Some(entry) = sequenced.entry.take() {
            self.own.lock().push(entry);
        }
        let verdicts = self.keep(sequenced);
        self.own.lock().discard_through(sequencer.documents().applied().timestamp);

        while self.waiting.lock().len() > ENTRIES_MAX
            && self.wait_for_oldest(sequencer, deadline).await?
        {}
        Ok(verdicts)
    }

    pub(super) fn is_long(&self) -> bool {
        self.waiting.lock().len() >= LONG_BATCHES_MIN
    }

    /// Adds a batch to the backlog without enforcing the backlog's size limit. Unless the batch
    /// came from [`CommitBacklog::add`], later scans wait until it is applied.
    pub(super) fn keep(&self, mut sequenced: Sequenced) -> Vec<ChangeVerdict> {
        sequenced.observed.drain(..).for_each(|revision| self.depend_on(revision));
        if let Some(entry) = sequenced.entry.take() {
            self.depend_on(entry.position.revision);
        }
        let verdicts = std::mem::take(&mut sequenced.verdicts);
        self.waiting.lock().push_back(sequenced);
        verdicts
    }

    /// Records that the command has observed the write at this timestamp, which may not be
    /// committed yet.
    pub(super) fn depend_on(&self, revision: Timestamp) {
        if !self.own.lock().contains(revision) {
            let mut seen = self.seen.lock();
            *seen = revision.max(*seen);
        }
    }

    /// Returns a snapshot that includes the command's own writes and every write that it has
    /// observed. Any wait for those writes has no deadline.
    pub(super) async fn view(
        &self,
        sequencer: &Sequencer,
        budget: &Arc<MemoryBudget>,
    ) -> Result<ReadView> {
        let seen = *self.seen.lock();
        if seen > sequencer.documents().applied().timestamp && !sequencer.reached(seen).await {
            return Err(superseded());
        }
        let view = self.own.lock().view(sequencer, budget)?;
        if let Some(view) = view {
            return Ok(view);
        }
        self.drain_within(sequencer, &CommitDeadline::unlimited()).await?;
        Ok(sequencer.documents().view())
    }

    /// Waits, up to the deadline, for all of the command's submitted batches to commit. Batches
    /// that have not committed by then can be waited for again later.
    pub async fn drain_within(
        &self,
        sequencer: &Sequencer,
        deadline: &CommitDeadline,
    ) -> Result<()> {
        while self.wait_for_oldest(sequencer, deadline).await? {}
        self.own.lock().discard_through(sequencer.documents().applied().timestamp);
        if deadline.has_expired() {
            return Ok(());
        }
        let seen = *self.seen.lock();
        if seen == Timestamp::ZERO {
            return Ok(());
        }
        match deadline.wait(sequencer.reached(seen)).await {
            Some(false) => Err(superseded()),
            Some(true) | None => Ok(()),
        }
    }

    /// Waits for the oldest batch to commit. Returns false if there is none or the deadline passes.
    /// Fails if the batch depended on lost writes, since a retry is no longer possible.
    async fn wait_for_oldest(
        &self,
        sequencer: &Sequencer,
        deadline: &CommitDeadline,
    ) -> Result<bool> {
        let oldest = self.waiting.lock().pop_front();
        let Some(mut oldest) = oldest else { return Ok(false) };
        let outcome = deadline.wait(pin!(oldest.wait_committed(sequencer))).await;
        match outcome {
            Some(is_committed) => is_committed?.then_some(true).ok_or_else(superseded),
            None => {
                self.waiting.lock().push_front(oldest);
                Ok(false)
            }
        }
    }
}
