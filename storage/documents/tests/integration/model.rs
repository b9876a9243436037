//! Model-based test of the state machine against a plain map.
//!
//! A simulated leader generates valid row and catalog changes from the model. The rows must match
//! the model and be found by `_id`, every collection must validate, and the stored bytes must
//! not depend on batching, crashes or snapshot installation.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;
use quire_bson::{DocBuf, Document, difference, doc};
use quire_documents::{
    Catalog, Collection, CollectionId, Direction, Documents, Effect, Effects, Index,
    IndexEntryBatch, IndexId, Layout, Namespace, PriorRow, Range, ReadView, SessionKey,
    StatementResult, Statements, UpdatedRow, id_document, keys_of,
};
use quire_engine::{Engine, KeyRange, MemoryEngine, Read, Space};
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, LogIndex, SnapshotExport, StateMachine, Term, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

/// An action of the simulated leader. Its `usize` fields pick an existing collection, row or index,
/// modulo their count.
#[derive(Clone, Debug)]
enum Action {
    Create {
        clustered: bool,
    },
    Drop(usize),
    Rename {
        from: usize,
        over: Option<usize>,
    },
    Insert {
        collection: usize,
        shape: u8,
        value: i32,
    },
    Replace {
        row: usize,
        shape: u8,
        value: i32,
    },
    Delete {
        row: usize,
    },
    CreateIndex {
        collection: usize,
        kind: usize,
    },
    DropIndex {
        collection: usize,
        index: usize,
    },
    /// Scans a collection for an index build. A later `Build` action proposes the scanned rows.
    Scan {
        collection: usize,
    },
    Build {
        ready: bool,
    },
    Session {
        session: u8,
        record: Option<u8>,
    },
}

fn action() -> impl Strategy<Value = Action> {
    let n = any::<usize>;
    prop_oneof![
        1 => any::<bool>().prop_map(|clustered| Action::Create { clustered }),
        1 => n().prop_map(Action::Drop),
        1 => (n(), proptest::option::of(n()))
            .prop_map(|(from, over)| Action::Rename { from, over }),
        10 => (n(), any::<u8>(), 0..50).prop_map(
            |(collection, shape, value)| Action::Insert { collection, shape, value }),
        8 => (n(), any::<u8>(), 0..50)
            .prop_map(|(row, shape, value)| Action::Replace { row, shape, value }),
        4 => n().prop_map(|row| Action::Delete { row }),
        2 => (n(), n()).prop_map(|(collection, kind)| Action::CreateIndex { collection, kind }),
        1 => (n(), n()).prop_map(|(collection, index)| Action::DropIndex { collection, index }),
        2 => n().prop_map(|collection| Action::Scan { collection }),
        2 => any::<bool>().prop_map(|ready| Action::Build { ready }),
        3 => (0..3_u8, proptest::option::weighted(0.9, any::<u8>()))
            .prop_map(|(session, record)| Action::Session { session, record }),
    ]
}

/// A background index build that has scanned rows but has not yet proposed the log entry that
/// indexes them.
#[derive(Clone)]
struct Build {
    collection: CollectionId,
    rows: Vec<(Vec<u8>, Timestamp)>,
}

#[derive(Clone, Debug, PartialEq)]
struct ModelRow {
    revision: Timestamp,
    inserted_at: Timestamp,
    doc: Document,
}

type Rows = BTreeMap<Vec<u8>, ModelRow>;

/// The simulated leader: the model state and the changes proposed to the log so far.
#[derive(Default)]
struct Leader {
    catalog: Catalog,
    rows: BTreeMap<CollectionId, Rows>,
    /// Each session's latest transaction number and statement results.
    sessions: BTreeMap<u8, (i64, Vec<StatementResult>)>,
    builds: Vec<Build>,
    clock: u64,
    effects: Vec<Effect>,
}

