//! Golden tests of the storage format: each script lists the storage keys that a row or catalog
//! change adds, modifies or deletes.
//!
//! One script command is one log entry; ` & ` separates several changes within it.

mod key_format;

use crate::script;
use key_format::KeyValueNames;
use quire_bson::{Bson, DocBuf, difference};
use quire_documents::{
    Collection, Direction, Documents, Effect, Effects, Index, IndexEntryBatch, IndexId, Layout,
    Namespace, Range, SessionKey, StatementResult, Statements, TransactionPart, UpdatedRow,
    id_document, keys_of,
};
use quire_engine::{Engine, KeyRange, MemoryEngine, Space};
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, LogIndex, StateMachine, Term, Timestamp};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

#[test]
fn effect_keys_match_golden_files() {
    script::check_all("effects", || {
        let mut store = Store::new();
        move |command| store.run(command)
    });
}

type Contents = BTreeMap<(u8, Vec<u8>), Vec<u8>>;

struct Store {
    engine: Arc<MemoryEngine>,
    documents: Documents,
    contents: Contents,
    values: KeyValueNames,
    entries: u64,
    /// The simulated leader's clock, incremented for each row or catalog change.
    time: u64,
}

impl Store {
    fn new() -> Store {
        let engine = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
        let documents = Documents::open(engine.clone()).unwrap();
        let contents = contents(&engine);
        Store { engine, documents, contents, values: KeyValueNames::new(), entries: 0, time: 0 }
    }

    fn run(&mut self, command: &str) -> String {
        let before = self.documents.view();
        if command == "open" {
            self.contents.clear();
        } else {
            let effects = command.split(" & ").map(|effect| self.effect(effect)).collect();
            self.apply(effects);
        }
        let now = contents(&self.engine);
        let after = self.documents.view();
        let names =
            key_format::KeyFormatter { before: &before, after: &after, values: &self.values };
        let mut output = String::new();
        let all: BTreeMap<_, _> = self.contents.iter().chain(&now).collect();
        for ((space, key), _) in all {
            let qualified_key = (*space, key.clone());
            let (was, is) = (self.contents.get(&qualified_key), now.get(&qualified_key));
            let (name, value) = names.key(KeySpace::ALL[usize::from(*space)], key);
            match (was, is) {
                (None, Some(_)) => output += &format!("+ {name}{value}\n"),
                (Some(_), None) => output += &format!("- {name}\n"),
                (was, is) if was != is => output += &format!("~ {name}{value}\n"),
                _ => {}
            }
        }
        self.contents = now;
        output
    }

    fn apply(&mut self, effects: Vec<Effect>) {
        self.entries += 1;
        let effects = Effects { effects, ..Effects::default() };
        let entry = Entry {
            index: LogIndex(self.entries),
            term: Term(1),
            timestamp: Timestamp(self.time),
            kind: EntryKind::Effects,
            payload: effects.encode(),
        };
        self.documents.apply(&[entry]).unwrap();
    }

    /// Parses a script command into the row or catalog change that a leader would log.
    fn effect(&mut self, command: &str) -> Effect {
        self.time += 1;
        let (verb, rest) = command.split_once(' ').unwrap();
        let (name, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        let revision = Timestamp(self.time);
        match verb {
            "create" => return self.create(name, rest),
            "record" => return record(name, rest, revision),
            "remove-session" => return Effect::RemoveSession { session: session(name), revision },
            "stage" => return stage(name, rest),
            "publish" => return Effect::PublishParts { parts: name.parse().unwrap() },
            _ => {}
        }
        let found = self.documents.catalog().find(&Namespace::parse(name).unwrap()).cloned();
        let target = found.unwrap_or_else(|| panic!("unknown collection: {name}"));
        let collection = target.id;
        let index = |name: &str| target.index_by_name(name).unwrap().id;
        match verb {
            "drop" => Effect::DropCollection { id: collection },
            "create-index" => {
                let id = self.documents.catalog().next_ids().index;
                Effect::CreateIndex { collection, id, spec: self.document(rest) }
            }
            "index-entries" => {
                let entries = self.entries(&target, target.index_by_name(rest).unwrap());
                Effect::IndexEntries { collection, index: index(rest), entries }
            }
            "index-ready" => Effect::IndexReady { collection, index: index(rest) },
            "drop-index" => Effect::DropIndex { collection, index: index(rest) },
            "insert" => Effect::InsertRow {
                collection,
                revision,
                doc: self.document(rest).into(),
                partial: vec![],
            },
            "replace" => {
                let doc = self.document(rest);
                let row_key = self.row_key(&target, &doc);
                Effect::ReplaceRow {
                    collection,
                    row_key,
                    revision,
                    doc: doc.into(),
                    partial: vec![],
                    before: None,
                }
            }
            "update" => self.update(&target, revision, rest),
            "delete" => {
                let id = self.document(rest);
                let row_key = self.row_key(&target, &id);
                Effect::DeleteRow { collection, row_key, revision, id: Some(id), before: None }
            }
            _ => panic!("unknown effect: {verb}"),
        }
    }

    /// Returns the key of the stored row that has the document's `_id`.
    fn row_key(&self, target: &Collection, doc: &DocBuf) -> Vec<u8> {
        let id_key = target.id_key(doc.as_raw().get("_id").unwrap());
        match target.stored_id_index() {
            Some(index) => self.documents.view().record_id(index, &id_key).unwrap().unwrap().into(),
            None => id_key,
        }
    }

    fn update(&mut self, target: &Collection, revision: Timestamp, json: &str) -> Effect {
        let doc = self.document(json);
        let row_key = self.row_key(target, &doc);
        let mut update = None;
        let mut visit = |row: quire_documents::Row<'_>| {
            update = Some((row.revision, difference::between(row.doc, doc.as_raw())));
        };
        self.documents.view().get_row(target.id, &row_key, &mut visit).unwrap();
        let (seen, difference) = update.unwrap_or_else(|| panic!("row not found: {json}"));
        let (bytes, id) = (doc.as_bytes().len(), id_document(doc.as_raw()).unwrap());
        let row = UpdatedRow::Patched { seen, bytes, id, result: None };
        let (collection, partial) = (target.id, Vec::new());
        Effect::UpdateRow { collection, row_key, revision, difference, partial, row }
    }

