//! Installs a Raft snapshot.
//!
//! Writes become durable in this order: first the installation marker together with the deletion of
//! the old state, then the data, and last the applied log position, which completes the
//! installation. Chunks must arrive in sequence. A chunk that is out of order, repeated or from
//! another snapshot is rejected.

use super::chunk::{Content, SnapshotChunk, Totals, pairs};
use super::is_snapshot_key;
use crate::Documents;
use crate::engine_keys::space;
use crate::machine::{fatal, retryable_error};
use crate::open::{OpenError, StoreMetadata, empty_store, put_applied};
use crate::snapshot_mark::put_mark;
use quire_engine::{Batch, Direction, Durability, Engine, EngineError, KeyRange};
use quire_keys::{Key, KeySpace};
use quire_log::{AppliedPosition, Completeness, Fatal};
use std::ops::ControlFlow;

/// The progress of a snapshot installation.
#[derive(Default)]
pub(crate) struct SnapshotInstallState {
    /// The snapshot's log position, known from the first chunk.
    applied: Option<AppliedPosition>,
    next_number: u64,
    totals: Totals,
    /// The key space and key of the last key-value pair received, used to check that keys arrive in
    /// order.
    last: Option<(u8, Vec<u8>)>,
    complete: bool,
}

/// An accepted chunk: the batch to write, and the progress after writing it.
struct AcceptedChunk {
    batch: Batch,
    after: SnapshotInstallState,
}

impl SnapshotInstallState {
    /// Validates that the chunk is the next one of this snapshot.
    fn accept(&self, chunk: &[u8]) -> Result<AcceptedChunk, Fatal> {
        let reject = |why: String| retryable_error(format!("invalid snapshot chunk: {why}"));
        let chunk = SnapshotChunk::decode(chunk).map_err(|why| reject(why.to_string()))?;
        if self.complete {
            return Err(reject("the snapshot is already complete".to_owned()));
        }
        if chunk.number != self.next_number {
            let (expected, found) = (self.next_number, chunk.number);
            return Err(reject(format!("expected chunk {expected}, got {found}")));
        }
        if self.applied.is_some_and(|applied| applied != chunk.applied) {
            return Err(reject("the chunk belongs to a different snapshot".to_owned()));
        }
        let mut after = SnapshotInstallState {
            applied: Some(chunk.applied),
            next_number: self.next_number.saturating_add(1),
            totals: self.totals,
            last: self.last.clone(),
            complete: false,
        };
        let mut batch = Batch::new();
        match chunk.content {
            Content::Pairs(body) => after.take(body, &mut batch).map_err(reject)?,
            Content::End(totals) if totals == self.totals => after.complete = true,
            Content::End(totals) => {
                return Err(reject(format!(
                    "snapshot totals mismatch: the sender reported {totals:?}, but this member \
                     received {:?}",
                    self.totals
                )));
            }
        }
        Ok(AcceptedChunk { batch, after })
    }

    fn take(&mut self, body: &[u8], batch: &mut Batch) -> Result<(), String> {
        let mut taken = 0_u64;
        for pair in pairs(body) {
            let (key_space, key, value) = pair.map_err(|why| why.to_string())?;
            let number = key_space.number();
            let describe_key = || format!("{} {key:02x?}", key_space.name());
            if self.last.as_ref().is_some_and(|(space, last)| (*space, &**last) >= (number, key)) {
                return Err(format!(
                    "snapshot key {} is out of order; keys must be strictly ascending",
                    describe_key()
                ));
            }
            if Key::decode(key_space, key).is_none() || !is_snapshot_key(key_space, key) {
                return Err(format!("key {} is not allowed in a snapshot", describe_key()));
            }
            batch.put(space(key_space), key, value);
            let (last_space, last_key) = self.last.get_or_insert_default();
            *last_space = number;
            last_key.clear();
            last_key.extend_from_slice(key);
            taken = taken.saturating_add(1);
        }
        self.totals = self.totals.with(taken, body);
        Ok(())
    }
}

