//! Tests on RocksDB: snapshot installation under power loss, and time series compression.

#![allow(clippy::unwrap_used)]

use quire_bson::{DocBuf, doc};
use quire_documents::{CollectionId, Documents, Effect, Effects, IndexId, Layout, Namespace};
use quire_engine::{RocksEngine, RocksOptions, copy_power_cut};
use quire_log::{
    AppliedPosition, Completeness, Entry, EntryKind, LogIndex, StateMachine, Term, Timestamp,
};
use std::path::Path;
use std::sync::Arc;

const SPACES: &[&str] = &["meta", "rows", "index", "sessions"];
const COLLECTION: CollectionId = CollectionId(1);
const CHUNK_BYTES: usize = 64 << 10;

fn open(path: &Path) -> Documents {
    let mut options = RocksOptions::data(path, SPACES);
    options.cache_bytes = 4 << 20;
    // Keep memtables small, so that the snapshot is flushed while it is being installed.
    options.memtable_bytes = 1 << 20;
    Documents::open(Arc::new(RocksEngine::open(options).unwrap())).unwrap()
}

fn apply(to: &Documents, effects: Vec<Effect>) {
    let index = to.applied().index.next();
    let payload = Effects { wall_millis: 0, effects, ..Effects::default() }.encode();
    let (kind, timestamp) = (EntryKind::Effects, Timestamp(index.0));
    to.apply(&[Entry { index, term: Term(1), timestamp, kind, payload }]).unwrap();
}

fn fill(documents: &Documents, name: &str, rows: i32) {
    apply(
        documents,
        vec![
            Effect::CreateCollection {
                id: COLLECTION,
                namespace: Namespace::new("db", name).unwrap(),
                uuid: [1; 16],
                options: DocBuf::new(),
                layout: Layout::ById,
                id_index: IndexId(1),
            },
            Effect::CreateIndex {
                collection: COLLECTION,
                id: IndexId(2),
                spec: DocBuf::from(&doc! { "v": 2, "name": "a_1", "key": { "a": 1 } }),
            },
            Effect::IndexReady { collection: COLLECTION, index: IndexId(2) },
        ],
    );
    for id in 0..rows {
        let doc = doc! { "_id": id, "a": rows - id, "text": format!("{name} {id} ").repeat(100) };
        let (revision, doc) = (Timestamp(u64::from(id.unsigned_abs())), DocBuf::from(&doc).into());
        let partial = vec![];
        apply(
            documents,
            vec![Effect::InsertRow { collection: COLLECTION, revision, doc, partial }],
        );
    }
}

fn after_power_cut(from: &Path, to: &Path) -> Documents {
    copy_power_cut(from, to).unwrap();
    open(to)
}

fn assert_valid(documents: &Documents) {
    let view = documents.view();
    for collection in view.catalog().collections() {
        let report = view.validate(collection, None).unwrap();
        assert!(report.is_valid(), "{report:?}");
    }
}

#[test]
fn installation_is_atomic_under_power_loss() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let source = open(&path("source"));
    fill(&source, "new", 6_000);
    let target = open(&path("target"));
    fill(&target, "old", 3_000);
    target.flush().unwrap();
    let earlier = target.view();
    let (old, new) = (target.state_hash().unwrap(), source.state_hash().unwrap());

    let mut export = source.export().unwrap();
    // The export must not see later entries.
    apply(&source, vec![Effect::DropCollection { id: COLLECTION }]);
    target.begin_install().unwrap();
    let mut chunks = 0;
    while let Some(chunk) = export.next_chunk(CHUNK_BYTES).unwrap() {
        target.install_chunk(&chunk).unwrap();
        chunks += 1;
        if chunks % 40 == 1 {
            let cut = after_power_cut(&path("target"), &path(&format!("cut-{chunks}")));
            assert_eq!(cut.completeness(), Completeness::Partial);
            assert_eq!(cut.applied(), AppliedPosition::default());
            assert_eq!(cut.catalog().collections().count(), 0);
        }
    }
    assert!(chunks > 80, "{chunks} chunks");
    let applied = target.finish_install().unwrap();
    assert_eq!(applied, export.applied());
    let cut = after_power_cut(&path("target"), &path("cut-finished"));
    for documents in [&target, &cut] {
        assert_eq!(documents.completeness(), Completeness::Installed);
        assert_eq!((documents.applied(), documents.state_hash().unwrap()), (applied, new));
        assert_valid(documents);
    }
    assert_eq!(earlier.state_hash().unwrap(), old);
    drop(earlier);

    target.log_restarted().unwrap();
    let cut = after_power_cut(&path("target"), &path("cut-in-use"));
    assert_eq!(cut.completeness(), Completeness::Complete);
    assert_eq!(cut.durable().unwrap(), applied.index);
    apply(&cut, vec![Effect::DropCollection { id: COLLECTION }]);
    assert_eq!(cut.state_hash().unwrap(), source.state_hash().unwrap());
    assert_eq!(cut.applied().index, LogIndex(applied.index.0 + 1));
}

