//! Streams whose place the log has forgotten, for clients who then want what has changed since.
//!
//! Owns the way through the documents themselves, in the order of their `_id`s. A row has the time of its last
//! change, so those are told that have changed since the client's token. Of what was deleted nothing is left
//! anywhere: instead it is told which documents remain. So nothing is kept for this, a stream may be of any age,
//! and who does not ask for it pays nothing.
//!
//! The way is gone in short steps, each over the state of its moment. What happens meanwhile is in the log: a
//! change of what was told is told as always, any other comes with its document when it is its turn.
//!
//! ```text
//!  _id ─► a b c d e f │ g h i j k l m n o
//!         as they are │ as the client left them:
//!         by the log  │ looked at next
//! ```

use super::change::{ChangeKind, LoggedChange, append_namespace};
use super::options::{CATCH_UP, PreImage, StreamOptions};
use super::resume_token::ResumeToken;
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::{Direction, Namespace, Range, ReadView, id_alone, id_row_key};
use quire_errors::Result;
use quire_execution::local_failure;
use quire_log::Timestamp;
use std::ops::{Bound, ControlFlow};

/// So many documents are looked at in one step, or about so many bytes of them.
const STEP_ROWS: usize = 1000;
const STEP_BYTES: usize = 256 << 10;

/// Bytes of events that are made in one step, unless one alone takes more. Each has the place in its token, which
/// is as long as the `_id`s are that stand in it.
const TOLD_BYTES: usize = 1 << 20;

/// How far a stream has come with it. Documents stand here with their `_id` alone.
#[derive(Clone)]
pub(super) struct CatchUpPlace {
    /// What has changed since then is told. The entry of a transaction has many times and its events have one,
    /// but all within a second: so it is that second from its beginning, and some may be told once more.
    since: Timestamp,
    /// The last document that the client knows as it is. `None` before the first.
    told: Option<DocBuf>,
    /// It knows which documents remain up to this one, where that is further.
    listed: Option<DocBuf>,
}

/// What a stream goes on with.
pub(super) struct CatchUpStep<'a> {
    pub(super) view: &'a ReadView,
    pub(super) watched: &'a Namespace,
    pub(super) options: &'a StreamOptions,
    /// Behind everything in the log that the view knows of.
    pub(super) token: &'a ResumeToken,
}

/// Documents that follow each other.
struct NextDocuments {
    ids: DocBuf,
    /// Those that have changed, and when.
    changed: Vec<(Timestamp, DocBuf)>,
    /// The last one, if others may follow.
    last: Option<DocBuf>,
}

impl CatchUpPlace {
    /// Before all documents.
    pub(super) fn since(since: Timestamp) -> CatchUpPlace {
        CatchUpPlace { since, told: None, listed: None }
    }

    /// Before all documents once more.
    pub(super) fn begin_again(&self) -> CatchUpPlace {
        CatchUpPlace::since(self.since)
    }

    /// Reads what stands in a token; `None` where nothing had begun.
    pub(super) fn parse(place: RawDoc<'_>) -> Option<CatchUpPlace> {
        let RawValue::Timestamp { time, increment } = place.get("since")? else { return None };
        let id = |name| place.get(name).and_then(RawValue::as_document).map(DocBuf::from);
        let since = Timestamp::new(time, increment);
        Some(CatchUpPlace { since, told: id("told"), listed: id("listed") })
    }

    /// The token, with the place.
    pub(super) fn mark(&self, token: &ResumeToken) -> DocBuf {
        let (time, increment) = (self.since.seconds(), self.since.increment());
        let mut b = DocBuilder::new();
        b.append("since", RawValue::Timestamp { time, increment });
        for (name, id) in [("told", &self.told), ("listed", &self.listed)] {
            if let Some(id) = id {
                b.append_doc(name, id.as_raw());
            }
        }
        token.to_doc_catching_up(b.finish().as_raw())
    }

    /// An event out of the log, with the place in its token.
    pub(super) fn mark_event(&self, event: RawDoc<'_>, token: &ResumeToken) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_doc("_id", self.mark(token).as_raw());
        let others = event.iter().filter(|field| field.key() != "_id");
        others.for_each(|field| _ = b.append_element(field));
        b.finish()
    }

    /// Whether the client has to hear of a change in the log, because it will not come by the document.
    pub(super) fn has_passed(&self, change: &LoggedChange<'_>) -> bool {
        let Some(changed) = change.kind.document_key() else { return true };
        let key = row_key(&changed);
        let is_within = |end: Option<&DocBuf>| end.is_some_and(|end| key <= row_key(end));
        let is_deleted = matches!(change.kind, ChangeKind::Delete(_));
        is_within(self.told.as_ref()) || is_deleted && is_within(self.listed.as_ref())
    }
}

