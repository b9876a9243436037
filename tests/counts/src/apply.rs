//! Instruction-count benchmarks for applying log entries: an insert of 1,000 rows of 254 bytes, and
//! an update of a large document.
//!
//! The counts include decoding each entry. They also include building it, which is cheap because
//! its rows are copies of one template.

use crate::requests::texts;
use quire_bson::{DocBuf, doc};
use quire_documents::{
    CollectionId, Documents, Effect, Effects, IndexId, Layout, Namespace, UpdatedRow, id_document,
};
use quire_engine::MemoryEngine;
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, LogIndex, StateMachine, Term, Timestamp};
use std::sync::Arc;

const EFFECTS: u32 = 1000;
/// The offset of the `_id` value in a document, after the length, the type byte and `_id\0`.
const ID_AT: usize = 9;
const COLLECTION: CollectionId = CollectionId(1);

pub(crate) fn apply(times: u32) -> Result<(), String> {
    let mut follower = Follower::new()?;
    let template = template();
    for time in 0..times {
        let first = i64::from(time) * i64::from(EFFECTS);
        follower
            .apply((0..EFFECTS).map(|row| row_of(&template, first + i64::from(row))).collect())?;
    }
    Ok(())
}

pub(crate) fn apply_update(times: u32) -> Result<(), String> {
    let mut follower = Follower::new()?;
    let doc = DocBuf::from(&texts(0, 163));
    let (row_key, id) = (1_u64.to_be_bytes().to_vec(), id_document(doc.as_raw()));
    let (id, bytes) = (id.ok_or("the document has no _id")?, doc.as_bytes().len());
    let (collection, doc, partial) = (COLLECTION, doc.into(), Vec::new());
    follower.apply(vec![Effect::InsertRow { collection, revision: Timestamp(1), doc, partial }])?;
    for seen in 1..=u64::from(times) {
        follower.apply(vec![Effect::UpdateRow {
            collection,
            row_key: row_key.clone(),
            revision: Timestamp(seen + 1),
            difference: DocBuf::from(&doc! { "u": { "n": seen.cast_signed() } }),
            partial: Vec::new(),
            row: UpdatedRow::Patched { seen: Timestamp(seen), bytes, id: id.clone(), result: None },
        }])?;
    }
    Ok(())
}

struct Follower {
    documents: Documents,
    next: u64,
}

impl Follower {
    fn new() -> Result<Follower, String> {
        let engine = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
        let documents = Documents::open(engine).map_err(|error| error.to_string())?;
        let mut follower = Follower { documents, next: 1 };
        follower.apply(vec![Effect::CreateCollection {
            id: COLLECTION,
            namespace: Namespace::new("test", "c").map_err(|error| error.to_string())?,
            uuid: [7; 16],
            options: DocBuf::new(),
            layout: Layout::ByRecordId,
            id_index: IndexId(1),
        }])?;
        Ok(follower)
    }

    fn apply(&mut self, effects: Vec<Effect>) -> Result<(), String> {
        let effects = Effects { wall_millis: 1_767_225_600_000, effects, ..Effects::default() };
        let entry = Entry {
            index: LogIndex(self.next),
            term: Term(1),
            timestamp: Timestamp::new(1_767_225_600, u32::try_from(self.next).unwrap_or(0)),
            kind: EntryKind::Effects,
            payload: effects.encode(),
        };
        self.next += 1;
        self.documents.apply(&[entry]).map_err(|fatal| fatal.reason)
    }
}

fn template() -> Vec<u8> {
    let document = doc! {
        "_id": 0_i64, "user": "user00000001", "status": "closed", "age": 46, "qty": 7,
        "note": "gift express fragile return invoice pickup weekly bulk ".repeat(3),
    };
    DocBuf::from(&document).into_bytes()
}

fn row_of(template: &[u8], id: i64) -> Effect {
    let mut bytes = template.to_vec();
    if let Some(place) = bytes.get_mut(ID_AT..ID_AT + 8) {
        place.copy_from_slice(&id.to_le_bytes());
    }
    Effect::InsertRow {
        collection: COLLECTION,
        revision: Timestamp::new(1_767_225_600, u32::try_from(id).unwrap_or(0)),
        doc: DocBuf::from_validated(bytes).into(),
        partial: Vec::new(),
    }
}
