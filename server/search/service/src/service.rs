//! Owns this member's search indexes, and the two threads that update and merge them.

use crate::catalog::StoredIndex;
use crate::definition::SearchDefinition;
use crate::index::{LocalIndex, storage_error};
use crate::query::{Demand, IndexSnapshot, Rows, SearchQuery, SearchResults};
use parking_lot::Mutex;
use quire_bson::{DateTime, DocBuf, ObjectId, doc};
use quire_documents::{
    Collection, CollectionId, Direction, Documents, Range, ReadView, RowJournal,
};
use quire_errors::{Code, CommandError, Result};
use quire_query::interruption::checkpoint;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use twox_hash::XxHash3_64;

/// Part of each index's directory name. Increment it when segments, terms or analysers change, and
/// every member rebuilds its indexes.
const FORMAT: u32 = 1;

/// Writes that no query is waiting for are indexed in batches.
const IDLE_INTERVAL: Duration = Duration::from_millis(200);
const MERGE_RETRY_DELAY: Duration = Duration::from_secs(10);
const SYNONYM_BYTES_MAX: usize = 16 << 20;

/// The versions of an index are adjacent in key order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    collection: CollectionId,
    id: ObjectId,
    version: i64,
    /// After a resynchronisation, a version can have another definition.
    definition: u64,
}

impl Key {
    fn of(collection: &Collection, index: &StoredIndex<'_>) -> Key {
        let definition = XxHash3_64::oneshot(index.definition.as_bytes());
        Key { collection: collection.id, id: index.id, version: index.version, definition }
    }

    fn directory(&self) -> String {
        format!(
            "v{FORMAT}-{}-{}-{}-{:x}",
            self.collection.0, self.id, self.version, self.definition
        )
    }
}

type Indexes = BTreeMap<Key, Arc<LocalIndex>>;

/// The documents of a synonym collection, as of a sequence number of its journal.
type Synonyms = (Arc<RowJournal>, u64, Arc<Vec<DocBuf>>);

pub struct SearchService {
    shared: Arc<Shared>,
    /// The indexer and the merger, once there has been an index.
    threads: Mutex<Vec<JoinHandle<()>>>,
}

struct Shared {
    documents: Arc<Documents>,
    directory: Option<PathBuf>,
    segment_bytes_max: usize,
    indexes: Mutex<Indexes>,
    synonyms: Mutex<HashMap<CollectionId, Synonyms>>,
    is_stopped: AtomicBool,
}

impl SearchService {
    /// Without a directory, indexes stay in memory. A merge needs about three times the size of its
    /// result, so `memory_bytes` limits the size of segments.
    pub fn new(
        documents: Arc<Documents>,
        directory: Option<PathBuf>,
        memory_bytes: usize,
    ) -> SearchService {
        let segment_bytes_max = (memory_bytes / 8).clamp(16 << 20, 128 << 20);
        let (indexes, synonyms, is_stopped) = Default::default();
        let shared =
            Shared { documents, directory, segment_bytes_max, indexes, synonyms, is_stopped };
        SearchService { shared: Arc::new(shared), threads: Mutex::default() }
    }

    /// Starts the threads if there is work for them. Returns whether they are running.
    pub fn start_if_needed(&self) -> bool {
        let has_index = self
            .shared
            .documents
            .catalog()
            .collections()
            .any(|it| !it.search_indexes.as_raw().is_empty());
        (has_index || self.shared.directory.as_ref().is_some_and(|it| it.exists()))
            && self.wake().is_ok()
    }

    fn wake(&self) -> Result<()> {
        let mut threads = self.threads.lock();
        let work = [
            ("search-indexer", Shared::keep_indexing as fn(&Shared)),
            ("search-merger", Shared::keep_merging),
        ];
        for (name, run) in work.into_iter().skip(threads.len()) {
            let shared = self.shared.clone();
            let builder = thread::Builder::new().name(name.to_owned()).stack_size(8 << 20);
            threads.push(builder.spawn(move || run(&shared)).map_err(storage_error)?);
        }
        threads[0].thread().unpark();
        Ok(())
    }

    /// Ends the threads, and releases their snapshots of the data.
    pub fn stop(&self) {
        self.shared.is_stopped.store(true, Ordering::SeqCst);
        self.shared.all().iter().for_each(|index| index.close());
        let threads = std::mem::take(&mut *self.threads.lock());
        for thread in threads {
            thread.thread().unpark();
            let _ = thread.join();
        }
        self.shared.indexes.lock().clear();
    }

    /// Runs a query on a state that includes every write applied so far. Waits while the index is
    /// being built.
    pub fn search(
        &self,
        collection: CollectionId,
        query: SearchQuery,
        demand: Demand,
    ) -> Result<SearchResults> {
        let snapshot = self.snapshot(collection, query.index_name())?;
        let results =
            query.run(snapshot, &self.rows(&self.shared.documents.view(), collection), demand);
        checkpoint().and(results)
    }

    pub fn rows<'a>(&'a self, view: &'a ReadView, collection: CollectionId) -> CollectionRows<'a> {
        CollectionRows { shared: &self.shared, view, collection }
    }

