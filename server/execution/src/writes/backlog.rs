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
    /// The newest pending revision that the command read without modifying.
    seen: Mutex<Timestamp>,
}

impl CommitBacklog {
    /// Defers the wait for a batch. Waits for the oldest batches if the backlog is full.
    pub(super) async fn add(
        &self,
        sequencer: &Sequencer,
        deadline: &CommitDeadline,
        sequenced: Sequenced,
    ) -> Result<Vec<ChangeVerdict>> {
        // Other clients' writes queue after these entries, so allow only one expensive entry at a
        // time.
        let entries_max = if sequenced.is_expensive { 1 } else { ENTRIES_MAX };
        let verdicts = self.keep(sequenced);
        // Past the deadline, stop waiting and rely on the log's own backpressure.
        while self.waiting.lock().len() > entries_max
            && self.wait_for_oldest(sequencer, deadline).await?
        {}
        Ok(verdicts)
    }

    /// Adds a batch to the backlog without enforcing the size limit.
    pub(super) fn keep(&self, mut sequenced: Sequenced) -> Vec<ChangeVerdict> {
        let verdicts = std::mem::take(&mut sequenced.verdicts);
        self.waiting.lock().push_back(sequenced);
        verdicts
    }

    /// Records that the reply depends on a possibly pending revision.
    pub(super) fn depend_on(&self, revision: Timestamp) {
        let mut seen = self.seen.lock();
        *seen = revision.max(*seen);
    }

    /// Waits, with no deadline, until all deferred batches are committed and readable.
    pub(super) async fn drain(&self, sequencer: &Sequencer) -> Result<()> {
        self.drain_within(sequencer, &CommitDeadline::unlimited()).await
    }

    /// Waits for all deferred batches until the deadline. Batches that have not committed by then
    /// remain in the backlog.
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

    /// Waits for the oldest batch. Returns false if there is none or the deadline passes. Fails if
    /// its verdicts depended on lost writes, since the statement can no longer be replanned.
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
