//! Entries of the log: one that no leader would write is refused or changes something, and whatever it
//! was, every member has the same state behind it, which can be opened and copied.

use crate::inputs::{Choices, create_index, effect, layout};
use crate::state::{create_collection, engine, next_entry, open};
use quire_documents::{Documents, Effect, Effects};
use quire_log::{Bytes, Entry, FatalKind, StateMachine};

/// Checks one input.
pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    if choices.one_in(8) {
        return check_bytes(choices.rest());
    }
    let collection = create_collection(layout(&mut choices));
    let mut payloads = vec![vec![collection, create_index(&mut choices)]];
    while !choices.are_used_up() && payloads.len() < 20 {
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
        at_once.apply(&entries).expect("each of them was applied alone");
        assert_eq!(at_once.state_hash().expect("memory"), hash, "applied at once");
    }
    assert_eq!(open(&store).state_hash().expect("memory"), hash, "opened again");
    assert_eq!(copied(&one_by_one).state_hash().expect("memory"), hash, "copied");
    let view = one_by_one.view();
    for collection in view.catalog().collections() {
        view.validate(collection, None).expect("memory");
    }
}

/// Whether a collection goes. Its id is never given out again by a leader, but here it may be, and then rows
/// of one step would be taken for those of the new collection.
fn frees_an_id(entry: &Entry) -> bool {
    let effects = Effects::decode(&entry.payload).expect("it was encoded").effects;
    effects.iter().any(|effect| {
        matches!(
            effect,
            Effect::DropCollection { .. } | Effect::RenameCollection { drop_target: Some(_), .. }
        )
    })
}

/// Any bytes as the payload of an entry.
fn check_bytes(payload: &[u8]) {
    let documents = open(&engine());
    let payload = Bytes::copy_from_slice(payload);
    let entry = Entry { payload: payload.clone(), ..next_entry(&documents, Vec::new()) };
    let applied = documents.apply(&[entry]);
    // Effects that can be read but do not match the empty state are corruption.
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

/// What another member has that got the state in pieces.
fn copied(documents: &Documents) -> Documents {
    let copy = open(&engine());
    let mut export = documents.export().expect("memory");
    copy.begin_install().expect("memory");
    while let Some(chunk) = export.next_chunk(200).expect("memory") {
        copy.install_chunk(&chunk).expect("a whole chunk");
    }
    copy.finish_install().expect("a whole copy");
    copy.log_restarted().expect("memory");
    copy
}
