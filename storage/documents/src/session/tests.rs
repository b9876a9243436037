use super::{FindAndModifyChange, SessionHeader, SessionKey, StatementResult, Statements};
use crate::{Documents, Effect, Effects, ReadView, SessionRecord};
use quire_bson::{DocBuf, doc};
use quire_engine::{
    Engine, EngineCall, EngineError, EngineFault, FailedCallEffect, FaultyEngine, MemoryEngine,
};
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, LogIndex, StateMachine, Term, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;

const TERM: Term = Term(3);
const WALL: i64 = 1_700_000_000_000;

fn session(n: u8) -> SessionKey {
    SessionKey { id: [n; 16], user: [0xEE; 32] }
}

fn recorded(
    txn_number: i64,
    revision: u64,
    first: i32,
    count: u32,
    result: StatementResult,
) -> Effect {
    Effect::RecordStatements {
        session: session(1),
        txn_number,
        revision: Timestamp(revision),
        statements: vec![Statements { first, count, result }],
    }
}

fn removal(revision: u64) -> Effect {
    Effect::RemoveSession { session: session(1), revision: Timestamp(revision) }
}

fn entries(effects: Vec<Vec<Effect>>) -> Vec<Entry> {
    let entry = |(index, effects): (u64, Vec<Effect>)| Entry {
        index: LogIndex(index),
        term: TERM,
        timestamp: Timestamp(index * 100),
        kind: EntryKind::Effects,
        payload: Effects { wall_millis: WALL, effects, ..Effects::default() }.encode(),
    };
    (1..).zip(effects).map(entry).collect()
}

fn open(engine: &Arc<MemoryEngine>) -> Documents {
    Documents::open(Arc::clone(engine) as _).unwrap()
}

fn applied(effects: Vec<Vec<Effect>>) -> Documents {
    let entries = entries(effects);
    let one_by_one = open(&Arc::new(MemoryEngine::new(KeySpace::ALL.len())));
    for entry in &entries {
        one_by_one.apply(std::slice::from_ref(entry)).unwrap();
    }
    let documents = open(&Arc::new(MemoryEngine::new(KeySpace::ALL.len())));
    documents.apply(&entries).unwrap();
    assert_eq!(documents.state_hash().unwrap(), one_by_one.state_hash().unwrap());
    documents
}

fn record(view: &ReadView) -> Option<SessionRecord> {
    let header = view.session_header(&session(1)).unwrap()?;
    Some(view.session_record(&session(1), header).unwrap())
}

fn upserted() -> StatementResult {
    StatementResult::Upserted(DocBuf::from(&doc! { "_id": "new" }))
}

fn large_result() -> StatementResult {
    let reply = DocBuf::from(&doc! { "value": { "_id": 1, "text": "x".repeat(5000) } });
    StatementResult::FindAndModify { change: FindAndModifyChange::Updated, after: true, reply }
}

#[test]
fn results_are_found_across_parts() {
    let documents = applied(vec![
        vec![recorded(5, 10, 0, 3, StatementResult::Inserted)],
        vec![recorded(5, 11, 3, 1, StatementResult::Updated)],
        vec![recorded(5, 12, 7, 1, large_result())],
        vec![recorded(5, 13, 9, 2, upserted())],
    ]);
    let record = record(&documents.view()).unwrap();
    assert_eq!(record.txn_number, 5);
    assert!(record.is_complete);
    let expected = [
        (-1, None),
        (0, Some(StatementResult::Inserted)),
        (2, Some(StatementResult::Inserted)),
        (3, Some(StatementResult::Updated)),
        (4, None),
        (7, Some(large_result())),
        (8, None),
        (10, Some(upserted())),
        (11, None),
    ];
    for (id, result) in expected {
        assert_eq!(record.result(id), result.as_ref(), "{id}");
    }
}

#[test]
fn header_describes_last_write() {
    let documents = applied(vec![
        vec![recorded(5, 10, 0, 1, StatementResult::Deleted)],
        vec![recorded(5, 12, 1, 1, StatementResult::Deleted)],
    ]);
    let header = documents.view().session_header(&session(1)).unwrap().unwrap();
    assert_eq!((header.txn_number, header.revision), (5, Timestamp(12)));
    assert_eq!((header.term, header.wall_millis), (TERM, WALL));
    assert_eq!(documents.view().session_header(&session(2)).unwrap(), None);
}

