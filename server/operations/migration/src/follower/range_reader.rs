//! Reads a MongoDB collection as consecutive ranges of documents, prefetching one range ahead.
//!
//! [`super::range`] explains how each range is made consistent despite concurrent writes.

use super::{ReadOrder, SourceFollower, SourceRange};
use crate::definition::physical_name;
use crate::document::id_of;
use crate::error::{is_transient, transient};
use crate::remote::{BackgroundRequest, CursorBatch, RemoteCursor, SourceVersion};
use quire_bson::{DocBuf, DocBuilder, doc};
use quire_documents::Collection;
use quire_errors::Result;
use std::collections::HashSet;
use std::sync::Arc;

/// The most documents to request in one batch. MongoDB also limits a batch to 16 MB.
const DOCUMENTS_MAX: usize = 20_000;

/// The fewest documents to read for one range. More than one is needed to make progress, because a
/// query first returns the last document of the previous range again.
const DOCUMENTS_MIN: usize = 3;

/// The smallest batch size for a read in natural order. It is large because such a read keeps its
/// cursor, and therefore its batch size, for the whole collection.
const NATURAL_ORDER_DOCUMENTS_MIN: usize = DOCUMENTS_MAX / 16;

/// The maximum number of attempts to read a range that concurrent writes keep invalidating.
const ATTEMPTS_MAX: usize = 200;

/// Reads a MongoDB collection range by range, each as of the follower's position when it is
/// returned.
///
/// The caller must not advance the follower between ranges: the next range is already being
/// prefetched, and would miss the changes applied in the meantime.
pub(crate) struct RangeReader {
    collection: Arc<Collection>,
    order: ReadOrder,
    /// The `{_id}` at which the previous range ended, or `None` at the start of the collection.
    after: Option<DocBuf>,
    /// The number of documents to request. It shrinks when concurrent writes invalidate a range.
    batch_size: usize,
    prefetch: Option<BackgroundRequest<Result<FetchedRange>>>,
    /// The encoded `_id` values for which MongoDB's open cursor may have buffered an old version.
    outdated_keys: HashSet<Vec<u8>>,
}

/// MongoDB's replies for one range of documents, and the cursor that produced them.
struct FetchedRange {
    cursor: RemoteCursor,
    batches: Vec<CursorBatch>,
}

impl RangeReader {
    /// Creates a reader. In `_id` order it starts after the `{_id}` in `after`, if one is given.
    pub(crate) fn new(
        collection: Arc<Collection>,
        order: ReadOrder,
        after: Option<DocBuf>,
    ) -> Self {
        RangeReader {
            collection,
            order,
            after,
            batch_size: DOCUMENTS_MAX,
            prefetch: None,
            outdated_keys: HashSet::new(),
        }
    }

    /// Reads the next range of documents, and advances the follower to the same timestamp.
    ///
    /// Returns `None` if the collection was dropped or must be copied again. The end of the
    /// collection is marked by a range without a `last_id`, after which the caller must stop.
    pub(crate) async fn next_range(
        &mut self,
        follower: &mut SourceFollower<'_>,
    ) -> Result<Option<SourceRange>> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(collection) = self.current_collection(follower) else { return Ok(None) };
            self.collection = collection;

