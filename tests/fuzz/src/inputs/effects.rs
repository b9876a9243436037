//! Generates the row and catalog changes of log entries for fuzzing. Uses few collections, rows and
//! indexes, so that changes collide.

use super::{Choices, stored, text};
use crate::state::COLLECTION;
use quire_bson::{Bson, DocBuf, Document, RawValue, difference, doc};
use quire_documents::{
    CollectionId, Effect, FindAndModifyChange, IndexEntryBatch, IndexId, Layout, Namespace,
    PriorRow, SessionKey, StatementResult, Statements, TransactionPart, UpdatedRow, id_row_key,
};
use quire_log::Timestamp;

pub fn layout(choices: &mut Choices<'_>) -> Layout {
    choices.pick(&[Layout::ById, Layout::ByRecordId, Layout::View])
}

pub fn effect(choices: &mut Choices<'_>) -> Effect {
    let collection = if choices.one_in(8) { collection(choices) } else { COLLECTION };
    let revision = revision(choices);
    match choices.below(20) {
        0..6 => Effect::InsertRow {
            collection,
            revision,
            doc: document(choices).into(),
            partial: partial(choices),
        },
        6 | 7 => Effect::ReplaceRow {
            collection,
            row_key: row_key(choices),
            revision,
            doc: document(choices).into(),
            partial: partial(choices),
            before: before(choices),
        },
        8 => Effect::UpdateRow {
            collection,
            row_key: row_key(choices),
            revision,
            difference: difference(choices),
            partial: partial(choices),
            row: updated_row(choices),
        },
        9 | 10 => Effect::DeleteRow {
            collection,
            row_key: row_key(choices),
            revision,
            id: choices.one_in(2).then(|| document(choices)),
            before: before(choices),
        },
        11 | 12 => {
            Effect::IndexEntries { collection, index: index(choices), entries: entries(choices) }
        }
        13 => session_effect(choices, revision),
        _ => catalog_effect(choices, collection),
    }
}

fn catalog_effect(choices: &mut Choices<'_>, collection: CollectionId) -> Effect {
    let index = index(choices);
    match choices.below(11) {
        0 => create_index(choices),
        1 => Effect::IndexReady { collection, index },
        2 => Effect::DropIndex { collection, index },
        3 => Effect::ModifyIndex { collection, index, spec: spec(choices) },
        4 => Effect::DropCollection { id: collection },
        5 => Effect::ModifyCollection { id: collection, options: options(choices) },
        6 => Effect::RenameCollection {
            id: collection,
            to: namespace(choices),
            drop_target: choices.one_in(2).then(|| self::collection(choices)),
        },
        7 => Effect::Noop { note: document(choices) },
        8 => Effect::PreImage { collection, doc: document(choices).into() },
        9 => Effect::DropDatabase { name: namespace(choices).database().into() },
        _ => Effect::CreateCollection {
            id: self::collection(choices),
            namespace: namespace(choices),
            uuid: [choices.byte(); 16],
            options: options(choices),
            layout: self::layout(choices),
            id_index: index,
        },
    }
}

fn session_effect(choices: &mut Choices<'_>, revision: Timestamp) -> Effect {
    let session = SessionKey { id: [choices.byte() % 2; 16], user: [0; 32] };
    if choices.one_in(4) {
        // Derive the choice from the timestamp: consuming another byte would change the meaning of
        // existing corpus inputs.
        return match revision.increment() % 4 {
            0 => Effect::StagePart(part(session, revision)),
            1 => Effect::PublishParts { parts: 1 + u32::from(session.id[0]) },
            _ => Effect::RemoveSession { session, revision },
        };
    }
    let statements = choices.some(3, |choices| Statements {
        first: choices.pick(&[0, 1, 2, i32::MAX, -1]),
        count: choices.pick(&[1, 0, 2, u32::MAX]),
        result: match choices.below(4) {
            0 => StatementResult::Inserted,
            1 => StatementResult::Deleted,
            2 => StatementResult::Upserted(document(choices)),
            _ => StatementResult::FindAndModify {
                change: FindAndModifyChange::Updated,
                after: true,
                reply: document(choices),
            },
        },
    });
    Effect::RecordStatements {
        session,
        txn_number: choices.pick(&[1, 2, 0, i64::MAX, -1]),
        revision,
        statements,
    }
}

fn part(session: SessionKey, commit: Timestamp) -> TransactionPart {
    let before = u64::from(session.id[0]);
    TransactionPart {
        session,
        txn_number: 1,
        commit,
        effects_before: before,
        operations_before: before,
        time_before: commit,
    }
}

