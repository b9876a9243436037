//! Owns this member's search indexes, and answers queries from them.
//!
//! The service has no threads. The process calls [`SearchService::maintain`] periodically, and runs
//! the jobs that the service queues. A query never indexes, and never blocks.

mod jobs;
mod open_results;
mod status;

pub use jobs::{SearchJob, SearchLane};
pub use open_results::OpenResults;
pub use status::SearchStats;

use crate::catalog::StoredIndex;
use crate::fair_queue::FairQueue;
use crate::index::{LocalIndex, SearchDirectory, storage_error};
use crate::memory::{IndexingLimits, MemoryLedger, discard_largest};
use crate::query::{Demand, Rows, SearchQuery};
use crate::registry::IndexRegistry;
use open_results::ResultsRegistry;
use quire_bson::DocBuf;
use quire_documents::{Collection, CollectionId, Documents, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_query::interruption::checkpoint;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

pub struct SearchService {
    documents: Arc<Documents>,
    directory: Option<SearchDirectory>,
    registry: IndexRegistry,
    ledger: MemoryLedger,
    results: ResultsRegistry,
    queues: [FairQueue<Arc<LocalIndex>>; SearchLane::ALL.len()],
    is_enabled: Box<dyn Fn() -> bool + Send + Sync>,
    is_stopped: AtomicBool,
}

pub enum SearchOutcome {
    Results(Arc<OpenResults>),
    /// The index is not up to date. The caller should search again when the future completes.
    Blocked(BoxedFuture<'static, ()>),
}

impl SearchService {
    /// Without a directory, indexes stay in memory. `memory_limit` is that of the whole process.
    pub fn new(
        documents: Arc<Documents>,
        directory: Option<SearchDirectory>,
        memory_limit: usize,
        is_enabled: impl Fn() -> bool + Send + Sync + 'static,
    ) -> SearchService {
        SearchService {
            documents,
            directory,
            registry: IndexRegistry::default(),
            ledger: MemoryLedger::new(IndexingLimits::of_process(memory_limit)),
            queues: Default::default(),
            is_enabled: Box::new(is_enabled),
            results: ResultsRegistry::default(),
            is_stopped: AtomicBool::new(false),
        }
    }

    /// Fails if search is disabled or has been stopped.
    pub fn check_enabled(&self) -> Result<()> {
        if !(self.is_enabled)() {
            // The message must contain "Atlas", which driver tests look for.
            let message = "Atlas Search is not enabled: the parameter quireSearchEnabled is false";
            return Err(CommandError::new(Code::from_number(31082), message));
        }
        if self.is_stopped.load(Ordering::SeqCst) {
            return Err(CommandError::new(Code::InterruptedAtShutdown, "interrupted at shutdown"));
        }
        Ok(())
    }

    /// Interrupts all jobs and waiting queries, and releases the indexes.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        self.registry.clear();
    }

    /// Follows the catalog, enforces the memory limits, and queues the work that no query has
    /// requested. While search is disabled, it only closes indexes. May block on the file system.
    pub fn maintain(&self) {
        self.results.prune();
        if self.check_enabled().is_err() {
            self.registry.clear();
            return;
        }
        let root = self.directory.as_ref().map(|directory| directory.path.as_path());
        self.registry.synchronise(&self.documents, root);
        self.enforce_limits();

        let indexes = self.registry.all();
        self.trim_journals_and_caches(&indexes);
        for index in &indexes {
            self.schedule_step(index);
            self.schedule_merge(index);
        }
    }

    /// Returns the memory of closed indexes that each database's running searches keep beyond its limit.
    pub fn retained_bytes_by_database(&self) -> BTreeMap<Arc<str>, usize> {
        self.ledger.irrevocable_excess()
    }

    fn enforce_limits(&self) {
        if self.ledger.enforce(|database| self.results.revoke_obsolete(database)) {
            self.registry.all().iter().for_each(|index| index.fail_if_revoked());
        }
    }

    /// Limits the memory that writers and queries add to indexes. Discarding it only costs time.
    fn trim_journals_and_caches(&self, indexes: &[Arc<LocalIndex>]) {
        let limit = self.ledger.limits.discardable;
        let opened = || indexes.iter().filter_map(|index| index.opened());
        discard_largest(
            opened(),
            limit,
            |open| open.journal.bytes(),
            |open| open.journal.invalidate(),
        );

        let published: Vec<_> = opened().filter_map(|open| open.published()).collect();
        let parts = published.iter().flat_map(|published| published.segments.iter());
        discard_largest(
            parts,
            limit,
            |part| part.segment.cached_bytes(),
            |part| part.segment.clear_cache(),
        );
    }

    /// Runs a query on a state that includes every write applied before `time`.
    pub fn search(
        &self,
        collection: CollectionId,
        query: &SearchQuery,
        demand: Demand,
        time: Instant,
    ) -> Result<SearchOutcome> {
        // Look up the index first: a later stop then closes it, which ends the wait.
        let index = self.find_serving(collection, query.index_name())?;
        self.check_enabled()?;

        let mut snapshot = None;
        if let Some(index) = index.clone() {
            let seen = index.changed.generation();
            snapshot = index.snapshot(time)?;
            if snapshot.is_none() {
                self.schedule_step(&index);
                return Ok(SearchOutcome::Blocked(Box::pin(async move {
                    if !index.is_closed() {
                        index.changed.changed_since(seen).await;
                    }
                })));
            }
        }

        let rows = CollectionRows { view: &self.documents.view(), collection };
        let outcome = query.run(snapshot, &rows, demand);
        checkpoint()?;
        Ok(SearchOutcome::Results(self.results.register(index.as_deref(), outcome?)))
    }

    /// Returns the newest built version of an index, or else its latest version.
    fn find_serving(
        &self,
        collection: CollectionId,
        name: &str,
    ) -> Result<Option<Arc<LocalIndex>>> {
        let catalog = self.documents.catalog();
        let Some(collection) = catalog.collection(collection) else { return Ok(None) };
        let indexes = StoredIndex::all(collection)?;
        let Some(stored) = indexes.iter().find(|stored| stored.name == name) else {
            return Ok(None);
        };

        let latest = self.registry.get(collection, stored);
        Ok(Some(self.registry.serving(latest.key).unwrap_or(latest)))
    }

    /// Waits until the latest versions of the collection's indexes are built, failed or dropped.
    pub async fn settle(&self, collection: &Collection) -> Result<()> {
        for stored in StoredIndex::all(collection)? {
            let index = self.registry.get(collection, &stored);
            loop {
                let seen = index.changed.generation();
                let is_over = index.is_closed() || self.check_enabled().is_err();
                if is_over || index.is_built() || index.failure().is_some() {
                    break;
                }
                self.schedule_step(&index);
                index.changed.changed_since(seen).await;
            }
        }
        Ok(())
    }
}

/// Gives a query access to the rows of its collection.
pub struct CollectionRows<'a> {
    pub view: &'a ReadView,
    pub collection: CollectionId,
}

impl Rows for CollectionRows<'_> {
    fn get(&self, row_key: &[u8]) -> Result<Option<DocBuf>> {
        if self.view.catalog().collection(self.collection).is_none() {
            return Err(CommandError::new(Code::QueryPlanKilled, "the collection was dropped"));
        }

        let mut found = None;
        self.view
            .get_row(self.collection, row_key, &mut |row| found = Some(row.doc.into()))
            .map_err(storage_error)?;
        Ok(found)
    }
}