impl Leader {
    fn act(&mut self, action: &Action) {
        self.clock += 1;
        match action {
            Action::Create { clustered } => self.create(*clustered),
            Action::Drop(n) => {
                if let Some(id) = self.pick(*n) {
                    self.rows.remove(&id);
                    self.propose(Effect::DropCollection { id });
                }
            }
            Action::Rename { from, over } => self.rename(*from, *over),
            Action::Insert { collection, shape, value } => {
                if let Some(id) = self.pick(*collection) {
                    let key = i32::try_from(self.clock).unwrap_or_default();
                    // Insert some rows out of key order.
                    let key = if value % 5 == 0 { -key } else { key };
                    self.write(id, None, document(key, *shape, *value));
                }
            }
            Action::Replace { row, shape, value } => {
                if let Some((id, key, old)) = self.pick_row(*row) {
                    let own = old.doc.get_i32("_id").unwrap_or_default();
                    self.write(id, Some(key), document(own, *shape, *value));
                }
            }
            Action::Delete { row } => {
                if let Some((collection, row_key, old)) = self.pick_row(*row) {
                    self.rows.entry(collection).or_default().remove(&row_key);
                    let (revision, before) = (Timestamp(self.clock), self.prior_row(&old));
                    self.propose(Effect::DeleteRow {
                        collection,
                        row_key,
                        revision,
                        id: id_document(DocBuf::from(&old.doc).as_raw()),
                        before,
                    });
                }
            }
            Action::CreateIndex { collection, kind } => self.create_index(*collection, *kind),
            Action::DropIndex { collection, index } => self.drop_index(*collection, *index),
            Action::Scan { collection } => {
                if let Some(id) = self.pick(*collection) {
                    let rows = self.rows.get(&id).into_iter().flatten();
                    let rows = rows.map(|(key, row)| (key.clone(), row.revision)).collect();
                    self.builds.push(Build { collection: id, rows });
                }
            }
            Action::Build { ready } => self.build(*ready),
            Action::Session { session, record } => {
                self.record(*session, *record);
            }
        }
    }

    fn propose(&mut self, effect: Effect) {
        self.catalog.change(&effect).unwrap();
        self.effects.push(effect);
    }

    fn pick(&self, n: usize) -> Option<CollectionId> {
        let ids: Vec<_> = self.catalog.collections().map(|collection| collection.id).collect();
        ids.get(n.checked_rem(ids.len())?).copied()
    }

    fn pick_row(&self, n: usize) -> Option<(CollectionId, Vec<u8>, ModelRow)> {
        let all = self.rows.iter().flat_map(|(id, rows)| rows.iter().map(move |row| (id, row)));
        let all: Vec<_> = all.collect();
        let (id, (key, row)) = all.get(n.checked_rem(all.len())?)?;
        Some((**id, (*key).clone(), (*row).clone()))
    }

    /// Returns `None` half of the time, to test entries that lack the previous row's metadata.
    fn prior_row(&self, before: &ModelRow) -> Option<PriorRow> {
        let (bytes, inserted_at) = (DocBuf::from(&before.doc).as_bytes().len(), before.inserted_at);
        self.clock.is_multiple_of(2).then_some(PriorRow { bytes, inserted_at })
    }

    /// Records a statement under the current or a new transaction number, or removes the session.
    fn record(&mut self, n: u8, record: Option<u8>) {
        let (session, revision) = (session_key(n), Timestamp(self.clock));
        let Some(byte) = record else {
            self.sessions.remove(&n);
            return self.propose(Effect::RemoveSession { session, revision });
        };
        let (number, results) = self.sessions.entry(n).or_insert((0, Vec::new()));
        if byte % 5 == 0 {
            *number += 1;
            results.clear();
        }
        let result = match byte % 3 {
            0 => StatementResult::Updated,
            1 => StatementResult::Deleted,
            _ => StatementResult::Upserted(DocBuf::from(&doc! { "_id": "x".repeat(2000) })),
        };
        let first = i32::try_from(results.len()).unwrap();
        results.push(result.clone());
        let statements = vec![Statements { first, count: 1, result }];
        let txn_number = *number;
        self.propose(Effect::RecordStatements { session, txn_number, revision, statements });
    }

    fn create(&mut self, clustered: bool) {
        let ids = self.catalog.next_ids();
        self.propose(Effect::CreateCollection {
            id: ids.collection,
            namespace: Namespace::new("db", &format!("c{}", ids.collection)).unwrap(),
            uuid: [7; 16],
            options: DocBuf::new(),
            layout: if clustered { Layout::ById } else { Layout::ByRecordId },
            id_index: ids.index,
        });
        self.rows.insert(ids.collection, Rows::new());
    }

    fn rename(&mut self, from: usize, over: Option<usize>) {
        let Some(id) = self.pick(from) else { return };
        let target = over.and_then(|n| self.pick(n)).filter(|target| *target != id);
        let to = match target.and_then(|target| self.catalog.collection(target)) {
            Some(target) => target.namespace.clone(),
            None => Namespace::new("other", &format!("r{}", self.clock)).unwrap(),
        };
        if let Some(target) = target {
            self.rows.remove(&target);
        }
        self.propose(Effect::RenameCollection { id, to, drop_target: target });
    }