fn collection(choices: &mut Choices<'_>) -> CollectionId {
    CollectionId(choices.pick(&[1, 2, 3, 0, u32::MAX, u32::MAX - 1]))
}

fn index(choices: &mut Choices<'_>) -> IndexId {
    IndexId(choices.pick(&[2, 1, 3, 0, u32::MAX, u32::MAX - 1]))
}

fn revision(choices: &mut Choices<'_>) -> Timestamp {
    match choices.one_in(16) {
        true => Timestamp(choices.pick(&[0, u64::MAX, 1])),
        false => Timestamp::new(1, choices.below(16) as u32),
    }
}

fn row_key(choices: &mut Choices<'_>) -> Vec<u8> {
    match choices.below(8) {
        6 => revision(choices).0.to_be_bytes().to_vec(),
        7 => choices.some(12, Choices::byte),
        id => id_row_key(RawValue::Int32(id as i32)),
    }
}

fn rows(choices: &mut Choices<'_>) -> Vec<(Vec<u8>, Timestamp)> {
    choices.some(4, |choices| (row_key(choices), revision(choices)))
}

/// Returns index entries whose keys have one field.
fn entries(choices: &mut Choices<'_>) -> IndexEntryBatch {
    let mut entries = IndexEntryBatch::default();
    for (row_key, revision) in rows(choices) {
        entries.multikey |= revision.increment() % 2;
        entries.push(&row_key.repeat(2), &[]);
    }
    entries
}

fn partial(choices: &mut Choices<'_>) -> Vec<IndexId> {
    if choices.one_in(4) { vec![index(choices)] } else { Vec::new() }
}

fn before(choices: &mut Choices<'_>) -> Option<PriorRow> {
    let lies = choices.one_in(8);
    lies.then(|| PriorRow {
        bytes: choices.pick(&[10, 0, usize::MAX]),
        inserted_at: revision(choices),
    })
}

fn difference(choices: &mut Choices<'_>) -> DocBuf {
    let (one, other) = (document(choices), document(choices));
    if choices.one_in(4) { one } else { difference::between(one.as_raw(), other.as_raw()) }
}

fn updated_row(choices: &mut Choices<'_>) -> UpdatedRow {
    let doc = document(choices);
    if choices.one_in(2) {
        let (bytes, seen) = (doc.as_bytes().len(), revision(choices));
        return UpdatedRow::Patched { seen, bytes, id: doc, result: None };
    }
    let (bytes, inserted_at) = (choices.pick(&[10, 0, usize::MAX]), revision(choices));
    UpdatedRow::Full { doc: doc.into(), before: PriorRow { bytes, inserted_at } }
}

fn document(choices: &mut Choices<'_>) -> DocBuf {
    let id = choices.below(6) as i32;
    let mut document = stored(choices, id);
    if choices.one_in(16) {
        document.remove("_id");
    }
    DocBuf::from(&document)
}

pub fn create_index(choices: &mut Choices<'_>) -> Effect {
    Effect::CreateIndex { collection: COLLECTION, id: index(choices), spec: spec(choices) }
}

fn spec(choices: &mut Choices<'_>) -> DocBuf {
    let direction: Bson = match choices.below(6) {
        3 => (-1).into(),
        4 => "hashed".into(),
        5 => "2dsphere".into(),
        _ => 1.into(),
    };
    let key = doc! { choices.pick(&["a", "a.b", "b", "_id", "$**"]): direction, choices.pick(&["c", "a.0"]): 1 };
    let name = choices.pick(&["i", "j", "_id_"]);
    let mut spec = doc! { "v": 2, "key": key, "name": name };
    for flag in ["unique", "sparse", "hidden", "partialFilterExpression"] {
        if choices.one_in(8) {
            let value =
                if flag.starts_with('p') { Document::new().into() } else { Bson::Boolean(true) };
            spec.insert(flag, value);
        }
    }
    DocBuf::from(&spec)
}

fn options(choices: &mut Choices<'_>) -> DocBuf {
    let options = match choices.below(4) {
        0 => doc! {},
        1 => doc! { "capped": true, "size": 4096, "max": choices.below(4) as i32 },
        2 => doc! { "collation": { "locale": text(choices) } },
        _ => doc! { "viewOn": "c", "pipeline": [] },
    };
    DocBuf::from(&options)
}

fn namespace(choices: &mut Choices<'_>) -> Namespace {
    Namespace::new("d", choices.pick(&["c", "e", "system.x"])).expect("a name")
}
