//! Opt-in catch-up for change streams whose resume point has been truncated from the log.
//!
//! Scans the collection in `_id` order and reports each document modified since the resume token.
//! Deleted documents leave no trace, so the stream lists the `_id`s that remain instead. This needs
//! no extra storage and works for tokens of any age.
//!
//! The scan runs in short steps, each on a fresh snapshot. A concurrent change to an already
//! scanned document is reported from the log as usual; other changes are picked up when the scan
//! reaches their document.

use crate::change::{ChangeKind, LoggedChange, append_namespace};
use crate::options::{CATCH_UP, PreImage, StreamOptions};
use crate::resume_token::ResumeToken;
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::{Namespace, Range, ReadView, id_document, id_row_key};
use quire_errors::Result;
use quire_execution::local_failure;
use quire_log::Timestamp;
use std::ops::{Bound, ControlFlow};

/// The name of [`CatchUpPosition::reported`] in a resume token. Clients store tokens, so it is fixed.
const REPORTED_FIELD: &str = "reported";

/// Maximum documents and bytes read per step of a change stream's collection rescan.
const STEP_ROWS: usize = 1000;
const STEP_BYTES: usize = 256 << 10;

/// Maximum bytes of events per rescan step; a single event may exceed it. Events can be large
/// because their resume tokens contain `_id`s.
const STEP_EVENT_BYTES: usize = 1 << 20;

/// The progress of a change stream that is rescanning its collection because its resume point was
/// truncated from the log. Document keys are stored as `{_id: ...}`.
#[derive(Clone)]
pub(crate) struct CatchUpPosition {
    /// The rescan reports changes since this timestamp, possibly with duplicates. Rounded down to
    /// the second, because a transaction's documents and its change events can have different
    /// timestamps within one second.
    since: Timestamp,
    /// The key of the last document that the catch-up scan has covered, if any.
    reported: Option<DocBuf>,
    /// The key up to which existing `_id`s have been listed to the client, if that is ahead of the
    /// scan.
    listed: Option<DocBuf>,
}

pub(crate) struct CatchUpStep<'a> {
    pub(crate) view: &'a ReadView,
    pub(crate) watched: &'a Namespace,
    pub(crate) options: &'a StreamOptions,
    /// A resume token positioned after all log entries that `view` includes.
    pub(crate) token: &'a ResumeToken,
}

/// A batch of consecutive documents from a change stream's rescan of its collection.
struct CatchUpBatch {
    ids: DocBuf,
    /// The modified documents, with their modification timestamps.
    changed: Vec<(Timestamp, DocBuf)>,
    /// The key of the batch's last document, if more documents may follow it.
    last: Option<DocBuf>,
}

impl CatchUpPosition {
    pub(crate) fn since(since: Timestamp) -> CatchUpPosition {
        CatchUpPosition { since, reported: None, listed: None }
    }

    pub(crate) fn restart(&self) -> CatchUpPosition {
        CatchUpPosition::since(self.since)
    }

    /// Parses the progress of a collection rescan from a resume token. Returns `None` if the token
    /// has none.
    pub(crate) fn parse(position: RawDoc<'_>) -> Option<CatchUpPosition> {
        let RawValue::Timestamp { time, increment } = position.get("since")? else { return None };
        let id = |name| position.get(name).and_then(RawValue::as_document).map(DocBuf::from);
        let since = Timestamp::new(time, increment);
        Some(CatchUpPosition { since, reported: id(REPORTED_FIELD), listed: id("listed") })
    }

    /// Encodes a resume token that includes the progress of the collection rescan.
    pub(crate) fn mark(&self, token: &ResumeToken) -> DocBuf {
        let (time, increment) = (self.since.seconds(), self.since.increment());
        let mut b = DocBuilder::new();
        b.append("since", RawValue::Timestamp { time, increment });
        for (name, id) in [(REPORTED_FIELD, &self.reported), ("listed", &self.listed)] {
            if let Some(id) = id {
                b.append_doc(name, id.as_raw());
            }
        }
        token.to_doc_catching_up(b.finish().as_raw())
    }

    /// Returns a copy of a change event with the progress of the collection rescan added to its
    /// resume token.
    pub(crate) fn mark_event(&self, event: RawDoc<'_>, token: &ResumeToken) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_doc("_id", self.mark(token).as_raw());
        let others = event.iter().filter(|field| field.key() != "_id");
        others.for_each(|field| _ = b.append_element(field));
        b.finish()
    }

    /// Returns whether the rescan of the collection has already gone past the document that
    /// `change` affects. If so, the change must be reported from the log.
    pub(crate) fn has_passed(&self, change: &LoggedChange<'_>) -> bool {
        let Some(changed) = change.kind.document_key() else { return true };
        let key = id_key(&changed);
        let is_within = |end: Option<&DocBuf>| end.is_some_and(|end| key <= id_key(end));
        let is_deleted = matches!(change.kind, ChangeKind::Delete(_));
        is_within(self.reported.as_ref()) || is_deleted && is_within(self.listed.as_ref())
    }
}