impl CatchUpStep<'_> {
    /// Tells of the documents behind a place, and gives how far that went; `None` behind the last one.
    pub(super) fn tell(
        &self,
        from: &CatchUpPlace,
        made: &mut Vec<DocBuf>,
    ) -> Result<Option<CatchUpPlace>> {
        let NextDocuments { ids, changed, last } = self.look(from)?;
        let mut place = from.clone();
        if from.listed.is_none() {
            place.listed = Some(last.clone().unwrap_or_else(greatest));
            made.push(self.remaining(&place, ids.as_raw()));
        }
        let mut bytes = 0_usize;
        for (revision, doc) in &changed {
            if bytes > TOLD_BYTES {
                // The others are looked at once more.
                return Ok(Some(place));
            }
            place.told = Some(key_of(doc.as_raw()));
            let event = self.changed(&place, *revision, doc.as_raw());
            bytes = bytes.saturating_add(event.as_bytes().len());
            made.push(event);
        }
        place.told = last.or_else(|| place.listed.clone());
        if place.told == place.listed {
            place.listed = None;
        }
        let is_end = matches!(place.told.as_ref().map(id_in), Some(RawValue::MaxKey));
        Ok((!is_end).then_some(place))
    }

    fn look(&self, from: &CatchUpPlace) -> Result<NextDocuments> {
        let lower = from.told.as_ref().map(|id| Bound::Excluded(row_key(id)));
        let upper = from.listed.as_ref().map(|id| Bound::Included(row_key(id)));
        let range = Range {
            lower: lower.unwrap_or(Bound::Unbounded),
            upper: upper.unwrap_or(Bound::Unbounded),
        };
        let (mut ids, mut changed, mut last) = (ArrayBuilder::detached(), Vec::new(), None);
        let (mut rows, mut bytes) = (0_usize, 0_usize);
        let collection = self.view.catalog().find(self.watched);
        if let Some(collection) = collection.filter(|found| !found.is_view()) {
            let looked =
                self.view.scan_rows(collection.id, &range, Direction::Forward, &mut |_, row| {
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
            looked.map_err(local_failure)?;
        }
        Ok(NextDocuments { ids: ids.finish(), changed, last })
    }

    /// The event that tells which documents there are of those behind one and up to another.
    fn remaining(&self, place: &CatchUpPlace, ids: RawDoc<'_>) -> DocBuf {
        let mut b = self.begin("remaining", place, self.token.place().time);
        append_namespace(&mut b, "ns", self.watched);
        b.append_with("remaining", |b| {
            b.append("after", place.told.as_ref().map_or(RawValue::MinKey, id_in));
            b.append("through", place.listed.as_ref().map_or(RawValue::MaxKey, id_in));
            b.append("ids", RawValue::Array(ids));
        });
        b.append_bool(CATCH_UP, true);
        b.finish()
    }

    /// The event of a document that has changed, however often and in whatever way.
    fn changed(&self, place: &CatchUpPlace, revision: Timestamp, doc: RawDoc<'_>) -> DocBuf {
        let mut b = self.begin("replace", place, revision);
        b.append_doc("fullDocument", doc);
        append_namespace(&mut b, "ns", self.watched);
        b.append_doc("documentKey", key_of(doc).as_raw());
        if self.options.pre_image == PreImage::WhenAvailable {
            b.append("fullDocumentBeforeChange", RawValue::Null);
        }
        b.append_bool(CATCH_UP, true);
        b.finish()
    }

    fn begin(&self, name: &str, place: &CatchUpPlace, at: Timestamp) -> DocBuilder {
        let (time, increment) = (at.seconds(), at.increment());
        let mut b = DocBuilder::new();
        b.append_doc("_id", place.mark(self.token).as_raw());
        b.append_str("operationType", name);
        b.append("clusterTime", RawValue::Timestamp { time, increment });
        if let Some(bytes) = &self.token.uuid().filter(|_| self.options.expanded) {
            b.append("collectionUUID", RawValue::Binary { subtype: 4, bytes });
        }
        b
    }
}

/// The `_id` of a document, alone in one.
fn key_of(doc: RawDoc<'_>) -> DocBuf {
    id_alone(doc).unwrap_or_default()
}

fn id_in(key: &DocBuf) -> RawValue<'_> {
    key.as_raw().get("_id").unwrap_or(RawValue::Null)
}

fn row_key(key: &DocBuf) -> Vec<u8> {
    id_row_key(id_in(key))
}

/// No `_id` is greater.
fn greatest() -> DocBuf {
    let mut b = DocBuilder::new();
    b.append("_id", RawValue::MaxKey);
    b.finish()
}