    fn snapshot(&self, collection: CollectionId, name: &str) -> Result<Option<IndexSnapshot>> {
        while !self.shared.is_stopped.load(Ordering::SeqCst) {
            let catalog = self.shared.documents.catalog();
            let Some(collection) = catalog.collection(collection) else { return Ok(None) };
            let Some(stored) = StoredIndex::all(collection)?.into_iter().find(|it| it.name == name)
            else {
                return Ok(None);
            };
            let latest = self.shared.open(collection, &stored)?;
            let serving = serving(&self.shared.indexes.lock(), Key::of(collection, &stored));
            if let Some(snapshot) =
                serving.map_or(latest, |(_, it)| it).snapshot(|| _ = self.wake())?
            {
                return Ok(Some(snapshot));
            }
            checkpoint()?;
        }
        Err(CommandError::new(Code::InterruptedAtShutdown, "interrupted at shutdown"))
    }

    /// Returns whether the latest versions of all of the collection's indexes are built or have failed.
    pub fn is_settled(&self, collection: &Collection) -> Result<bool> {
        let indexes = StoredIndex::all(collection)?;
        let opened: Vec<_> =
            indexes.iter().map(|it| self.shared.open(collection, it)).collect::<Result<_>>()?;
        self.wake()?;
        Ok(opened.iter().all(|it| it.is_built() || it.status().failure.is_some()))
    }

    /// Returns an index's entry in `$listSearchIndexes`, with its state on this member.
    pub fn describe(
        &self,
        collection: &Collection,
        stored: &StoredIndex<'_>,
        host: &str,
    ) -> Result<DocBuf> {
        let latest = self.shared.open(collection, stored)?;
        let (status, serving) =
            (latest.status(), serving(&self.shared.indexes.lock(), Key::of(collection, stored)));
        let state = match (&status.failure, status.sequence) {
            (Some(_), _) => "FAILED",
            (None, None) => "BUILDING",
            (None, Some(_)) => "READY",
        };
        let version = doc! { "version": stored.version, "createdAt": DateTime::from_millis(stored.created_millis) };
        let own = doc! { "status": state, "queryable": state == "READY", "definitionVersion": &version, "definition": stored.definition.to_document() };
        let older = serving.filter(|(key, _)| key.version < stored.version);
        let queryable = state == "READY" || older.is_some();
        let mut detail = doc! {
            "hostname": host, "status": state, "queryable": queryable, "mainIndex": &own,
            "documents": status.segments.iter().map(|it| i64::from(it.live_count())).sum::<i64>(),
            "indexBytes": status.segments.iter().map(|it| it.segment.bytes() as i64).sum::<i64>(),
            "segments": status.segments.len() as i64, "merging": !latest.next_merge(&status.segments).is_empty(),
        };
        if let Some((key, index)) = older {
            let definition = index.definition.normalized().as_raw().to_document();
            let main = doc! { "status": "READY", "queryable": true, "definitionVersion": { "version": key.version }, "definition": definition };
            detail.extend(doc! { "mainIndex": main, "stagedIndex": own });
        }
        let mut entry = doc! {
            "id": stored.id.to_hex(), "name": stored.name, "type": stored.kind.type_name(), "status": state, "queryable": queryable,
            "latestDefinitionVersion": version, "latestDefinition": stored.definition.to_document(), "statusDetail": [detail],
        };
        if !latest.definition.synonym_collections().is_empty() {
            entry.insert("synonymMappingStatus", state);
        }
        let repaired = (status.damaged_files > 0)
            .then(|| format!("damaged files that were rebuilt: {}", status.damaged_files));
        if let Some(message) = status.failure.map(|(_, why)| why).or(repaired) {
            entry.insert("message", message);
        }
        Ok(DocBuf::from(&entry))
    }
}

impl Drop for SearchService {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Returns the newest built version of an index.
fn serving(indexes: &Indexes, latest: Key) -> Option<(Key, Arc<LocalIndex>)> {
    let mut versions = indexes.range(Key { version: 0, definition: 0, ..latest }..=latest);
    versions.rfind(|(_, index)| index.is_built()).map(|(key, index)| (*key, index.clone()))
}

impl Shared {
    fn all(&self) -> Vec<Arc<LocalIndex>> {
        self.indexes.lock().values().cloned().collect()
    }

    fn open(&self, collection: &Collection, stored: &StoredIndex<'_>) -> Result<Arc<LocalIndex>> {
        let key = Key::of(collection, stored);
        if let Some(index) = self.indexes.lock().get(&key) {
            return Ok(index.clone());
        }
        let index = LocalIndex::new(
            format!("'{}' of {}", stored.name, collection.namespace),
            (&self.documents, collection.id),
            SearchDefinition::parse(stored.kind, stored.definition)?,
            self.directory.as_ref().map(|it| it.join(key.directory())),
            self.segment_bytes_max,
        );
        Ok(self.indexes.lock().entry(key).or_insert(Arc::new(index)).clone())
    }

