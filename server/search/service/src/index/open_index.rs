//! Everything that is derived from one index definition and the rows.
//!
//! Queries read an immutable [`Published`] state. The writer replaces it after each complete pass
//! over the journal, so a query never sees part of a transaction.
//!
//! A job can wait for a CPU at any checkpoint. It then holds no lock except the writer's, which only
//! the one indexing job of the index takes.

use super::files::{SearchDirectory, SegmentDirectory};
use super::merges::MergeState;
use super::synonyms::CompiledSynonyms;
use super::writer::Writer;
use crate::catalog::IndexKey;
use crate::definition::SearchDefinition;
use crate::memory::{IndexingLimits, MemoryGrant};
use crate::query::IndexSnapshot;
use parking_lot::Mutex;
use quire_documents::{CollectionId, Documents, RowJournal};
use quire_errors::Result;
use quire_inverted_index::LiveSegment;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

pub(crate) struct OpenIndex {
    pub definition: Arc<SearchDefinition>,
    pub journal: Arc<RowJournal>,
    pub damaged_files: AtomicUsize,
    /// How often a document has reached a limit, so that only part of it was indexed.
    pub truncated_documents: AtomicUsize,
    pub(super) collection: CollectionId,
    pub(super) documents: Arc<Documents>,
    pub(super) files: SegmentDirectory,
    pub(super) limits: IndexingLimits,
    /// Counts the full passes, each of which invalidates running merges by reviving documents.
    pub(super) generation: AtomicU64,
    pub(super) merges: Mutex<MergeState>,
    writer: Mutex<Writer>,
    is_in_pass: AtomicBool,
    published: Mutex<Option<Arc<Published>>>,
    /// Declared last, so that it is dropped after the memory that it covers.
    pub grant: Arc<MemoryGrant>,
}

/// The result of a complete pass.
pub(crate) struct Published {
    pub segments: Arc<[LiveSegment]>,
    pub(super) synonyms: Arc<CompiledSynonyms>,
    /// The journal's sequence number that `segments` reflect.
    pub(super) sequence: u64,
    pub(super) generation: u64,
    /// The start of the pass. All writes applied before it are included.
    pub(super) as_of: Instant,
}

impl OpenIndex {
    pub(super) fn new(
        key: IndexKey,
        definition: SearchDefinition,
        documents: &Arc<Documents>,
        root: Option<&SearchDirectory>,
        limits: IndexingLimits,
        grant: &Arc<MemoryGrant>,
    ) -> OpenIndex {
        let directory = root.map(|root| root.subdirectory(&key.directory()));
        OpenIndex {
            definition: Arc::new(definition),
            journal: documents.open_journal(key.collection),
            damaged_files: AtomicUsize::new(0),
            truncated_documents: AtomicUsize::new(0),
            collection: key.collection,
            documents: documents.clone(),
            files: SegmentDirectory::new(directory, limits),
            limits,
            generation: AtomicU64::new(0),
            merges: Mutex::new(MergeState::new(limits.segment)),
            writer: Mutex::default(),
            is_in_pass: AtomicBool::new(false),
            published: Mutex::default(),
            grant: grant.clone(),
        }
    }

    /// Returns `None` until the index is built.
    pub fn published(&self) -> Option<Arc<Published>> {
        self.published.lock().clone()
    }

    pub(super) fn publish(&self, published: Published) {
        // The previous state is freed outside the lock.
        let _previous = self.published.lock().replace(Arc::new(published));
    }

    /// Returns whether the last step left its pass unfinished.
    pub fn is_in_pass(&self) -> bool {
        self.is_in_pass.load(Ordering::Relaxed)
    }

    fn is_current(&self, published: &Published) -> bool {
        published.sequence == self.journal.sequence() && published.synonyms.is_current(self)
    }

    pub(super) fn needs_step(&self) -> bool {
        self.is_in_pass()
            || self.has_finished_merge()
            || self.published().is_none_or(|published| !self.is_current(&published))
    }

    pub(super) fn snapshot(&self, time: Instant) -> Option<IndexSnapshot> {
        let published = self.published()?;
        (published.as_of > time || self.is_current(&published)).then(|| IndexSnapshot {
            definition: self.definition.clone(),
            segments: published.segments.clone(),
            synonyms: published.synonyms.tables.clone(),
        })
    }

    pub(super) fn step(&self) -> Result<()> {
        let mut writer = self.writer.lock();
        writer.step(self)?;
        self.is_in_pass.store(writer.is_in_pass(), Ordering::Relaxed);
        Ok(())
    }
}