    fn write(&mut self, id: CollectionId, row_key: Option<Vec<u8>>, doc: Document) {
        let revision = Timestamp(self.clock);
        let Some(collection) = self.catalog.collection(id) else { return };
        let bytes = DocBuf::from(&doc);
        let wanting = collection.indexes.iter().filter(|index| matches_partial_filter(index, &doc));
        let partial: Vec<IndexId> = wanting.map(|index| index.id).collect();
        let key = row_key.clone().unwrap_or_else(|| collection.row_key(bytes.as_raw(), revision));
        let rows = self.rows.entry(id).or_default();
        let inserted_at = rows.get(&key).map_or(revision, |before| before.inserted_at);
        let before = rows.insert(key, ModelRow { revision, inserted_at, doc });
        self.propose(match row_key.zip(before) {
            None => Effect::InsertRow { collection: id, revision, doc: bytes.into(), partial },
            Some((row_key, before)) => self.change(id, row_key, revision, (before, bytes), partial),
        });
    }

    fn change(
        &self,
        collection: CollectionId,
        row_key: Vec<u8>,
        revision: Timestamp,
        (before, doc): (ModelRow, DocBuf),
        partial: Vec<IndexId>,
    ) -> Effect {
        let old = DocBuf::from(&before.doc);
        let difference = difference::between(old.as_raw(), doc.as_raw());
        let row = match self.clock % 3 {
            0 => {
                let (doc, before) = (doc.into(), self.prior_row(&before));
                return Effect::ReplaceRow { collection, row_key, revision, doc, partial, before };
            }
            1 => {
                let (bytes, inserted_at) = (old.as_bytes().len(), before.inserted_at);
                UpdatedRow::Full { doc: doc.into(), before: PriorRow { bytes, inserted_at } }
            }
            _ => {
                let (seen, bytes) = (before.revision, doc.as_bytes().len());
                UpdatedRow::Patched {
                    seen,
                    bytes,
                    id: id_document(doc.as_raw()).unwrap(),
                    result: None,
                }
            }
        };
        Effect::UpdateRow { collection, row_key, revision, difference, partial, row }
    }

    fn create_index(&mut self, collection: usize, kind: usize) {
        let Some(collection) = self.pick(collection) else { return };
        let id = self.catalog.next_ids().index;
        let name = format!("i{id}");
        let mut spec = [
            doc! { "v": 2, "name": &name, "key": { "a": 1 } },
            doc! { "v": 2, "name": &name, "key": { "a": -1, "b": 1 } },
            doc! { "v": 2, "name": &name, "key": { "b.c": 1 }, "sparse": true },
            doc! { "v": 2, "name": &name, "key": { "a": 1 }, "partialFilterExpression": { "p": 1 } },
            doc! { "v": 2, "name": &name, "key": { "a": "text" } },
        ];
        let kind = kind % spec.len();
        let spec = DocBuf::from(&std::mem::take(&mut spec[kind]));
        self.propose(Effect::CreateIndex { collection, id, spec });
    }

    fn drop_index(&mut self, collection: usize, index: usize) {
        let Some(collection) = self.pick(collection) else { return };
        let indexes: Vec<_> = self.indexes(collection).collect();
        let Some(n) = index.checked_rem(indexes.len()) else { return };
        self.propose(Effect::DropIndex { collection, index: indexes[n].0 });
    }

    fn indexes(&self, collection: CollectionId) -> impl Iterator<Item = (IndexId, bool)> + use<> {
        let found = self.catalog.collection(collection).map(|c| c.indexes.clone());
        let plain = |index: &Arc<Index>| (index.id, index.spec.partial_filter.is_some());
        let secondary = found.unwrap_or_default().into_iter().filter(|index| !index.is_on_id());
        secondary.map(move |index| plain(&index))
    }

    fn build(&mut self, ready: bool) {
        if self.builds.is_empty() {
            return;
        }
        let Build { collection, mut rows } = self.builds.remove(0);
        let now = self.rows.get(&collection).cloned().unwrap_or_default();
        if ready {
            rows.extend(now.iter().map(|(key, row)| (key.clone(), row.revision)));
        }
        let Some(target) = self.catalog.collection(collection).cloned() else { return };
        for (index, partial) in self.indexes(collection).collect::<Vec<_>>() {
            let mut entries = IndexEntryBatch::default();
            // The leader leaves out the rows that changed after the scan.
            for (key, at) in &rows {
                let unchanged = now.get(key).filter(|row| row.revision == *at);
                if let Some(row) = unchanged.filter(|row| !partial || row.doc.contains_key("p")) {
                    let doc = DocBuf::from(&row.doc);
                    let keys = keys_of(target.index(index).unwrap(), doc.as_raw()).unwrap();
                    entries.push_row(&keys, key);
                }
            }
            self.propose(Effect::IndexEntries { collection, index, entries });
            if ready {
                self.propose(Effect::IndexReady { collection, index });
            }
        }
    }
}

