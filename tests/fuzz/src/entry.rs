//! Fuzz target for log entries. Any entry, even one that no leader would propose, is rejected or
//! applied deterministically. The state hash is the same after batched apply, reopening and
//! snapshot transfer.

use crate::inputs::{Choices, create_index, effect, layout};
use crate::state::{create_collection, engine, next_entry, open};
use quire_documents::{Documents, Effect, Effects};
use quire_log::{Bytes, Entry, FatalKind, StateMachine};

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    if choices.one_in(8) {
        return check_bytes(choices.rest());
    }
    let collection = create_collection(layout(&mut choices));
    let mut payloads = vec![vec![collection, create_index(&mut choices)]];
    while !choices.is_exhausted() && payloads.len() < 20 {
        payloads.push((0..1 + choices.below(3)).map(|_| effect(&mut choices)).collect());
    }
    let (store, other) = (engine(), engine());
    let (one_by_one, at_once) = (open(&store), open(&other));
    let mut entries: Vec<Entry> = Vec::new();
    for effects in payloads {
        let entry = next_entry(&one_by_one, effects);
        assert_decoded(&entry.payload);
        if one_by_one.apply(std::slice::from_ref(&entry)).is_ok() {
            entries.push(entry);
        }
    }
    let hash = one_by_one.state_hash().expect("memory");
    if !entries.iter().any(frees_an_id) {
        at_once.apply(&entries).expect("each entry was already applied individually");
        assert_eq!(at_once.state_hash().expect("memory"), hash, "batched apply");
    }
    assert_eq!(open(&store).state_hash().expect("memory"), hash, "after reopening");
    assert_eq!(install_snapshot(&one_by_one).state_hash().expect("memory"), hash, "copied");
    let view = one_by_one.view();
    for collection in view.catalog().collections() {
        view.validate(collection, None).expect("memory");
    }
}

/// Returns whether the entry drops a collection. Unlike a real leader, the fuzzer may reuse a
/// dropped collection's id, which is unsafe within one applied batch.
fn frees_an_id(entry: &Entry) -> bool {
    let effects = Effects::decode(&entry.payload).expect("it was encoded").effects;
    effects.iter().any(|effect| {
        matches!(
            effect,
            Effect::DropCollection { .. } | Effect::RenameCollection { drop_target: Some(_), .. }
        )
    })
}

fn check_bytes(payload: &[u8]) {
    let documents = open(&engine());
    let payload = Bytes::copy_from_slice(payload);
    let entry = Entry { payload: payload.clone(), ..next_entry(&documents, Vec::new()) };
    let applied = documents.apply(&[entry]);
    // A log entry that decodes but cannot be applied to the empty store is reported as corruption.
    let was_read = applied.err().is_none_or(|error| error.kind == FatalKind::Corruption);
    assert_eq!(was_read, Effects::decode(&payload).is_ok());
    if was_read {
        assert_decoded(&payload);
    }
}

fn assert_decoded(payload: &Bytes) {
    let effects = Effects::decode(payload).expect("it was encoded");
    assert_eq!(Effects::decode(&effects.encode()).as_ref(), Ok(&effects));
}

fn install_snapshot(documents: &Documents) -> Documents {
    let copy = open(&engine());
    let mut export = documents.export().expect("memory");
    copy.begin_install().expect("memory");
    while let Some(chunk) = export.next_chunk(200).expect("memory") {
        copy.install_chunk(&chunk).expect("chunk installs");
    }
    copy.finish_install().expect("snapshot is complete");
    copy.log_restarted().expect("memory");
    copy
}