fn create_measured(documents: &Documents, id: u32, is_series: bool) {
    let (collection, options) = (CollectionId(id), doc! { "timeField": "at", "metaField": "of" });
    let spec = doc! { "v": 2, "name": "of_1_at_1", "key": { "of": 1, "at": 1 } };
    let index = IndexId(id * 2 + 1);
    let options = if is_series {
        doc! { "timeseries": options }
    } else {
        doc! {}
    };
    apply(
        documents,
        vec![
            Effect::CreateCollection {
                id: collection,
                namespace: Namespace::new("db", &format!("c{id}")).unwrap(),
                uuid: [id as u8; 16],
                options: DocBuf::from(&options),
                layout: if is_series { Layout::ByRecordId } else { Layout::ById },
                id_index: IndexId(id * 2),
            },
            Effect::CreateIndex { collection, id: index, spec: DocBuf::from(&spec) },
            Effect::IndexReady { collection, index },
        ],
    );
}

#[test]
fn time_series_uses_third_of_disk_space() {
    const DAY: u32 = 24 * 60 * 60;
    let directory = tempfile::tempdir().unwrap();
    let documents = open(&directory.path().join("data"));
    create_measured(&documents, 1, true);
    create_measured(&documents, 2, false);
    for first in (0..DAY).step_by(1000) {
        let mut effects = Vec::new();
        for n in first..DAY.min(first + 1000) {
            let id = [&1_766_000_000_u32.to_be_bytes()[..], &[7; 4], &n.to_be_bytes()].concat();
            // Simulate a thermometer: slow drift plus noise.
            let noise = n.wrapping_mul(2_654_435_761) >> 26;
            let value = f64::from(2000 + (n / 1000) * 7 + noise) / 100.0;
            let doc = doc! {
                "_id": quire_bson::ObjectId::from_bytes(id.try_into().unwrap()),
                "at": quire_bson::DateTime::from_millis(1_766_000_000_000 + i64::from(n) * 1000),
                "of": { "sensor": 17, "site": "north" },
                "value": value,
            };
            for collection in [CollectionId(1), CollectionId(2)] {
                let revision = Timestamp((1_766_000_000 << 32) + u64::from(n * 2 + collection.0));
                let (doc, partial) = (DocBuf::from(&doc).into(), vec![]);
                effects.push(Effect::InsertRow { collection, revision, doc, partial });
            }
        }
        apply(&documents, effects);
    }
    documents.flush().unwrap();
    let view = documents.view();
    let bytes = [CollectionId(1), CollectionId(2)].map(|id| {
        let collection = view.catalog().collection(id).unwrap();
        documents.compact(collection).unwrap();
        let counts = view.counts(id).unwrap();
        assert_eq!(counts.documents, u64::from(DAY));
        let stored = documents.stored_bytes(&view, collection, counts);
        (stored.rows, stored.rows + stored.indexes.iter().sum::<u64>())
    });
    let [(_, series), (rows, ordinary)] = bytes;
    assert!(series * 3 <= rows.min(ordinary), "{bytes:?}");
    assert_valid(&documents);
}