            let range = self.try_read(follower).await?;
            if range.is_some() {
                return Ok(range);
            }
        }

        Err(transient(
            "the documents change too quickly to be read; pause the collection's writers",
        ))
    }

    /// Makes one attempt to read the next range. Returns `None` if concurrent changes spoiled it.
    async fn try_read(&mut self, follower: &mut SourceFollower<'_>) -> Result<Option<SourceRange>> {
        let Some(FetchedRange { cursor, batches }) = self.fetch(follower).await? else {
            return Ok(None);
        };
        let high_watermark = batches.last().and_then(CursorBatch::operation_time);
        if high_watermark < follower.progress.position {
            return Err(transient("a member of the source returned outdated documents"));
        }

        let as_read = self.build_range(batches)?;
        let is_short_batch = as_read.added_count < self.batch_size;

        // Replay the changes that overlapped the read. They may also alter or drop the collection.
        let replayed = follower.advance_with_range(high_watermark, as_read).await?;
        let Some(mut range) = replayed else {
            self.shrink_batch_size();
            return Ok(None);
        };
        let Some(collection) = self.current_collection(follower) else { return Ok(None) };
        self.collection = collection.clone();
        range.collection = collection;
        range.check_unique_ids()?;

        // When a batch hits the byte limit, MongoDB's cursor buffers the document that did not fit.
        // If a write that we just replayed changed it, the next batch returns the old version.
        if is_short_batch {
            self.outdated_keys = std::mem::take(&mut range.changed_outside);
        }

        self.prefetch_after(&range, cursor, follower)?;
        Ok(Some(range))
    }

    /// Waits for MongoDB's replies for the next range. Returns `None` if the query failed during a
    /// DDL operation on the collection, such as a rename, and should be repeated.
    async fn fetch(&mut self, follower: &mut SourceFollower<'_>) -> Result<Option<FetchedRange>> {
        let prefetch = self.prefetch.take();
        let mut request = match prefetch {
            Some(request) => request,
            None => self.start_fetch(follower, None)?,
        };

        match request.wait().await? {
            Ok(fetched) => Ok(Some(fetched)),
            Err(error) if is_transient(&error) => Err(error),
            Err(error) => {
                let window = follower.catch_up_recording().await?;
                let was_redefined =
                    window.redefined.contains(&self.collection.namespace.to_string());
                if was_redefined { Ok(None) } else { Err(error) }
            }
        }
    }

    fn build_range(&mut self, batches: Vec<CursorBatch>) -> Result<SourceRange> {
        let after = self.after.as_ref().map(DocBuf::as_raw);
        let mut range = SourceRange::from_batches(&self.collection, self.order, after, &batches)?;

        let outdated_keys = std::mem::take(&mut self.outdated_keys);
        range.needs_reread = range.contains_any(&outdated_keys);
        Ok(range)
    }

    /// Requests fewer documents next time, because a shorter read overlaps fewer writes.
    fn shrink_batch_size(&mut self) {
        let minimum = match self.order {
            ReadOrder::Id => DOCUMENTS_MIN,
            ReadOrder::Natural => NATURAL_ORDER_DOCUMENTS_MIN,
        };
        self.batch_size = (self.batch_size / 4).max(minimum);
    }

    /// Moves the reader past `range`, and starts fetching the following range if there is one.
    fn prefetch_after(
        &mut self,
        range: &SourceRange,
        cursor: RemoteCursor,
        follower: &SourceFollower<'_>,
    ) -> Result<()> {
        debug_assert!(self.prefetch.is_none(), "only one range is read at a time");

        self.after.clone_from(&range.last_id);
        if self.order == ReadOrder::Id {
            self.batch_size = (self.batch_size * 2).min(DOCUMENTS_MAX);
        }

        if range.last_id.is_some() {
            let open_cursor = (self.order == ReadOrder::Natural).then_some(cursor);
            self.prefetch = Some(self.start_fetch(follower, open_cursor)?);
        }
        Ok(())
    }

    /// Looks the collection up again, since its name or indexes may have changed. Returns `None` if
    /// it was dropped or must be copied again.
    fn current_collection(&self, follower: &SourceFollower<'_>) -> Option<Arc<Collection>> {
        let catalog = follower.local.catalog();
        follower.tracked_collection(&catalog.collection(self.collection.id)?.namespace)
    }

    /// Starts fetching a range in the background, from `open_cursor` or else with a new query.
    fn start_fetch(
        &self,
        follower: &SourceFollower<'_>,
        open_cursor: Option<RemoteCursor>,
    ) -> Result<BackgroundRequest<Result<FetchedRange>>> {
        let source = follower.source.clone();
        let namespace = self.collection.namespace.clone();
        let find = self.find_command(follower)?;

        Ok(BackgroundRequest::start(async move {
            let mut cursor = match open_cursor {
                Some(cursor) => cursor,
                None => source.open_cursor(namespace.database(), find).await?,
            };

            // A range is normally one batch, but with very large documents it needs several.
            let mut batches = Vec::new();
            let mut count = 0;
            while count < DOCUMENTS_MIN {
                let Some(batch) = cursor.next_batch().await? else { break };
                count += batch.count_up_to(DOCUMENTS_MIN);
                batches.push(batch);
            }
            Ok(FetchedRange { cursor, batches })
        }))
    }

    fn find_command(&self, follower: &SourceFollower<'_>) -> Result<DocBuf> {
        let mut find = DocBuilder::new();
        find.append_str("find", &physical_name(&self.collection));
        find.append_i64("batchSize", self.batch_size as i64);

        // The read must reflect every change that the follower has already applied or discarded.
        if let Some(low_watermark) = follower.progress.position {
            let concern = doc! { "level": "majority", "afterClusterTime": low_watermark };
            find.append_bson("readConcern", &concern.into());
        }
        if self.order == ReadOrder::Natural {
            return Ok(find.finish());
        }

        // Do not ask MongoDB 5.0 to sort time series buckets. It stores them in `_id` order, but
        // its planner does not know that.
        let is_time_series = self.collection.time_series().is_some();
        if !is_time_series || follower.deployment.version >= SourceVersion::new(6, 0) {
            let by_id = doc! { "_id": 1 }.into();
            find.append_bson("sort", &by_id).append_bson("hint", &by_id);
        }

        // Resume with the index bound `min`, because `$gte` matches only values of one BSON type.
        // For time series buckets `$gte` suffices, since their `_id` is always an ObjectId.
        if let Some(after) = &self.after {
            if is_time_series {
                let filter = doc! { "_id": { "$gte": id_of(after.as_raw())?.to_bson() } };
                find.append_bson("filter", &filter.into());
            } else {
                find.append_doc("min", after.as_raw());
            }
        }
        Ok(find.finish())
    }
}
