//! `$changeStreamSplitLargeEvent`: splits change events that exceed the BSON size limit.
//!
//! Each fragment holds some of the fields and has its own resume token. Without the stage, an
//! oversized event fails like any oversized document.

use crate::options::StreamStart;
use crate::resume_token::ResumeToken;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawElement};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use quire_query::PipelineRow;
use quire_query::pipeline::{Flow, Stage, StageStep};
use std::collections::VecDeque;
use std::sync::Arc;

/// Maximum event size: a 16 MB document plus room for the event's other fields.
const EVENT_BYTES_MAX: usize = (16 << 20) + (8 << 10);

/// Per-fragment overhead of a split event, excluding the event's fields and resume token.
const HEAD_BYTES: usize = 128;

/// The final stage of a change stream, which splits oversized events if requested.
pub struct LargeEvents {
    are_split: bool,
    /// The resume token that the stream was opened with. Cleared when the first event is processed.
    start: Option<ResumeToken>,
    /// Fragments of a split event that have not been returned yet.
    waiting: VecDeque<DocBuf>,
    memory: MemoryCharge,
    current: Option<DocBuf>,
}

impl LargeEvents {
    pub fn new(are_split: bool, start: &StreamStart, memory: &Arc<MemoryBudget>) -> LargeEvents {
        let start = match start {
            StreamStart::After(token) => Some(token.clone()),
            StreamStart::Now | StreamStart::At(_) => None,
        };
        let memory = MemoryCharge::new(memory, MemoryUser::Stages);
        LargeEvents { are_split, start, waiting: VecDeque::new(), memory, current: None }
    }

    /// Returns how many fragments of a split event the client had already received before it
    /// resumed the stream.
    fn delivered_fragments(&mut self, token: RawDoc<'_>, is_large: bool) -> Result<usize> {
        let Some(start) = self.start.take() else { return Ok(0) };
        let Some(Some(last)) = start.matches_event(&ResumeToken::parse(token)?) else {
            return Ok(0);
        };
        let lacks = match (self.are_split, is_large) {
            (true, true) => {
                return Ok(usize::try_from(last).unwrap_or(usize::MAX).saturating_add(1));
            }
            (false, _) => "has no $changeStreamSplitLargeEvent stage",
            (true, false) => "does not split this event",
        };
        Err(CommandError::new(
            Code::ChangeStreamFatalError,
            format!(
                "cannot resume the change stream after a fragment of a split event: the pipeline \
                 {lacks}"
            ),
        ))
    }

    fn bytes(&self) -> usize {
        self.waiting.iter().map(|part| part.as_bytes().len()).fold(0, usize::saturating_add)
    }
}

impl Stage for LargeEvents {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let is_large = row.doc.as_bytes().len() > EVENT_BYTES_MAX;
        let known = self.delivered_fragments(row.meta, is_large)?;
        if !is_large || !self.are_split {
            return Ok(StageStep::Row(row));
        }
        self.waiting = split(row.doc, &ResumeToken::parse(row.meta)?, EVENT_BYTES_MAX)?;
        self.waiting.drain(..known.min(self.waiting.len()));
        self.resume()
    }

    fn resume(&mut self) -> Result<StageStep<'_>> {
        self.current = self.waiting.pop_front();
        self.memory.hold(self.bytes())?;
        Ok(match &self.current {
            Some(part) => StageStep::RowThenResume(part.as_raw().into()),
            None => StageStep::NoRow(Flow::More),
        })
    }

    fn on_idle(&mut self) -> usize {
        self.current = None;
        self.bytes()
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted.min(1)
    }
}

fn too_large(bytes: usize) -> CommandError {
    CommandError::new(
        Code::BSONObjectTooLarge,
        format!(
            "BSONObj size: {bytes} ({bytes:#x}) is invalid. Size must be between 0 and \
             {EVENT_BYTES_MAX}(16MB)"
        ),
    )
}

/// Packs the fields of an event into fragments of at most `bytes_max`, smallest fields first.
fn split(event: RawDoc<'_>, token: &ResumeToken, bytes_max: usize) -> Result<VecDeque<DocBuf>> {
    let bytes = |field: &RawElement<'_>| 2 + field.key_bytes().len() + field.value_bytes().len();
    let head = HEAD_BYTES + token.to_doc().as_bytes().len();
    let mut fields: Vec<_> = event.iter().filter(|field| field.key() != "_id").collect();
    fields.sort_by_key(|field| (bytes(field), field.key()));
    let mut parts: Vec<Vec<RawElement<'_>>> = Vec::new();
    let mut capacity = 0_usize;
    for field in fields {
        let size = bytes(&field);
        match parts.last_mut().filter(|_| size <= capacity) {
            Some(part) => part.push(field),
            None if size > bytes_max.saturating_sub(head) => return Err(too_large(size)),
            None => {
                capacity = bytes_max.saturating_sub(head);
                parts.push(vec![field]);
            }
        }
        capacity = capacity.saturating_sub(size);
    }
    let of = parts.len();
    let part = |(n, fields): (usize, &Vec<RawElement<'_>>)| {
        let mut b = DocBuilder::new();
        b.append_doc("_id", token.with_fragment(n as u64).to_doc().as_raw());
        b.append_with("splitEvent", |b| {
            b.append_i32("fragment", n as i32 + 1).append_i32("of", of as i32);
        });
        fields.iter().for_each(|field| _ = b.append_element(*field));
        b.finish()
    };
    Ok(parts.iter().enumerate().map(part).collect())
}

