//! Deferred commit waits for commands that write several log entries.
//!
//! The entries are queued back to back and share syncs; the command waits for all of them, up to
//! its deadline, before replying. Later statements see earlier writes because row lookups include
//! pending writes. A scan of the applied state must first drain the backlog, with no deadline.

use crate::sequencer::superseded;
use crate::{ChangeVerdict, CommitDeadline, Sequenced, Sequencer};
use parking_lot::Mutex;
use quire_errors::Result;
use quire_log::Timestamp;
use std::collections::VecDeque;
use std::pin::pin;

/// Maximum number of uncommitted log entries per command.
const ENTRIES_MAX: usize = 64;

/// The commits that a command must still wait for.
#[derive(Default)]
pub struct CommitBacklog {
    waiting: Mutex<VecDeque<Sequenced>>,
    /// Timestamp of the newest uncommitted write that the command's reply depends on.
    seen: Mutex<Timestamp>,
}

impl CommitBacklog {
    /// Defers the wait for a batch to commit. If the backlog is too long, waits for its oldest
    /// batches.
    pub(super) async fn add(
        &self,
        sequencer: &Sequencer,
        deadline: &CommitDeadline,
        sequenced: Sequenced,
    ) -> Result<Vec<ChangeVerdict>> {
        // Allow only one expensive log entry at a time, because other clients' writes queue behind
        // it.
        let entries_max = if sequenced.is_expensive { 1 } else { ENTRIES_MAX };
        let verdicts = self.keep(sequenced);
        // If the command's deadline passes, this loop stops waiting for commits. The Raft log's own
        // backpressure then limits the backlog.
        while self.waiting.lock().len() > entries_max
            && self.wait_for_oldest(sequencer, deadline).await?
        {}
        Ok(verdicts)
    }

    /// Adds a batch to the backlog without enforcing the backlog's size limit.
    pub(super) fn keep(&self, mut sequenced: Sequenced) -> Vec<ChangeVerdict> {
        let verdicts = std::mem::take(&mut sequenced.verdicts);
        self.waiting.lock().push_back(sequenced);
        verdicts
    }

    /// Records that the command's reply depends on the write at this timestamp, which may not be
    /// committed yet.
    pub(super) fn depend_on(&self, revision: Timestamp) {
        let mut seen = self.seen.lock();
        *seen = revision.max(*seen);
    }

    /// Waits, with no deadline, until all deferred batches are committed and readable.
    pub(super) async fn drain(&self, sequencer: &Sequencer) -> Result<()> {
        self.drain_within(sequencer, &CommitDeadline::unlimited()).await
    }

    /// Waits, up to the deadline, for all of the command's submitted batches to commit. Batches
    /// that have not committed by then can be waited for again later.
    pub async fn drain_within(
        &self,
        sequencer: &Sequencer,
        deadline: &CommitDeadline,
    ) -> Result<()> {
        while self.wait_for_oldest(sequencer, deadline).await? {}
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
