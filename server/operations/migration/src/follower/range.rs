//! Reads a range of documents as of the follower's position, without snapshot reads.
//!
//! The read sees each document at some time between the follower's position and the end of the read.
//! The follower then advances to that end, and replays the changes on the range in memory. Oplog
//! entries are idempotent, so the result is exact. This is a variant of DBLog's watermarks
//! (<https://arxiv.org/abs/2010.12597>).

use super::{ChangeWindow, SourceFollower};
use crate::changes::{DocumentChange, Write, id_of, key_of, patch};
use crate::definition::physical_name;
use crate::error::{excerpt, fatal, is_transient, transient};
use crate::remote::{Background, CursorBatch, RemoteCursor};
use quire_bson::{DocBuf, DocBuilder, RawDoc, doc};
use quire_documents::{Collection, Range};
use quire_errors::Result;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;

/// A batch is also limited to 16 MB.
const DOCUMENTS_MAX: usize = 20_000;

/// The first document of a batch repeats the last of the previous range.
const DOCUMENTS_MIN: usize = 3;

/// A range is discarded if replayed writes grow it beyond this size.
const BYTES_MAX: usize = 96 << 20;

const ATTEMPTS_MAX: usize = 200;

type RangeRequest = Background<Result<(RemoteCursor, Vec<CursorBatch>)>>;

pub(crate) struct SourceRange {
    pub(super) collection: Arc<Collection>,
    /// The `_id` keys that the range covers. Unused in natural order.
    pub(crate) keys: Range,
    /// `{_id}` of the upper bound; `None` for the last range.
    pub(crate) through: Option<DocBuf>,
    /// The position in natural order and the document, unless it was deleted.
    documents: BTreeMap<Vec<u8>, (usize, Option<Arc<DocBuf>>)>,
    next_position: usize,
    bytes: usize,
    is_natural: bool,
    /// Documents that were returned twice, which is legitimate only if they moved between shards.
    duplicates: HashMap<Vec<u8>, DocBuf>,
    /// In natural order, the keys outside the range that were updated or deleted.
    missed: HashSet<Vec<u8>>,
    pub(super) is_unusable: bool,
}

impl SourceRange {
    /// Returns the `_id` keys and documents, in the order in which they were requested.
    pub(crate) fn take_documents(
        &mut self,
    ) -> impl Iterator<Item = (Vec<u8>, Arc<DocBuf>)> + use<> {
        let mut documents: Vec<_> = std::mem::take(&mut self.documents).into_iter().collect();
        if self.is_natural {
            documents.sort_by_key(|(_, (position, _))| *position);
        } else {
            documents.retain(|(key, _)| self.keys.contains(key));
        }
        documents.into_iter().filter_map(|(key, (_, doc))| Some((key, doc?)))
    }

    pub(super) fn replay(&mut self, change: &DocumentChange) {
        if self.is_unusable || change.namespace != self.collection.namespace {
            return;
        }
        let (key, is_insert) =
            (self.collection.id_key(change.id()), matches!(change.write, Write::Insert(_)));
        if matches!(change.write, Write::Delete) {
            self.duplicates.remove(&key);
        }
        if is_insert
            && if self.is_natural { self.through.is_none() } else { self.keys.contains(&key) }
        {
            self.documents.insert(key.clone(), (self.next_position, None));
            self.next_position += 1;
        }
        let Some((_, current)) = self.documents.get_mut(&key) else {
            self.missed.extend((self.is_natural && !is_insert).then_some(key));
            return;
        };
        let size = |doc: &Option<Arc<DocBuf>>| doc.as_ref().map_or(0, |it| it.as_bytes().len());
        let old_size = size(current);
        *current = match (&change.write, current.take()) {
            (Write::Insert(doc) | Write::Replace(doc), _) => Some(doc.clone()),
            (Write::Patch(update), Some(doc)) => {
                let patched = patch(doc.as_raw(), update.as_raw());
                // MongoDB 4.4's operators can fail on a later state, or reorder its fields.
                self.is_unusable |= patched.is_err() || update.as_raw().get("$unset").is_some();
                patched.ok().map(Arc::new)
            }
            (Write::Patch(_) | Write::Delete, _) => None,
        };
        self.bytes = self.bytes + size(current) - old_size;
        self.is_unusable |= self.bytes > BYTES_MAX;
    }
}