fn matches_partial_filter(index: &Index, doc: &Document) -> bool {
    index.spec.partial_filter.is_some() && doc.contains_key("p")
}

/// Builds a document with scalars, arrays, arrays of documents or missing fields. Never parallel
/// arrays, which the leader would reject.
fn document(id: i32, shape: u8, value: i32) -> Document {
    let mut doc = match shape % 7 {
        0 => doc! { "_id": id, "a": value },
        1 => doc! { "_id": id, "a": [value, value + 1, value], "b": 1 },
        2 => doc! { "_id": id, "b": [{ "c": value }, { "c": [1, value] }, 3] },
        3 => doc! { "_id": id, "a": f64::from(value), "b": { "c": "x".repeat(value as usize) } },
        4 => doc! { "_id": id, "a": [], "b": null },
        5 => doc! { "_id": id, "a": value, "b": [3, 4] },
        _ => doc! { "_id": id },
    };
    if shape > 127 {
        doc.insert("p", 1);
    }
    doc
}

/// Splits the changes into log entries, cycling through `sizes` for the number of changes in each.
fn entries(effects: &[Effect], sizes: &[usize]) -> Vec<Entry> {
    let mut rest = effects;
    let mut entries = Vec::new();
    for size in sizes.iter().cycle() {
        if rest.is_empty() {
            break;
        }
        let (now, later) = rest.split_at((*size).clamp(1, rest.len()));
        rest = later;
        let index = entries.len() as u64 + 1;
        let effects = Effects { wall_millis: 0, effects: now.to_vec(), ..Effects::default() };
        entries.push(Entry {
            index: LogIndex(index),
            term: Term(1),
            timestamp: Timestamp(index),
            kind: EntryKind::Effects,
            payload: effects.encode(),
        });
    }
    entries
}

fn new_engine() -> Arc<MemoryEngine> {
    Arc::new(MemoryEngine::new(KeySpace::ALL.len()))
}

fn open(engine: &Arc<MemoryEngine>) -> Documents {
    Documents::open(Arc::clone(engine) as Arc<dyn Engine>).unwrap()
}

fn bytes(engine: &MemoryEngine) -> Vec<(u8, Vec<u8>, Vec<u8>)> {
    let mut all = Vec::new();
    for space in KeySpace::ALL {
        let number = space.number();
        engine
            .scan(Space(number), KeyRange::ALL, Direction::Forward, &mut |key, value| {
                all.push((number, key.to_vec(), value.to_vec()));
                ControlFlow::Continue(())
            })
            .unwrap();
    }
    all
}

fn assert_matches_model(leader: &Leader, documents: &Documents) {
    let view = documents.view();
    let names = |catalog: &Catalog| -> Vec<_> {
        catalog.collections().map(|c| (c.id, c.namespace.clone())).collect()
    };
    assert_eq!(names(view.catalog()), names(&leader.catalog));
    for collection in view.catalog().collections() {
        let mut found = Rows::new();
        view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut |key, row| {
            let (revision, inserted_at, doc) =
                (row.revision, row.inserted_at, row.doc.to_document());
            found.insert(key.to_vec(), ModelRow { revision, inserted_at, doc });
            ControlFlow::Continue(())
        })
        .unwrap();
        assert_eq!(Some(&found), leader.rows.get(&collection.id));
        assert_eq!(rows_by_id(&view, collection), found.keys().cloned().collect());
        let partial_test = |_: &Index, doc: quire_bson::RawDoc<'_>| doc.get("p").is_some();
        let report = view.validate(collection, Some(&partial_test)).unwrap();
        assert!(report.findings.is_empty(), "{report:?}");
    }
    for (session, (number, results)) in &leader.sessions {
        let header = view.session_header(&session_key(*session)).unwrap().unwrap();
        let record = view.session_record(&session_key(*session), header).unwrap();
        assert_eq!((record.txn_number, record.is_complete), (*number, true));
        let found = (0..).map_while(|id| record.result(id)).cloned().collect::<Vec<_>>();
        assert_eq!(found, *results);
    }
    let mut found = 0;
    let mut count = |_, _| {
        found += 1;
        ControlFlow::Continue(())
    };
    view.scan_sessions(None, usize::MAX, &mut count).unwrap();
    assert_eq!(found, leader.sessions.len());
}

