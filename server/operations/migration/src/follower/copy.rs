//! Copies the pending collections, range by range.
//!
//! The copied ranges are a subset of one state of the source, so indexes exist from the start.

use super::{RangeReader, SourceFollower};
use crate::changes::{id_of, key_of};
use quire_bson::{Binary, BinarySubtype, DocBuf};
use quire_documents::Collection;
use quire_errors::Result;
use std::sync::Arc;

impl SourceFollower<'_> {
    pub(crate) async fn complete_copy(&mut self) -> Result<()> {
        if !self.progress.is_listed {
            self.synchronise_principals().await?;
        }
        while !self.progress.is_copied() {
            let Some(id) = self.progress.first_pending() else {
                self.refresh_definitions().await?;
                continue;
            };
            if let Some(collection) = self.local.catalog().collection(id) {
                let context = format!("cannot copy {}", collection.namespace);
                self.copy_search_indexes(&collection.namespace).await?;
                self.copy(collection).await.map_err(|error| error.context(&context))?;
            }
            self.progress.pop_pending();
            self.commit().await?;
        }
        Ok(())
    }

    /// Returns false if the source has no search service.
    pub(crate) async fn copy_search_indexes(
        &self,
        namespace: &quire_documents::Namespace,
    ) -> Result<bool> {
        let is_searchable = !namespace.is_system()
            && self
                .tracked(namespace)
                .is_some_and(|it| !it.is_view() && it.time_series().is_none());
        Ok(!is_searchable
            || crate::search_indexes::synchronise(self.local, self.execute, self.source, namespace)
                .await?)
    }

    /// Leaves the last documents in the batch.
    async fn copy(&mut self, collection: &Arc<Collection>) -> Result<()> {
        // The changes since the follower's position would otherwise all be replayed in memory.
        self.catch_up().await?;
        let (after, is_capped) =
            (self.progress.last_copied_id().map(DocBuf::from), collection.capped().is_some());
        let mut reader = RangeReader::new(collection.clone(), after, is_capped);
        while let Some(mut range) = reader.next(self).await? {
            for (_, doc) in range.take_documents() {
                if is_capped && self.local.row(collection, id_of(doc.as_raw())?)?.is_some() {
                    continue;
                }
                self.progress.copied_bytes += doc.as_bytes().len() as i64;
                self.batch.insert(self.local, &range.collection, doc.clone())?;
                if self.batch.is_full() {
                    self.propose_through(key_of(doc.as_raw())?).await?;
                }
            }
            let Some(through) = range.through else { break };
            self.propose_through(through).await?;
        }
        Ok(())
    }

    async fn propose_through(&mut self, id: DocBuf) -> Result<()> {
        self.progress.copied_through =
            Some(Binary { subtype: BinarySubtype::Generic, bytes: id.into_bytes() });
        self.propose().await
    }
}