/// Reads the consecutive ranges of a collection. The follower must not otherwise advance meanwhile.
pub(crate) struct RangeReader {
    collection: Arc<Collection>,
    /// Capped collections are copied in natural order. It has no key to seek to, so that copy keeps
    /// one cursor, and starts again if it is lost.
    is_natural: bool,
    after: Option<DocBuf>,
    limit: usize,
    next: Option<RangeRequest>,
    /// The keys of which the open cursor may hold an outdated document.
    outdated: HashSet<Vec<u8>>,
}

impl RangeReader {
    pub(crate) fn new(
        collection: Arc<Collection>,
        after: Option<DocBuf>,
        is_natural: bool,
    ) -> RangeReader {
        RangeReader {
            collection,
            is_natural,
            after,
            limit: DOCUMENTS_MAX,
            next: None,
            outdated: HashSet::new(),
        }
    }

    /// Returns the next range, or `None` if the collection was dropped or must be copied again.
    pub(crate) async fn next(
        &mut self,
        follower: &mut SourceFollower<'_>,
    ) -> Result<Option<SourceRange>> {
        for _ in 0..ATTEMPTS_MAX {
            if !self.refresh(follower) {
                return Ok(None);
            }
            let mut request = match self.next.take() {
                Some(request) => request,
                None => self.request(follower, None)?,
            };
            let (cursor, batches) = match request.finish().await? {
                Ok(reply) => reply,
                Err(error) if is_transient(&error) => return Err(error),
                Err(error) => match follower
                    .observe()
                    .await?
                    .redefined
                    .contains(&self.collection.namespace.to_string())
                {
                    true => continue,
                    false => return Err(error),
                },
            };
            let end = batches.last().and_then(CursorBatch::operation_time);
            if end < follower.progress.position {
                return Err(transient("a member of the source returned outdated documents"));
            }
            let range = self.parse(&batches)?;
            drop(batches);
            let is_cut_short = range.next_position < self.limit;
            follower.window = Some(ChangeWindow { range: Some(range), ..ChangeWindow::default() });
            follower.advance_to(end).await?;
            let range = follower.window.take().and_then(|window| window.range);
            let Some(mut range) = range.filter(|it| !it.is_unusable && self.refresh(follower))
            else {
                // A shorter read overlaps fewer changes.
                self.limit = (self.limit / 4).max(if self.is_natural {
                    DOCUMENTS_MAX / 16
                } else {
                    DOCUMENTS_MIN
                });
                continue;
            };
            if let Some(id) = range.duplicates.values().next() {
                return Err(fatal(format!(
                    "{} occurs on two shards; make the _id values unique",
                    excerpt(id.as_raw())
                )));
            }
            // A cursor keeps the document that did not fit into its batch.
            self.outdated =
                if is_cut_short { std::mem::take(&mut range.missed) } else { HashSet::new() };
            self.after.clone_from(&range.through);
            if !self.is_natural {
                self.limit = (self.limit * 2).min(DOCUMENTS_MAX);
            }
            if range.through.is_some() {
                self.next = Some(self.request(follower, self.is_natural.then_some(cursor))?);
            }
            range.collection = self.collection.clone();
            return Ok(Some(range));
        }
        Err(transient(
            "the documents change too quickly to be read; pause the collection's writers",
        ))
    }

    /// Follows renames and index changes. Returns whether the collection is still tracked.
    fn refresh(&mut self, follower: &SourceFollower<'_>) -> bool {
        let catalog = follower.local.catalog();
        let current =
            catalog.collection(self.collection.id).and_then(|it| follower.tracked(&it.namespace));
        current.map(|current| self.collection = current).is_some()
    }