impl Documents {
    pub(crate) fn start_install(&self) -> Result<(), Fatal> {
        let mut installation = self.installation().lock();
        *installation = None;
        let mut empty = empty_store();
        put_mark(&mut empty, Completeness::Partial);
        self.replace_store(|| self.engine().reset(&empty))?;
        let mut batch = drop_everything(self.engine()).map_err(fatal)?;
        put_mark(&mut batch, Completeness::Partial);
        let begun =
            self.replace_state(StoreMetadata::while_installing(), &batch, Durability::Unsynced);
        begun.inspect_err(|_| self.reload_after_failure())?;
        // The marker that flags the store as incomplete must be durable before any snapshot data is
        // written.
        self.engine().flush().map_err(fatal)?;
        *installation = Some(SnapshotInstallState::default());
        Ok(())
    }

    pub(crate) fn receive_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        let mut installation = self.installation().lock();
        let step = installation.as_ref().ok_or_else(no_installation)?.accept(chunk)?;
        // A failed write may have taken effect. Retrying is safe, since it writes the same keys and
        // values.
        self.engine().write(&step.batch, Durability::Unsynced).map_err(fatal)?;
        *installation = Some(step.after);
        Ok(())
    }

    pub(crate) fn end_install(&self) -> Result<AppliedPosition, Fatal> {
        let mut installation = self.installation().lock();
        let progress = installation.as_ref().ok_or_else(no_installation)?;
        let Some(applied) = progress.applied.filter(|_| progress.complete) else {
            return Err(retryable_error("the snapshot is incomplete".to_owned()));
        };
        self.publish_snapshot(applied)?;
        *installation = None;
        Ok(applied)
    }

    pub(super) fn publish_snapshot(&self, applied: AppliedPosition) -> Result<(), Fatal> {
        self.engine().flush().map_err(fatal)?;
        // Load the received snapshot's metadata before marking it as installed, so that an
        // unreadable snapshot is never used.
        let loaded = StoreMetadata::load_as(self.engine(), Completeness::Installed);
        let mut stored = loaded.map_err(|error| match error {
            OpenError::Engine(error) => fatal(error),
            other => retryable_error(format!("the received snapshot is unreadable: {other}")),
        })?;
        stored.store_state.applied = applied;
        let mut batch = Batch::new();
        // A store with no applied entries has no log position key. Installing its snapshot must not
        // add one.
        if applied != AppliedPosition::default() {
            put_applied(&mut batch, applied);
        }
        put_mark(&mut batch, Completeness::Installed);
        self.replace_state(stored, &batch, Durability::Synced)
    }

    pub(crate) fn activate_snapshot(&self) -> Result<(), Fatal> {
        match self.store_state().completeness {
            Completeness::Complete => Ok(()),
            Completeness::Partial => Err(retryable_error(
                "cannot activate a snapshot that is still being installed".to_owned(),
            )),
            Completeness::Installed => {
                let mut batch = Batch::new();
                put_mark(&mut batch, Completeness::Complete);
                self.engine().write(&batch, Durability::Synced).map_err(fatal)?;
                self.set_completeness(Completeness::Complete);
                Ok(())
            }
        }
    }
}

fn no_installation() -> Fatal {
    retryable_error("no snapshot installation is in progress".to_owned())
}

/// Returns a batch that deletes every key except the format version.
fn drop_everything(engine: &dyn Engine) -> Result<Batch, EngineError> {
    let mut batch = Batch::new();
    for key_space in KeySpace::ALL {
        let first = match key_space {
            KeySpace::Meta => successor(&Key::FormatVersion.encode()),
            KeySpace::Rows | KeySpace::Index | KeySpace::Sessions => Vec::new(),
        };
        let mut end = None;
        let all = KeyRange::ALL;
        engine.scan(space(key_space), all, Direction::Backward, &mut |key, _| {
            end = Some(successor(key));
            ControlFlow::Break(())
        })?;
        if let Some(end) = end {
            batch.delete_range(space(key_space), &first, &end);
        }
    }
    Ok(batch)
}

fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
