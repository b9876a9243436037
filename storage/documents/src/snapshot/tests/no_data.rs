//! Tests of stores that follow the log without applying its writes and so hold no data, such as an
//! arbiter's.

use super::*;

fn position_chunks(of: &Documents) -> Vec<Vec<u8>> {
    let mut export = of.export_position().unwrap();
    std::iter::from_fn(|| export.next_chunk(SMALL).unwrap()).collect()
}

fn next_of(documents: &Documents) -> Entry {
    let index = documents.applied().index.0 + 1;
    effects(index, vec![insert(index * 100, &doc! { "_id": "next", "a": 1 })])
}

#[test]
fn skipping_effects_permanently_marks_no_data() {
    let (engine, documents) = state("c", 5);
    let start = entry(documents.applied().index.0 + 1, EntryKind::TermStart, Vec::new());
    documents.skip_entries(&[start]).unwrap();
    assert!(!documents.has_no_data(), "no effect has been skipped yet");
    let before = rows(&documents.view());
    let next = next_of(&documents);
    documents.skip_entries(std::slice::from_ref(&next)).unwrap();
    assert!(documents.has_no_data());
    assert_eq!(documents.applied().index, next.index);
    assert_eq!(rows(&documents.view()), before);
    assert!(
        documents.apply(&[next_of(&documents)]).is_err(),
        "applying must fail after skipped effects"
    );
    documents.flush().unwrap();

    let reopened = open(&Arc::new(engine.after_crash(0)));
    assert!(reopened.has_no_data(), "the marker must be as durable as the position");
    assert!(reopened.apply(&[next_of(&reopened)]).is_err());
    reopened.skip_entries(&[next_of(&reopened)]).unwrap();
}

#[test]
fn position_snapshot_has_configuration_but_no_data() {
    let (_, source) = state("c", 50);
    let (engine, target) = state("old", 5);
    let applied = receive(&target, &position_chunks(&source)).unwrap();
    target.log_restarted().unwrap();
    assert_eq!(applied, source.applied());
    assert_eq!(target.configuration(), Some(b"members of c".to_vec()));
    assert_eq!(names(&target), [""; 0]);
    assert!(target.has_no_data());
    target.skip_entries(&[next_of(&target)]).unwrap();
    target.flush().unwrap();
    assert!(open(&Arc::new(engine.after_crash(0))).has_no_data());
}

#[test]
fn snapshot_transfers_no_data_marker() {
    let (_, source) = state("c", 20);
    let (_, target) = state("old", 5);
    target.skip_entries(&[next_of(&target)]).unwrap();
    let no_data_chunks = chunks(&target, SMALL);
    receive(&target, &chunks(&source, SMALL)).unwrap();
    target.log_restarted().unwrap();
    assert!(!target.has_no_data());
    assert_eq!(hash(&target), hash(&source));
    target.apply(&[next_of(&target)]).unwrap();

    let (_, misled) = state("other", 5);
    receive(&misled, &no_data_chunks).unwrap();
    misled.log_restarted().unwrap();
    assert!(misled.has_no_data(), "the no-data marker must be copied");
}