    fn request(
        &self,
        follower: &SourceFollower<'_>,
        open: Option<RemoteCursor>,
    ) -> Result<RangeRequest> {
        let (source, namespace) = (follower.source.clone(), self.collection.namespace.clone());
        let find = self.find_command(follower)?;
        Ok(Background::start(async move {
            let mut cursor = match open {
                Some(cursor) => cursor,
                None => source.open(namespace.database(), find).await?,
            };
            let (mut batches, mut count) = (Vec::new(), 0);
            while count < DOCUMENTS_MIN
                && let Some(batch) = cursor.next().await?
            {
                count += batch.count_up_to(DOCUMENTS_MIN);
                batches.push(batch);
            }
            Ok((cursor, batches))
        }))
    }

    fn find_command(&self, follower: &SourceFollower<'_>) -> Result<DocBuf> {
        let mut find = DocBuilder::new();
        find.append_str("find", &physical_name(&self.collection))
            .append_i64("batchSize", self.limit as i64);
        if let Some(position) = follower.progress.position {
            find.append_bson(
                "readConcern",
                &doc! { "level": "majority", "afterClusterTime": position }.into(),
            );
        }
        let (after, is_series) =
            (self.after.as_ref().map(DocBuf::as_raw), self.collection.time_series().is_some());
        // MongoDB 5.0 stores buckets in `_id` order, but its planner does not know that.
        let is_presorted = is_series && follower.deployment.version < (6, 0);
        if !self.is_natural && !is_presorted {
            let by_id = doc! { "_id": 1 }.into();
            find.append_bson("sort", &by_id).append_bson("hint", &by_id);
        }
        match after.filter(|_| !self.is_natural) {
            Some(after) if is_series => find
                .append_bson("filter", &doc! { "_id": { "$gte": id_of(after)?.to_bson() } }.into()),
            // Unlike `$gte`, `min` spans all types.
            Some(after) => find.append_doc("min", after),
            None => &mut find,
        };
        Ok(find.finish())
    }

    fn parse(&mut self, batches: &[CursorBatch]) -> Result<SourceRange> {
        let key = |doc: RawDoc<'_>| id_of(doc).map(|id| self.collection.id_key(id));
        let lower = self.after.as_ref().map(|it| key(it.as_raw())).transpose()?;
        let (mut documents, mut duplicates) = (Vec::<(Vec<u8>, _)>::new(), HashMap::new());
        let (mut bytes, mut last) = (0, RawDoc::EMPTY);
        for batch in batches {
            for doc in batch.documents()? {
                let (key, previous) = (key(doc)?, documents.last().map(|(key, _)| key));
                if previous == Some(&key) {
                    duplicates.insert(key.clone(), key_of(doc)?);
                } else if !self.is_natural && previous.or(lower.as_ref()) > Some(&key) {
                    let id = excerpt(key_of(doc)?.as_raw());
                    return Err(fatal(format!(
                        "MongoDB and Quire sort {id} differently; exclude the collection and use mongodump for it"
                    )));
                }
                (bytes, last) = (bytes + doc.as_bytes().len(), doc);
                documents.push((key, (documents.len(), Some(Arc::new(doc.into())))));
            }
        }
        let through = if batches.last().is_some_and(CursorBatch::is_last) {
            None
        } else {
            Some(key_of(last)?)
        };
        let upper = if through.is_some() { Bound::Included(key(last)?) } else { Bound::Unbounded };
        let outdated = std::mem::take(&mut self.outdated);
        Ok(SourceRange {
            collection: self.collection.clone(),
            keys: Range { lower: lower.map_or(Bound::Unbounded, Bound::Excluded), upper },
            through,
            next_position: documents.len(),
            is_unusable: !outdated.is_empty()
                && documents.iter().any(|(key, _)| outdated.contains(key)),
            documents: documents.into_iter().collect(),
            bytes,
            is_natural: self.is_natural,
            duplicates,
            missed: HashSet::new(),
        })
    }
}