#[test]
fn higher_txn_number_replaces_record() {
    for parts in [1, 5, 40] {
        let mut effects: Vec<_> = (0..parts)
            .map(|id| vec![recorded(5, 10 + id as u64, id, 1, StatementResult::Updated)])
            .collect();
        effects.push(vec![recorded(6, 90, 0, 1, StatementResult::Deleted)]);
        let documents = applied(effects);
        let record = record(&documents.view()).unwrap();
        assert_eq!(record.txn_number, 6);
        assert_eq!(record.result(0), Some(&StatementResult::Deleted));
        assert_eq!(record.result(1), None);
        let alone = applied(vec![vec![recorded(6, 90, 0, 1, StatementResult::Deleted)]]);
        assert_eq!(keys(&documents), keys(&alone), "after {parts} parts");
    }
}

#[test]
fn lower_txn_number_is_ignored() {
    let documents = applied(vec![
        vec![recorded(5, 10, 0, 1, StatementResult::Inserted)],
        vec![recorded(4, 11, 1, 1, StatementResult::Inserted)],
    ]);
    assert_eq!(record(&documents.view()).unwrap().txn_number, 5);
}

#[test]
fn removal_skips_recently_written_record() {
    let twice = || {
        vec![
            vec![recorded(5, 10, 0, 1, StatementResult::Inserted)],
            vec![recorded(5, 11, 1, 1, large_result())],
        ]
    };
    let mut effects = twice();
    effects.push(vec![removal(10)]);
    assert!(
        record(&applied(effects).view()).is_some(),
        "a record written after the expiry check must survive"
    );
    let mut effects = twice();
    effects.push(vec![removal(11)]);
    let documents = applied(effects);
    assert_eq!(record(&documents.view()), None);
    assert_eq!(keys(&documents), 0, "all parts must be deleted");
}

#[test]
fn session_cache_matches_store() {
    let engine = Arc::new(FaultyEngine::new(Arc::new(MemoryEngine::new(KeySpace::ALL.len()))));
    let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
    let check = |number: Option<i64>| {
        let recorded_state = documents.session_header(&session(1)).unwrap();
        assert_eq!(recorded_state, documents.view().session_header(&session(1)).unwrap());
        assert_eq!(recorded_state.map(|header| header.txn_number), number);
    };
    let entries = entries(vec![
        vec![recorded(5, 10, 0, 1, StatementResult::Updated)],
        vec![recorded(5, 11, 1, 1, large_result())],
        vec![recorded(6, 12, 0, 1, upserted())],
        vec![recorded(7, 13, 0, 1, StatementResult::Updated)],
        vec![removal(13)],
    ]);
    check(None);
    for (entry, number) in entries.iter().zip([5, 5, 6]) {
        documents.apply(std::slice::from_ref(entry)).unwrap();
        check(Some(number));
    }
    // The write reports failure but takes effect.
    let fault = EngineFault::once(EngineCall::Write, 1, EngineError::NoSpace("full".to_owned()));
    engine.fail(EngineFault { effect: FailedCallEffect::Complete, ..fault });
    documents.apply(&entries[3..4]).unwrap_err();
    check(Some(7));
    documents.apply(&entries[3..]).unwrap();
    check(None);
}

fn keys(documents: &Documents) -> usize {
    let mut count = 0;
    let all = crate::engine_keys::key_range(&quire_keys::Range::ALL);
    let sessions = crate::engine_keys::space(KeySpace::Sessions);
    let engine: &dyn Engine = documents.engine();
    engine
        .scan(sessions, all, quire_engine::Direction::Forward, &mut |_, _| {
            count += 1;
            ControlFlow::Continue(())
        })
        .unwrap();
    count
}