    fn create(&self, name: &str, layout: &str) -> Effect {
        let ids = self.documents.catalog().next_ids();
        Effect::CreateCollection {
            id: ids.collection,
            namespace: Namespace::parse(name).unwrap(),
            uuid: [0; 16],
            options: DocBuf::new(),
            layout: if layout == "clustered" { Layout::ById } else { Layout::ByRecordId },
            id_index: IndexId(ids.index.0),
        }
    }

    fn document(&mut self, json: &str) -> DocBuf {
        let json = serde_json::from_str(json).unwrap_or_else(|error| panic!("{json}: {error}"));
        let Bson::Document(document) = bson(&json) else { panic!("{json}: not a document") };
        let document = DocBuf::from(&document);
        self.values.learn(document.as_raw());
        document
    }

    fn entries(&self, collection: &Collection, index: &Index) -> IndexEntryBatch {
        let mut entries = IndexEntryBatch::default();
        let mut visit = |key: &[u8], row: quire_documents::Row<'_>| {
            entries.push_row(&keys_of(index, row.doc).unwrap(), key);
            ControlFlow::Continue(())
        };
        let view = self.documents.view();
        view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut visit).unwrap();
        entries
    }
}

fn contents(engine: &MemoryEngine) -> Contents {
    let mut found = Contents::new();
    let snapshot = engine.snapshot();
    for space in KeySpace::ALL.map(KeySpace::number) {
        let mut visit = |key: &[u8], value: &[u8]| {
            found.insert((space, key.to_vec()), value.to_vec());
            ControlFlow::Continue(())
        };
        snapshot.scan(Space(space), KeyRange::ALL, Direction::Forward, &mut visit).unwrap();
    }
    found
}

fn session(number: &str) -> SessionKey {
    SessionKey { id: [number.parse().unwrap(); 16], user: [0; 32] }
}

/// Parses `record SESSION TXN_NUMBER STATEMENT_ID`, which records a retryable insert.
fn record(name: &str, rest: &str, revision: Timestamp) -> Effect {
    let (number, first) = rest.split_once(' ').unwrap();
    let result = StatementResult::Inserted;
    let statements = vec![Statements { first: first.parse().unwrap(), count: 1, result }];
    let txn_number = number.parse().unwrap();
    Effect::RecordStatements { session: session(name), txn_number, revision, statements }
}

/// Parses `stage SESSION N`, which marks the entry as part of a large transaction whose earlier
/// parts hold `N` changes.
fn stage(name: &str, before: &str) -> Effect {
    let before = before.parse().unwrap();
    Effect::StagePart(TransactionPart {
        session: session(name),
        txn_number: 1,
        commit: Timestamp::ZERO,
        effects_before: before,
        operations_before: before,
        time_before: Timestamp::ZERO,
    })
}

/// Converts JSON to BSON. Integers become int32, and fields are sorted by name.
fn bson(json: &Value) -> Bson {
    match json {
        Value::Null => Bson::Null,
        Value::Bool(flag) => Bson::Boolean(*flag),
        Value::Number(number) => Bson::Int32(number.as_i64().unwrap().try_into().unwrap()),
        Value::String(text) => Bson::String(text.clone()),
        Value::Array(items) => Bson::Array(items.iter().map(bson).collect()),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| (name.clone(), bson(value)));
            Bson::Document(fields.collect())
        }
    }
}