    fn keep_indexing(&self) {
        let (mut synchronised, mut turn) = (None, 0);
        while !self.is_stopped.load(Ordering::SeqCst) {
            // A finished build makes the previous version obsolete.
            let built = self.all().iter().filter(|it| it.is_built()).count();
            let state = Some((self.documents.server_data_version(), built));
            if std::mem::replace(&mut synchronised, state) != state {
                self.synchronise();
            }
            // Builds take turns, so that an update waits for only one step of one build.
            let (built, mut building): (Vec<_>, Vec<_>) =
                self.all().into_iter().partition(|it| it.is_built());
            turn = (turn + 1) % building.len().max(1);
            building.rotate_left(turn);
            let is_updating = built.iter().filter(|index| index.advance()).count() > 0;
            if !building.iter().any(|index| index.advance()) && !is_updating {
                thread::park_timeout(IDLE_INTERVAL);
            }
        }
    }

    fn keep_merging(&self) {
        let mut failed: Option<Instant> = None;
        while !self.is_stopped.load(Ordering::SeqCst) {
            let mut is_busy = false;
            if failed.is_none_or(|at| at.elapsed() >= MERGE_RETRY_DELAY) {
                for index in self.all() {
                    is_busy |= index.merge().unwrap_or_else(|error| {
                        tracing::warn!(target: "INDEX", id = 7_500_003, error = %error, "Failed to merge search index segments; will retry");
                        failed = Some(Instant::now());
                        false
                    });
                }
            }
            if !is_busy {
                thread::park_timeout(IDLE_INTERVAL);
            }
        }
    }

    /// Opens the catalog's indexes, and removes all others with their files.
    fn synchronise(&self) {
        // An index that is opened after this point may be newer than the catalog.
        let mut obsolete = self.indexes.lock().clone();
        let catalog = self.documents.catalog();
        for collection in catalog.collections() {
            // Queries and `$listSearchIndexes` report these errors.
            for stored in StoredIndex::all(collection).unwrap_or_default() {
                let _ = self.open(collection, &stored);
                let latest = Key::of(collection, &stored);
                serving(&obsolete, latest).and_then(|(key, _)| obsolete.remove(&key));
                obsolete.remove(&latest);
            }
        }
        self.indexes.lock().retain(|key, _| !obsolete.contains_key(key));
        obsolete.values().for_each(|index| index.close());
        // A removed index may have been the last user of any synonym collection.
        self.synonyms
            .lock()
            .retain(|id, _| catalog.collection(*id).is_some() && obsolete.is_empty());
        let used: HashSet<_> = self.indexes.lock().keys().map(Key::directory).collect();
        for entry in self.directory.iter().flat_map(std::fs::read_dir).flatten().flatten() {
            if !used.contains(&*entry.file_name().to_string_lossy()) {
                let _ = std::fs::remove_dir_all(entry.path());
            }
        }
    }
}

/// Gives a query access to the rows of its collection.
pub struct CollectionRows<'a> {
    shared: &'a Shared,
    view: &'a ReadView,
    collection: CollectionId,
}

impl CollectionRows<'_> {
    fn collection(&self) -> Result<&Collection> {
        let found = self.view.catalog().collection(self.collection).map(Arc::as_ref);
        found.ok_or_else(|| CommandError::new(Code::QueryPlanKilled, "the collection was dropped"))
    }
}

impl Rows for CollectionRows<'_> {
    fn get(&self, row_key: &[u8]) -> Result<Option<DocBuf>> {
        let mut found = None;
        self.view
            .get_row(self.collection()?.id, row_key, &mut |row| found = Some(row.doc.into()))
            .map_err(storage_error)?;
        Ok(found)
    }

    fn synonym_documents(&self, name: &str) -> Result<Arc<Vec<DocBuf>>> {
        let source =
            self.view.catalog().find_by_name(self.collection()?.namespace.database(), name);
        let Some(source) = source.filter(|it| !it.is_view()) else { return Ok(Arc::default()) };
        let cached = self.shared.synonyms.lock().get(&source.id).cloned();
        let journal = match cached {
            Some((journal, sequence, documents)) if journal.backlog().0 == sequence => {
                return Ok(documents);
            }
            Some((journal, ..)) => journal,
            None => self.shared.documents.open_journal(source.id),
        };
        let (sequence, view) = (journal.backlog().0, self.shared.documents.view());
        if view.counts(source.id).map_err(storage_error)?.bytes > SYNONYM_BYTES_MAX as u64 {
            let message = format!(
                "the synonym collection {} exceeds {} MB",
                source.namespace,
                SYNONYM_BYTES_MAX >> 20
            );
            return Err(CommandError::new(Code::UnknownError, message));
        }
        let mut documents = Vec::new();
        view.scan_rows(source.id, &Range::ALL, Direction::Forward, &mut |_, row| {
            documents.push(row.doc.into());
            if checkpoint().is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })
        .map_err(storage_error)?;
        checkpoint()?;
        let documents = Arc::new(documents);
        self.shared.synonyms.lock().insert(source.id, (journal, sequence, documents.clone()));
        Ok(documents)
    }
}