impl CatchUpStep<'_> {
    /// Appends events for the next batch of documents. Returns the new position, or `None` at the
    /// end.
    pub(crate) fn emit_events(
        &self,
        from: &CatchUpPosition,
        events: &mut Vec<DocBuf>,
    ) -> Result<Option<CatchUpPosition>> {
        let CatchUpBatch { ids, changed, last } = self.scan_batch(from)?;
        let mut position = from.clone();
        if from.listed.is_none() {
            position.listed = Some(last.clone().unwrap_or_else(max_key));
            events.push(self.remaining(&position, ids.as_raw()));
        }
        let mut bytes = 0_usize;
        for (revision, doc) in &changed {
            if bytes > STEP_EVENT_BYTES {
                // Size limit reached: the next step rescans the remaining documents.
                return Ok(Some(position));
            }
            position.reported = Some(key_of(doc.as_raw()));
            let event = self.changed(&position, *revision, doc.as_raw());
            bytes = bytes.saturating_add(event.as_bytes().len());
            events.push(event);
        }
        position.reported = last.or_else(|| position.listed.clone());
        if position.reported == position.listed {
            position.listed = None;
        }
        let is_end = matches!(position.reported.as_ref().map(id_in), Some(RawValue::MaxKey));
        Ok((!is_end).then_some(position))
    }

    fn scan_batch(&self, from: &CatchUpPosition) -> Result<CatchUpBatch> {
        let lower = from.reported.as_ref().map(|id| Bound::Excluded(id_key(id)));
        let upper = from.listed.as_ref().map(|id| Bound::Included(id_key(id)));
        let range = Range {
            lower: lower.unwrap_or(Bound::Unbounded),
            upper: upper.unwrap_or(Bound::Unbounded),
        };
        let (mut ids, mut changed, mut last) = (ArrayBuilder::detached(), Vec::new(), None);
        let (mut rows, mut bytes) = (0_usize, 0_usize);
        let collection = self.view.catalog().find(self.watched);
        if let Some(collection) = collection.filter(|found| !found.is_view()) {
            let scanned = self.view.scan_by_id(collection, &range, &mut |_, row| {
                ids.push(row.doc.get("_id").unwrap_or(RawValue::Null));
                if row.revision.seconds() >= from.since.seconds() {
                    changed.push((row.revision, DocBuf::from(row.doc)));
                }
                rows += 1;
                bytes = bytes.saturating_add(row.doc.as_bytes().len());
                if rows < STEP_ROWS && bytes < STEP_BYTES {
                    return ControlFlow::Continue(());
                }
                last = Some(key_of(row.doc));
                ControlFlow::Break(())
            });
            scanned.map_err(local_failure)?;
        }
        Ok(CatchUpBatch { ids: ids.finish(), changed, last })
    }

    /// Builds a change event of type `remaining`, which lists the `_id`s that still exist within a
    /// range of `_id`s.
    fn remaining(&self, position: &CatchUpPosition, ids: RawDoc<'_>) -> DocBuf {
        let mut b = self.begin("remaining", position, self.token.position().time);
        append_namespace(&mut b, "ns", self.watched);
        b.append_with("remaining", |b| {
            b.append("after", position.reported.as_ref().map_or(RawValue::MinKey, id_in));
            b.append("through", position.listed.as_ref().map_or(RawValue::MaxKey, id_in));
            b.append("ids", RawValue::Array(ids));
        });
        b.append_bool(CATCH_UP, true);
        b.finish()
    }

    /// Builds the `replace` event by which a collection rescan reports a document's current state,
    /// regardless of how it was modified.
    fn changed(&self, position: &CatchUpPosition, revision: Timestamp, doc: RawDoc<'_>) -> DocBuf {
        let mut b = self.begin("replace", position, revision);
        b.append_doc("fullDocument", doc);
        append_namespace(&mut b, "ns", self.watched);
        b.append_doc("documentKey", key_of(doc).as_raw());
        if self.options.pre_image == PreImage::WhenAvailable {
            b.append("fullDocumentBeforeChange", RawValue::Null);
        }
        b.append_bool(CATCH_UP, true);
        b.finish()
    }

    fn begin(&self, name: &str, position: &CatchUpPosition, at: Timestamp) -> DocBuilder {
        let (time, increment) = (at.seconds(), at.increment());
        let mut b = DocBuilder::new();
        b.append_doc("_id", position.mark(self.token).as_raw());
        b.append_str("operationType", name);
        b.append("clusterTime", RawValue::Timestamp { time, increment });
        if let Some(bytes) = &self.token.uuid().filter(|_| self.options.expanded) {
            b.append("collectionUUID", RawValue::Binary { subtype: 4, bytes });
        }
        b
    }
}

fn key_of(doc: RawDoc<'_>) -> DocBuf {
    id_document(doc).unwrap_or_default()
}

fn id_in(key: &DocBuf) -> RawValue<'_> {
    key.as_raw().get("_id").unwrap_or(RawValue::Null)
}

fn id_key(key: &DocBuf) -> Vec<u8> {
    id_row_key(id_in(key))
}

fn max_key() -> DocBuf {
    let mut b = DocBuilder::new();
    b.append("_id", RawValue::MaxKey);
    b.finish()
}
