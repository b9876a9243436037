//! Human-readable formatting of storage keys.

use quire_bson::{RawDoc, RawValue, shell_text, shell_value};
use quire_documents::{
    Collection, CollectionId, Index, IndexState, IndexStorage, Layout, ReadView, SessionKey,
};
use quire_keys::{Key, KeySpace, SESSION_BYTES, encode_value, encode_value_descending, skip_value};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

/// Maps encoded key bytes to the values used in a script, because the key encoding is not
/// reversible.
pub struct KeyValueNames(BTreeMap<Vec<u8>, String>);

impl KeyValueNames {
    pub fn new() -> KeyValueNames {
        let mut values = KeyValueNames(BTreeMap::new());
        values.learn_value(RawValue::Null);
        values.learn_value(RawValue::Undefined);
        values
    }

    pub fn learn(&mut self, document: RawDoc<'_>) {
        document.iter().for_each(|element| self.learn_value(element.value()));
    }

    fn learn_value(&mut self, value: RawValue<'_>) {
        for encode in [encode_value, encode_value_descending] {
            let mut bytes = Vec::new();
            encode(&mut bytes, value);
            self.0.insert(bytes, shell_value(value));
        }
        if let RawValue::Document(inner) | RawValue::Array(inner) = value {
            self.learn(inner);
        }
    }

    fn next(&self, bytes: &mut &[u8]) -> String {
        let (value, rest) = bytes.split_at(skip_value(bytes).unwrap_or(bytes.len()));
        *bytes = rest;
        self.0.get(value).cloned().unwrap_or_else(|| format!("{value:02x?}"))
    }
}

/// Formats storage keys, looking up the names of deleted objects in `before`.
pub struct KeyFormatter<'a> {
    pub before: &'a ReadView,
    pub after: &'a ReadView,
    pub values: &'a KeyValueNames,
}

impl KeyFormatter<'_> {
    pub fn key(&self, space: KeySpace, bytes: &[u8]) -> (String, String) {
        match Key::decode(space, bytes).expect("a known key") {
            Key::FormatVersion => ("format version".to_owned(), String::new()),
            Key::Applied => {
                let applied = self.after.applied().unwrap();
                (
                    "applied".to_owned(),
                    format!(" = entry {} of term {}", applied.index, applied.term),
                )
            }
            Key::Counters => {
                let ids = self.after.catalog().next_ids();
                let text = format!(" = collection {}, index {}", ids.collection, ids.index);
                ("next ids".to_owned(), text)
            }
            Key::Collection { collection } => {
                let after = self.after.catalog().collection(CollectionId(collection));
                let text = after.map_or_else(String::new, |after| catalog_record(after));
                (format!("catalog {}", self.collection(collection).namespace), text)
            }
            Key::Counts { collection } => {
                let counts = self.after.counts(CollectionId(collection)).unwrap();
                let text = format!(" = documents {}, bytes {}", counts.documents, counts.bytes);
                (format!("counts {}", self.collection(collection).namespace), text)
            }
            Key::Row { collection, row_key } => self.row(&self.collection(collection), row_key),
            Key::Index { index, entry } => (self.entry(index, entry), String::new()),
            Key::Session { session } => self.session(session),
            Key::SessionPart { session, part } => {
                (format!("session {} part {part}", session[0]), " = more statements".to_owned())
            }
            Key::DeferredChange { key, .. } => {
                (format!("deferred change {key:02x?}"), String::new())
            }
            Key::StagedEntry { index } => (format!("staged entry {index}"), String::new()),
            other => (format!("{other:?}"), String::new()),
        }
    }

    fn collection(&self, id: u32) -> Arc<Collection> {
        let id = CollectionId(id);
        let find = |view: &ReadView| view.catalog().collection(id).cloned();
        find(self.after).or_else(|| find(self.before)).expect("a collection")
    }

    fn index(&self, id: u32) -> (Arc<Collection>, Arc<Index>) {
        let find = |view: &ReadView| {
            let mut all = view.catalog().collections().flat_map(|collection| {
                collection.indexes.iter().map(move |index| (collection.clone(), index.clone()))
            });
            all.find(|(_, index)| index.id.0 == id)
        };
        find(self.after).or_else(|| find(self.before)).expect("an index")
    }

    fn row(&self, collection: &Collection, row_key: &[u8]) -> (String, String) {
        let name = format!("row {} {}", collection.namespace, self.row_key(collection, row_key));
        let mut text = String::new();
        let mut visit = |row: quire_documents::Row<'_>| {
            write!(text, " = {} written @{}", shell_text(row.doc), row.revision.0).unwrap();
            if row.inserted_at != row.revision {
                write!(text, ", inserted @{}", row.inserted_at.0).unwrap();
            }
        };
        self.after.get_row(collection.id, row_key, &mut visit).unwrap();
        (name, text)
    }

    fn row_key(&self, collection: &Collection, mut row_key: &[u8]) -> String {
        match row_key.try_into() {
            Ok(time) if collection.layout == Layout::ByRecordId => {
                format!("@{}", u64::from_be_bytes(time))
            }
            _ => self.values.next(&mut row_key),
        }
    }

    fn entry(&self, id: u32, mut entry: &[u8]) -> String {
        let (collection, index) = self.index(id);
        let mut name = format!("index {} {}", collection.namespace, index.spec.name);
        if index.is_on_id() {
            let stored = |view: &ReadView| view.record_id(&index, entry).unwrap();
            let record_id = stored(self.after).or_else(|| stored(self.before)).expect("an entry");
            let row_key = self.row_key(&collection, &record_id);
            return format!("{name} {} -> {row_key}", self.values.next(&mut entry));
        }
        for _ in &index.spec.fields {
            write!(name, " {}", self.values.next(&mut entry)).unwrap();
        }
        format!("{name} -> {}", self.row_key(&collection, entry))
    }

    fn session(&self, bytes: &[u8; SESSION_BYTES]) -> (String, String) {
        let number = bytes[0];
        let session = SessionKey { id: [number; 16], user: [0; 32] };
        let header = self.after.session_header(&session).unwrap();
        let text = header.map_or_else(String::new, |header| {
            let (txn_number, revision) = (header.txn_number, header.revision.0);
            let record = self.after.session_record(&session, header).unwrap();
            let done = (0..9).filter_map(|id| Some(format!("{id} {:?}", record.result(id)?)));
            let done = done.collect::<Vec<_>>().join(", ");
            format!(" = txnNumber {txn_number}, last write @{revision}; statements {done}")
        });
        (format!("session {number}"), text)
    }
}

fn catalog_record(collection: &Collection) -> String {
    let mut text = format!(" = version {}", collection.version);
    for index in &collection.indexes {
        let state = match (index.storage, index.state) {
            (IndexStorage::Rows, _) => "clustered",
            (_, IndexState::Building) => "building",
            (_, IndexState::Ready) => "ready",
        };
        write!(text, "; {} {state}", index.spec.name).unwrap();
        for (n, field) in index.spec.fields.iter().enumerate() {
            if index.is_field_multikey(n) {
                write!(text, ", multikey on {}", field.path).unwrap();
            }
        }
    }
    text
}
