//! The results that cursors hold. They keep their index in memory, even after it has been closed.
//! The service revokes them when other indexes need that memory.

use super::CollectionRows;
use crate::index::{LocalIndex, OpenIndex};
use crate::query::SearchResults;
use parking_lot::Mutex;
use quire_allocator::unattributed;
use quire_bson::DocBuf;
use quire_errors::{Code, CommandError, Result};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

pub struct OpenResults {
    metadata: DocBuf,
    is_revoked: AtomicBool,
    remaining: Mutex<Option<SearchResults>>,
}

impl OpenResults {
    /// Returns `$$SEARCH_META`.
    pub fn metadata(&self) -> &DocBuf {
        &self.metadata
    }

    /// Returns the next document and its `$meta` fields. Fails if the results have been revoked.
    pub fn next(&self, rows: &CollectionRows<'_>) -> Result<Option<(DocBuf, DocBuf)>> {
        let next = self.remaining.lock().as_mut().map(|results| results.next(rows));
        match next {
            Some(next) if !self.is_revoked.load(Ordering::SeqCst) => next,
            _ => Err(CommandError::new(
                Code::QueryPlanKilled,
                "the cursor's search index was dropped, updated or has failed, and other indexes \
                 need its memory; repeat the search",
            )),
        }
    }

    /// Frees the results, unless a reader is using them. That reader then fails, which closes its cursor.
    fn revoke(&self) {
        self.is_revoked.store(true, Ordering::SeqCst);
        let discarded = self.remaining.try_lock().and_then(|mut remaining| remaining.take());
        drop(discarded);
    }
}

struct Entry {
    database: Arc<str>,
    index: Weak<OpenIndex>,
    results: Weak<OpenResults>,
}

#[derive(Default)]
pub(super) struct ResultsRegistry(Mutex<Vec<Entry>>);

impl ResultsRegistry {
    pub fn register(&self, index: Option<&LocalIndex>, results: SearchResults) -> Arc<OpenResults> {
        let open = Arc::new(OpenResults {
            metadata: results.metadata(),
            is_revoked: AtomicBool::new(false),
            remaining: Mutex::new(Some(results)),
        });

        if let Some(index) = index {
            let entry = Entry {
                database: index.database.clone(),
                index: index.opened().as_ref().map(Arc::downgrade).unwrap_or_default(),
                results: Arc::downgrade(&open),
            };
            unattributed(|| self.0.lock().push(entry));
        }
        open
    }

    /// Revokes the results of a database's closed indexes. Returns whether there were any.
    pub fn revoke_obsolete(&self, database: &str) -> bool {
        let is_obsolete =
            |entry: &mut Entry| entry.index.strong_count() == 0 && *entry.database == *database;

        // Free them after releasing the lock.
        let obsolete: Vec<_> = self.0.lock().extract_if(.., is_obsolete).collect();
        obsolete
            .iter()
            .filter_map(|entry| entry.results.upgrade())
            .for_each(|results| results.revoke());
        !obsolete.is_empty()
    }

    /// Removes the entries of closed cursors. Must be called periodically.
    pub fn prune(&self) {
        self.0.lock().retain(|entry| entry.results.strong_count() > 0);
    }
}
