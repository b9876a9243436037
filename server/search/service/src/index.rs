//! This member's copy of one version of a search index, and its life cycle.
//!
//! A [`LocalIndex`] is small, and holds nothing that is derived from the definition or the data. All
//! of that is in an [`OpenIndex`], which a background job creates under a memory grant.
//!
//! Every failure takes one path: the grant is revoked, which interrupts the jobs, and the open index
//! is dropped. After a backoff, a new attempt starts from the files and the rows. The failure is
//! reported until an attempt has built the index.

mod files;
mod merges;
mod open_index;
mod synonyms;
mod writer;

pub use files::SearchDirectory;
pub(crate) use open_index::OpenIndex;

use crate::catalog::{IndexKey, StoredIndex};
use crate::definition::SearchDefinition;
use crate::memory::{IndexingLimits, MemoryGrant, MemoryLedger};
use crate::query::IndexSnapshot;
use files::NO_ROOM;
use parking_lot::Mutex;
use quire_documents::{Collection, Documents};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::Signal;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);

pub(crate) struct LocalIndex {
    pub key: IndexKey,
    pub database: Arc<str>,
    /// Names the index in messages.
    pub label: String,
    /// Notified after each job, and when the index fails or is closed.
    pub changed: Signal,
    /// Whether an indexing step is queued or running.
    pub has_step_job: AtomicBool,
    /// Whether a merge is queued or running.
    pub has_merge_job: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    attempt: Option<Attempt>,
    failure: Option<Failure>,
    is_closed: bool,
}

struct Attempt {
    /// `None` while the definition is being parsed.
    open: Option<Arc<OpenIndex>>,
    grant: Arc<MemoryGrant>,
}

impl Attempt {
    /// Returns why the grant was revoked, if it was.
    fn failure(&self) -> Option<CommandError> {
        let error = self.grant.check().err()?;
        if !self.open.as_ref().is_some_and(|open| open.files.lacks_space()) {
            return Some(error);
        }

        let message =
            format!("{}. Its new segments were in memory, because {NO_ROOM}", error.message());
        Some(CommandError::new(error.code(), message))
    }
}

struct Failure {
    error: CommandError,
    at: Instant,
    retry_delay: Duration,
}

impl State {
    fn may_work(&self) -> bool {
        let is_due = |failure: &Failure| failure.at.elapsed() >= failure.retry_delay;
        !self.is_closed && self.failure.as_ref().is_none_or(is_due)
    }
}

impl LocalIndex {
    pub fn new(collection: &Collection, stored: &StoredIndex<'_>) -> LocalIndex {
        LocalIndex {
            key: IndexKey::of(collection, stored),
            database: collection.namespace.database().into(),
            label: format!("'{}' of {}", stored.name, collection.namespace),
            changed: Signal::default(),
            has_step_job: AtomicBool::new(false),
            has_merge_job: AtomicBool::new(false),
            state: Mutex::default(),
        }
    }

    pub fn opened(&self) -> Option<Arc<OpenIndex>> {
        self.state.lock().attempt.as_ref()?.open.clone()
    }

    pub fn is_built(&self) -> bool {
        self.opened().is_some_and(|open| open.published().is_some())
    }

    pub fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    pub fn failure(&self) -> Option<CommandError> {
        self.state.lock().failure.as_ref().map(|failure| failure.error.clone())
    }

    pub fn needs_step(&self) -> bool {
        let may_work = self.state.lock().may_work();
        may_work && self.opened().is_none_or(|open| open.needs_step())
    }

    /// Returns a state that includes every write applied before `time`, or `None` if there is none
    /// yet. Fails if the index has failed.
    pub fn snapshot(&self, time: Instant) -> Result<Option<IndexSnapshot>> {
        if let Some(error) = self.failure() {
            let message = format!("search index {} failed: {}", self.label, error.message());
            return Err(CommandError::new(Code::UnknownError, message));
        }
        Ok(self.opened().and_then(|open| open.snapshot(time)))
    }

    /// Returns the grant of the current attempt, or starts an attempt. Returns `None` if the index is
    /// closed or waits for a retry.
    pub fn attempt(&self, ledger: &MemoryLedger) -> Option<Arc<MemoryGrant>> {
        let mut state = self.state.lock();
        if !state.may_work() {
            return None;
        }

        // A retry must not displace an index that works.
        let is_retry = state.failure.is_some();
        let attempt = state.attempt.get_or_insert_with(|| {
            let grant = ledger.grant(&self.database);
            grant.set_expendable(is_retry);
            Attempt { open: None, grant }
        });
        Some(attempt.grant.clone())
    }

    /// Does a bounded amount of indexing for the attempt that `grant` belongs to.
    pub fn step(
        &self,
        grant: &Arc<MemoryGrant>,
        documents: &Arc<Documents>,
        root: Option<&SearchDirectory>,
        limits: IndexingLimits,
    ) -> Result<()> {
        let open = match self.opened() {
            Some(open) => open,
            None => {
                let Some(definition) = self.parse_definition(documents)? else { return Ok(()) };
                let open =
                    Arc::new(OpenIndex::new(self.key, definition, documents, root, limits, grant));
                if let Some(attempt) = &mut self.state.lock().attempt {
                    attempt.open = Some(open.clone());
                }
                open
            }
        };
        open.step()?;

        // Check the grant under the lock, so that a concurrent failure is not erased.
        let mut state = self.state.lock();
        grant.check()?;
        if open.published().is_some() {
            state.failure = None;
            grant.set_expendable(false);
        }
        Ok(())
    }

    /// Returns `None` if this version is no longer in the catalog.
    fn parse_definition(&self, documents: &Documents) -> Result<Option<SearchDefinition>> {
        let catalog = documents.catalog();
        let Some(collection) = catalog.collection(self.key.collection) else { return Ok(None) };
        let indexes = StoredIndex::all(collection)?;
        let stored = indexes.iter().find(|stored| IndexKey::of(collection, stored) == self.key);
        stored.map(|stored| SearchDefinition::parse(stored.kind, stored.definition)).transpose()
    }

    /// If the current attempt's grant was revoked, records the failure and frees the memory.
    pub fn fail_if_revoked(&self) {
        let mut state = self.state.lock();
        let Some(error) = state.attempt.as_ref().and_then(Attempt::failure) else { return };
        let retry_delay = match &state.failure {
            Some(previous) => (previous.retry_delay * 2).min(RETRY_DELAY_MAX),
            None => RETRY_DELAY_MIN,
        };
        state.failure = Some(Failure { error: error.clone(), at: Instant::now(), retry_delay });
        let attempt = state.attempt.take();
        drop(state);

        tracing::warn!(
            target: "INDEX",
            id = 7_500_001,
            index = self.label,
            error = %error,
            retrySeconds = retry_delay.as_secs(),
            "A search index has failed; will retry"
        );
        drop(attempt);
        self.changed.notify();
    }

    /// Interrupts the jobs of the index, and frees its memory.
    pub fn close(&self) {
        let closed = State { is_closed: true, ..State::default() };
        let previous = std::mem::replace(&mut *self.state.lock(), closed);
        if let Some(attempt) = previous.attempt {
            attempt.grant.revoke(CommandError::new(Code::Interrupted, "the index was closed"));
        }
        self.changed.notify();
    }
}

pub(crate) fn storage_error(error: impl std::fmt::Display) -> CommandError {
    CommandError::new(Code::OperationFailed, error.to_string())
}
