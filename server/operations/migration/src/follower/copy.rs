//! Copies MongoDB's collections, one range of documents at a time.
//!
//! Indexes are created before the documents are copied. Unique indexes cannot report a false
//! duplicate, because the copied documents are always a subset of MongoDB's at a single timestamp.

use super::{RangeReader, ReadOrder, SourceFollower, SourceRange};
use crate::document::{id_document_of, id_of};
use crate::search_indexes::{self, LocalSearchIndexes};
use quire_bson::DocBuf;
use quire_documents::{Collection, Namespace};
use quire_errors::Result;
use std::sync::Arc;

/// The outcome of copying one collection's search indexes.
#[derive(PartialEq)]
enum SearchIndexCopy {
    Done,
    SourceHasNoSearch,
}

impl SourceFollower<'_> {
    /// Copies collections until none is left to copy, while applying MongoDB's ongoing changes.
    pub(crate) async fn complete_copy(&mut self) -> Result<()> {
        if !self.progress.is_listed {
            self.synchronise_principals().await?;
        }

        while !self.progress.is_copied() {
            let Some(id) = self.progress.first_pending() else {
                self.recreate_stale_collections().await?;
                continue;
            };

            // The collection may have been dropped while it was waiting to be copied.
            if let Some(collection) = self.local.catalog().collection(id) {
                let namespace = &collection.namespace;
                self.copy_search_indexes(namespace).await?;
                self.copy_documents(collection)
                    .await
                    .map_err(|error| error.context(&format!("cannot copy {namespace}")))?;
            }

            self.progress.pop_pending();
            self.commit().await?;
        }
        Ok(())
    }

    /// Makes the search indexes of all migrated collections equal to MongoDB's.
    pub(crate) async fn copy_all_search_indexes(&self) -> Result<()> {
        for collection in self.local.catalog().collections() {
            let outcome = self.copy_search_indexes(&collection.namespace).await?;
            if outcome == SearchIndexCopy::SourceHasNoSearch {
                break;
            }
        }
        Ok(())
    }

    async fn copy_search_indexes(&self, namespace: &Namespace) -> Result<SearchIndexCopy> {
        let is_searchable = self.tracked_collection(namespace).is_some_and(|collection| {
            !namespace.is_system() && !collection.is_view() && collection.time_series().is_none()
        });
        if !is_searchable {
            return Ok(SearchIndexCopy::Done);
        }

        let Some(wanted) = search_indexes::read_remote(self.source, namespace).await? else {
            return Ok(SearchIndexCopy::SourceHasNoSearch);
        };
        let indexes = LocalSearchIndexes { local: self.local, execute: self.execute, namespace };
        indexes.replace_with(&wanted).await?;
        Ok(SearchIndexCopy::Done)
    }

    /// Copies the rest of a collection. The last documents are left uncommitted, so that the caller
    /// can commit them atomically with marking the collection as copied.
    async fn copy_documents(&mut self, collection: &Arc<Collection>) -> Result<()> {
        debug_assert_eq!(self.progress.first_pending(), Some(collection.id));

        // Catch up first. Otherwise the whole backlog of changes would have to be replayed in
        // memory on the first range of documents.
        self.catch_up().await?;

        let order = if collection.capped().is_some() { ReadOrder::Natural } else { ReadOrder::Id };
        let resume_after = self.progress.last_copied_id().map(DocBuf::from);
        let mut reader = RangeReader::new(collection.clone(), order, resume_after);

        while let Some(mut range) = reader.next_range(self).await? {
            self.insert_range(&mut range, order).await?;

            let Some(last_id) = range.last_id else { break };
            self.propose_copied_through(last_id).await?;
        }
        Ok(())
    }

    /// Adds a range's documents to the batch, and proposes the batch to Raft whenever it is full.
    async fn insert_range(&mut self, range: &mut SourceRange, order: ReadOrder) -> Result<()> {
        let documents = range.take_documents();
        let collection = &range.collection;

        for doc in documents.into_iter().map(|keyed| keyed.doc) {
            // An interrupted copy of a capped collection starts over, so skip the documents that
            // Quire already has.
            if order == ReadOrder::Natural
                && self.local.row(collection, id_of(doc.as_raw())?)?.is_some()
            {
                continue;
            }

            self.progress.copied_bytes += doc.as_bytes().len() as i64;
            self.batch.insert_copied(self.local, collection, doc.clone())?;
            if self.batch.is_full() {
                self.propose_copied_through(id_document_of(doc.as_raw())?).await?;
            }
        }
        Ok(())
    }

    /// Proposes the copied documents to Raft, with the `{_id}` after which the copy would resume.
    async fn propose_copied_through(&mut self, last_id: DocBuf) -> Result<()> {
        self.progress.set_last_copied_id(last_id);
        self.propose().await
    }
}