#[cfg(test)]
mod tests {
    use super::{EVENT_BYTES_MAX, LargeEvents, split};
    use crate::{EventPosition, ResumeToken, StreamStart};
    use quire_bson::{DocBuf, Document, RawValue, doc};
    use quire_errors::Result;
    use quire_log::Timestamp;
    use quire_memory::MemoryBudget;
    use quire_query::PipelineRow;
    use quire_query::pipeline::{Flow, NoCollections, Stage, StageStep};
    use std::sync::Arc;

    fn token() -> ResumeToken {
        let (time, what) = (Timestamp::new(5, 1), DocBuf::from(&doc! {"operationType": "insert"}));
        let place = EventPosition { time, is_event: true, number: 0, is_invalidation: false };
        ResumeToken::of_event(place, None, what.as_raw())
    }

    fn stage(are_split: bool, start: &StreamStart) -> LargeEvents {
        LargeEvents::new(are_split, start, &Arc::default())
    }

    fn event(bytes: usize) -> DocBuf {
        DocBuf::from(&doc! {
            "_id": token().to_doc().as_raw().to_document(),
            "operationType": "update",
            "fullDocument": {"text": "x".repeat(bytes)},
            "ns": {"db": "db", "coll": "c"},
            "fullDocumentBeforeChange": {"text": "y".repeat(bytes)},
        })
    }

    #[test]
    fn each_field_is_in_one_fragment() {
        let event = event(1000);
        let parts = split(event.as_raw(), &token(), 1500).unwrap();
        let keys = |part: &DocBuf| -> Vec<String> {
            part.as_raw().iter().map(|field| field.key().to_owned()).collect()
        };
        let keys: Vec<_> = parts.iter().map(keys).collect();
        assert_eq!(keys[0], ["_id", "splitEvent", "operationType", "ns", "fullDocument"]);
        assert_eq!(keys[1], ["_id", "splitEvent", "fullDocumentBeforeChange"]);
        assert!(parts.iter().all(|part| part.as_bytes().len() <= 1500));
        assert!(split(event.as_raw(), &token(), 1000).is_err(), "a single field exceeds the limit");
    }

    fn emitted(stage: &mut LargeEvents, event: &DocBuf) -> Result<Vec<Document>> {
        let mut found = Vec::new();
        let mut full = |row: PipelineRow<'_>| {
            let id = row.doc.get("_id").and_then(RawValue::as_document).unwrap().to_document();
            let split = row.doc.get("splitEvent").and_then(RawValue::as_document);
            found.push(doc! {"_id": id, "split": split.map(|split| split.to_document())});
            Ok(Flow::Full)
        };
        let token = token().to_doc();
        let row = PipelineRow { doc: event.as_raw(), meta: token.as_raw() };
        let mut flow = match stage.push(row)? {
            StageStep::Row(row) | StageStep::RowThenResume(row) => full(row)?,
            StageStep::NoRow(flow) => flow,
        };
        while flow == Flow::Full {
            flow = stage.resume_output(&mut full, &mut NoCollections)?;
        }
        Ok(found)
    }

    #[test]
    fn resumes_after_fragment() {
        let (large, small) = (event(EVENT_BYTES_MAX / 2), event(1));
        let all = emitted(&mut stage(true, &StreamStart::Now), &large).unwrap();
        let part = |n: i32| Some(doc! {"fragment": n, "of": 2});
        assert_eq!(all.len(), 2);
        for (n, emitted) in (1..).zip(&all) {
            assert_eq!(emitted.get_document("split").ok().cloned(), part(n));
        }
        for (behind, left) in [(0, 1), (1, 0)] {
            let start = StreamStart::After(token().with_fragment(behind));
            let rest = emitted(&mut stage(true, &start), &large).unwrap();
            assert_eq!(rest, all[2 - left..]);
            for (are_split, event) in [(false, &large), (true, &small), (false, &small)] {
                let refused = emitted(&mut stage(are_split, &start), event).unwrap_err();
                assert_eq!(refused.code().number(), 280);
            }
        }
    }

    #[test]
    fn splits_only_large_events_on_request() {
        let start = StreamStart::After(ResumeToken::of_time(Timestamp::new(1, 1)));
        let expected = [doc! {"_id": token().to_doc().as_raw().to_document(), "split": null}];
        for (are_split, bytes) in [(false, EVENT_BYTES_MAX / 2), (true, 1)] {
            let whole = emitted(&mut stage(are_split, &start), &event(bytes)).unwrap();
            assert_eq!(whole, expected);
        }
    }

    #[test]
    fn waiting_fragments_are_charged_to_memory() {
        let large = event(EVENT_BYTES_MAX / 2);
        let token = token().to_doc();
        let row = PipelineRow { doc: large.as_raw(), meta: token.as_raw() };
        let mut full = |_: PipelineRow<'_>| Ok(Flow::Full);
        let budget = Arc::new(MemoryBudget::new(EVENT_BYTES_MAX));
        let mut stage = LargeEvents::new(true, &StreamStart::Now, &budget);
        assert!(matches!(stage.push(row).unwrap(), StageStep::RowThenResume(_)));
        assert!(budget.used() > EVENT_BYTES_MAX / 2);
        let mut other = LargeEvents::new(true, &StreamStart::Now, &budget);
        assert_eq!(other.push(row).unwrap_err().code().number(), 462);
        assert_eq!(stage.resume_output(&mut full, &mut NoCollections).unwrap(), Flow::Full);
        assert_eq!(budget.used(), 0);
    }
}