/// Returns the keys of the rows that a scan by `_id` visits, and looks up each of them by `_id`.
fn rows_by_id(view: &ReadView, collection: &Collection) -> BTreeSet<Vec<u8>> {
    let (mut row_keys, mut previous) = (BTreeSet::new(), Vec::new());
    view.scan_by_id(collection, &Range::ALL, &mut |row_key, row| {
        let id_key = collection.id_key(row.doc.get("_id").unwrap());
        assert!(view.get_by_id(collection, &id_key, &mut |found| assert_eq!(found, row)).unwrap());
        assert!(previous < id_key);
        previous = id_key;
        row_keys.insert(row_key.to_vec());
        ControlFlow::Continue(())
    })
    .unwrap();
    row_keys
}

fn session_key(n: u8) -> SessionKey {
    SessionKey { id: [n; 16], user: [0; 32] }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn state_matches_model(
        actions in proptest::collection::vec(action(), 1..120),
        sizes in proptest::collection::vec(1..8_usize, 1..6),
        groups in proptest::collection::vec(1..9_usize, 1..6),
        crashes in proptest::collection::vec((0..6_usize, any::<bool>(), any::<u64>()), 0..6),
        chunk_bytes in 1..2_000_usize,
    ) {
        let mut leader = Leader::default();
        leader.act(&Action::Create { clustered: false });
        for action in &actions {
            leader.act(action);
        }
        let entries = entries(&leader.effects, &sizes);

        // Apply all entries in one batch.
        let whole = new_engine();
        let at_once = open(&whole);
        at_once.apply(&entries).unwrap();
        assert_matches_model(&leader, &at_once);

        // Apply one entry at a time.
        let single = new_engine();
        let one_by_one = open(&single);
        for entry in &entries {
            one_by_one.apply(std::slice::from_ref(entry)).unwrap();
        }
        prop_assert_eq!(bytes(&single), bytes(&whole));
        prop_assert_eq!(one_by_one.catalog(), at_once.catalog());

        // Apply entries in groups, with crashes that lose unsynced batches and replay from the
        // durable position.
        let mut engine = new_engine();
        let mut documents = open(&engine);
        let mut crashes = crashes.into_iter();
        for size in groups.iter().cycle() {
            let next = documents.applied().index.0 as usize;
            if next >= entries.len() {
                break;
            }
            let end = next.saturating_add(*size).min(entries.len());
            documents.apply(&entries[next..end]).unwrap();
            if let Some((_, flush, seed)) = crashes.next() {
                if flush {
                    documents.flush().unwrap();
                }
                let durable = documents.durable().unwrap();
                engine = Arc::new(engine.after_crash_seeded(seed));
                documents = open(&engine);
                prop_assert!(documents.applied().index >= durable);
            }
        }
        assert_matches_model(&leader, &documents);
        prop_assert_eq!(bytes(&engine), bytes(&whole));
        prop_assert_eq!(documents.catalog(), at_once.catalog());

        // Install a snapshot over an older state, then apply the remaining entries.
        let middle = entries.len() / 2;
        let source = open(&new_engine());
        source.apply(&entries[..middle]).unwrap();
        let mut export = source.export().unwrap();
        source.apply(&entries[middle..]).unwrap();
        let receiver = new_engine();
        let received = open(&receiver);
        received.apply(&entries[..middle / 2]).unwrap();
        copy(export.as_mut(), &received, chunk_bytes);
        received.apply(&entries[middle..]).unwrap();
        assert_matches_model(&leader, &received);
        prop_assert_eq!(bytes(&receiver), bytes(&whole));
        prop_assert_eq!(received.catalog(), at_once.catalog());
    }
}

fn copy(export: &mut dyn SnapshotExport, to: &Documents, chunk_bytes: usize) {
    to.begin_install().unwrap();
    while let Some(chunk) = export.next_chunk(chunk_bytes).unwrap() {
        to.install_chunk(&chunk).unwrap();
    }
    assert_eq!(to.finish_install().unwrap(), export.applied());
    to.log_restarted().unwrap();
}

#[test]
fn row_key_ignores_numeric_type() {
    let key = |doc: Document| {
        quire_documents::id_row_key(DocBuf::from(&doc).as_raw().get("_id").unwrap())
    };
    assert_eq!(key(doc! { "_id": 1 }), key(doc! { "_id": 1.0 }));
    assert_ne!(key(doc! { "_id": 1 }), key(doc! { "_id": "1" }));
}