#[test]
fn session_scan_resumes_in_batches() {
    let of = |n: u8, id: i32| Effect::RecordStatements {
        session: session(n),
        txn_number: i64::from(n),
        revision: Timestamp(1),
        statements: vec![Statements { first: id, count: 1, result: StatementResult::Updated }],
    };
    let mut effects = vec![vec![of(1, 0), of(2, 0), of(0xFF, 0)]];
    effects.extend((0..20).map(|id| vec![of(3, id)]));
    let documents = applied(effects);
    for keys_max in [1, 2, 3, 7, 1000] {
        let (mut found, mut after, mut rounds) = (Vec::new(), None, 0);
        loop {
            let view = documents.view();
            let mut visit = |key: SessionKey, header: SessionHeader| {
                assert_eq!(i64::from(key.id[0]), header.txn_number);
                found.push(key.id[0]);
                ControlFlow::Continue(())
            };
            after = view.scan_sessions(after, keys_max, &mut visit).unwrap();
            rounds += 1;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(found, [1, 2, 3, 0xFF], "{keys_max} keys at a time");
        assert!(rounds <= 24 / keys_max + 5, "{rounds} rounds of {keys_max} keys");
    }
}

#[test]
fn session_scan_stops_on_break() {
    let documents = applied(vec![vec![recorded(1, 1, 0, 1, StatementResult::Inserted)]]);
    let stopped = documents.view().scan_sessions(None, 100, &mut |_, _| ControlFlow::Break(()));
    assert_eq!(stopped.unwrap(), Some(session(1)));
}

#[test]
fn consecutive_equal_results_share_one_run() {
    let mut list = Vec::new();
    for id in [0, 1, 2, 4] {
        Statements::push(&mut list, id, StatementResult::Inserted);
    }
    Statements::push(&mut list, 5, StatementResult::Deleted);
    Statements::push(&mut list, i32::MAX, StatementResult::Deleted);
    Statements::push(&mut list, i32::MIN, StatementResult::Deleted);
    let ranges: Vec<_> = list.iter().map(|range| (range.first, range.count)).collect();
    assert_eq!(ranges, [(0, 3), (4, 1), (5, 1), (i32::MAX, 1), (i32::MIN, 1)]);
    assert!(list[3].contains(i32::MAX));
    assert!(!list[0].contains(3) && !list[0].contains(-1));
}

#[test]
fn missing_part_marks_record_incomplete() {
    let documents = applied(vec![
        vec![recorded(5, 10, 0, 1, StatementResult::Inserted)],
        vec![recorded(5, 11, 1, 1, StatementResult::Inserted)],
    ]);
    let view = documents.view();
    let header = view.session_header(&session(1)).unwrap().unwrap();
    let more = SessionHeader { parts: header.parts + 1, ..header };
    assert!(!view.session_record(&session(1), more).unwrap().is_complete);
}

#[test]
fn record_and_write_are_atomic_across_crashes() {
    let insert = |id: i32| Effect::InsertRow {
        collection: crate::CollectionId(1),
        revision: Timestamp(id as u64),
        doc: DocBuf::from(&doc! { "_id": id }).into(),
        partial: vec![],
    };
    let create = Effect::CreateCollection {
        id: crate::CollectionId(1),
        namespace: crate::Namespace::new("db", "c").unwrap(),
        uuid: [0; 16],
        options: DocBuf::new(),
        layout: crate::Layout::ById,
        id_index: crate::IndexId(1),
    };
    let mut effects = vec![vec![create]];
    effects.extend((0..8).map(|id| {
        let result = if id == 4 { large_result() } else { StatementResult::Inserted };
        vec![insert(id), recorded(1, id as u64, id, 1, result)]
    }));
    let engine = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
    let documents = open(&engine);
    for entry in entries(effects) {
        documents.apply(&[entry]).unwrap();
    }
    for kept in 0..=10 {
        let after = open(&Arc::new(engine.after_crash(kept)));
        let view = after.view();
        let rows = view.counts(crate::CollectionId(1)).unwrap().documents as i32;
        let record = record(&view);
        for id in 0..8 {
            let recorded_state = record.as_ref().is_some_and(|record| record.result(id).is_some());
            assert_eq!(recorded_state, id < rows, "statement {id} with {rows} rows");
        }
    }
}

#[test]
fn commit_entry_identifies_its_transaction() {
    let commit = |txn_number| Effect::RecordStatements {
        session: session(1),
        txn_number,
        revision: Timestamp(100),
        statements: Statements::commit_marker(),
    };
    let noop = Effect::Noop { note: DocBuf::new() };
    let effects = Effects { effects: vec![noop, commit(7)], ..Effects::default() };
    let read = Effects::decode(&effects.encode()).unwrap();
    assert_eq!(read.commits(), Some((&session(1), 7)));
    let plain = recorded(7, 100, 0, 1, StatementResult::Inserted);
    assert_eq!(Effects { effects: vec![plain], ..Effects::default() }.commits(), None);

    let view = applied(vec![vec![commit(7)]]).view();
    let header = view.session_header(&session(1)).unwrap().unwrap();
    assert!(header.is_transaction());
    assert_eq!(record(&view).unwrap().result(0), Some(&StatementResult::Committed));
    let later = recorded(8, 200, 0, 1, StatementResult::Inserted);
    let view = applied(vec![vec![commit(7)], vec![later]]).view();
    assert!(!view.session_header(&session(1)).unwrap().unwrap().is_transaction());
}

#[test]
fn large_result_is_split_into_small_values() {
    let large = StatementResult::Upserted(DocBuf::from(&doc! { "_id": "abc".repeat(700_000) }));
    let mut effects = vec![
        vec![recorded(5, 10, 0, 1, large.clone())],
        vec![recorded(5, 11, 1, 1, upserted())],
        vec![recorded(5, 12, 2, 1, large.clone())],
    ];
    let documents = applied(effects.clone());
    let record = record(&documents.view()).unwrap();
    assert!(record.is_complete && keys(&documents) > 60);
    assert!([0, 1, 2].map(|id| record.result(id)) == [&large, &upserted(), &large].map(Some));

    effects.push(vec![removal(12)]);
    assert_eq!(keys(&applied(effects)), 0);
}
