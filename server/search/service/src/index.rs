//! This member's copy of one version of a search index.
//!
//! Queries read an immutable list of segments. The writer publishes a new list after each complete
//! pass over the journal, so a query never sees part of a transaction. Lock order: writer, then status.

mod files;
mod merges;
mod writer;

use crate::definition::SearchDefinition;
use crate::query::IndexSnapshot;
use files::SegmentDirectory;
use parking_lot::{Condvar, Mutex};
use quire_documents::{CollectionId, Documents, RowJournal};
use quire_errors::{Code, CommandError, Result};
use quire_inverted_index::LiveSegment;
use quire_query::interruption::{checkpoint, note_blocked};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use writer::{Effort, Writer};

/// A query indexes up to this many changed rows itself, rather than wait for another thread.
const INLINE_ROWS_MAX: usize = 64;
const WAIT_SLICE: Duration = Duration::from_millis(1);
const RETRY_DELAY: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(crate) struct IndexStatus {
    pub(crate) segments: Arc<[LiveSegment]>,
    /// The journal's sequence number that `segments` reflect; `None` until the index is built.
    pub(crate) sequence: Option<u64>,
    pub(crate) failure: Option<(Instant, String)>,
    pub(crate) damaged_files: usize,
}

pub(crate) struct LocalIndex {
    /// Names the index in messages.
    label: String,
    collection: CollectionId,
    pub(crate) definition: Arc<SearchDefinition>,
    documents: Arc<Documents>,
    journal: Arc<RowJournal>,
    files: SegmentDirectory,
    segment_bytes_max: usize,
    writer: Mutex<Writer>,
    status: Mutex<IndexStatus>,
    published: Condvar,
    is_closed: AtomicBool,
}

impl LocalIndex {
    pub(crate) fn new(
        label: String,
        (documents, collection): (&Arc<Documents>, CollectionId),
        definition: SearchDefinition,
        directory: Option<PathBuf>,
        segment_bytes_max: usize,
    ) -> LocalIndex {
        LocalIndex {
            label,
            collection,
            definition: Arc::new(definition),
            documents: documents.clone(),
            journal: documents.open_journal(collection),
            files: SegmentDirectory::new(directory),
            segment_bytes_max,
            writer: Mutex::default(),
            status: Mutex::default(),
            published: Condvar::new(),
            is_closed: AtomicBool::new(false),
        }
    }

    pub(crate) fn status(&self) -> IndexStatus {
        self.status.lock().clone()
    }

    pub(crate) fn is_built(&self) -> bool {
        self.status.lock().sequence.is_some()
    }

    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Returns a state that includes every write applied so far, or `None` if the index was closed.
    pub(crate) fn snapshot(&self, wake_indexer: impl Fn()) -> Result<Option<IndexSnapshot>> {
        let (needed, backlog) = self.journal.backlog();
        if backlog.is_some_and(|rows| (1..=INLINE_ROWS_MAX).contains(&rows))
            && let Some(mut writer) = self.writer.try_lock().filter(|it| it.is_idle())
        {
            self.guard(&mut writer, |writer| writer.step(self, Effort::Inline));
        }
        while !self.is_closed() {
            let mut status = self.status.lock();
            if status.sequence >= Some(needed) {
                return Ok(Some(IndexSnapshot {
                    definition: self.definition.clone(),
                    segments: status.segments.clone(),
                }));
            }
            if let Some((_, why)) = &status.failure {
                return Err(CommandError::new(
                    Code::UnknownError,
                    format!("search index {} failed: {why}", self.label),
                ));
            }
            wake_indexer();
            if self.published.wait_for(&mut status, WAIT_SLICE).timed_out() {
                drop(status);
                checkpoint()?;
                note_blocked();
            }
        }
        Ok(None)
    }

    /// Does a bounded amount of indexing. Returns whether a pass is unfinished.
    pub(crate) fn advance(&self) -> bool {
        let status = self.status();
        if self.is_closed()
            || status.failure.is_some_and(|(since, _)| since.elapsed() < RETRY_DELAY)
            || status.sequence == Some(self.journal.backlog().0)
        {
            return false;
        }
        let mut writer = self.writer.lock();
        self.status.lock().failure = None;
        self.guard(&mut writer, |writer| writer.step(self, Effort::Background));
        writer.is_in_pass()
    }

    /// After a failure, the writer starts again from the files and the rows.
    fn guard(&self, writer: &mut Writer, work: impl FnOnce(&mut Writer) -> Result<()>) {
        let Err(error) = without_panic(|| work(writer)) else { return };
        if !self.is_closed() {
            tracing::warn!(target: "INDEX", id = 7_500_001, index = self.label, error = %error, "Failed to update a search index; will retry");
        }
        *writer = Writer::default();
        self.journal.invalidate();
        self.status.lock().failure = Some((Instant::now(), error.message().to_owned()));
    }

    fn publish(&self, segments: &[LiveSegment], sequence: Option<u64>) {
        let mut status = self.status.lock();
        (status.segments, status.sequence, status.failure) =
            (segments.into(), sequence.or(status.sequence), None);
        self.published.notify_all();
    }
}

/// tantivy can panic on a file that is damaged after it was verified.
fn without_panic<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(CommandError::internal("indexing panicked")))
}

pub(crate) fn storage_error(error: impl std::fmt::Display) -> CommandError {
    CommandError::new(Code::OperationFailed, error.to_string())
}
