//! Detection of missing and corrupt objects, and recovery from them.

use crate::fixture::{MemoryDestination, TestMember, key};
use quire_backup::RestoreTarget::Latest;
use quire_backup::{BackupError, BackupKey, BackupState};
use quire_object_store::Bucket;
use std::slice::from_ref;

/// Returns a backup that has every kind of object.
fn populated(key: Option<BackupKey>) -> (MemoryDestination, TestMember) {
    let destination = MemoryDestination { key, ..MemoryDestination::default() };
    let member = TestMember::new(&destination, 1);
    for second in 0..32 {
        member.insert(1);
        if second == 4 {
            member.take_base(false);
        }
        member.run(1);
    }
    (destination, member)
}

#[test]
fn every_flipped_byte_and_missing_object_is_detected() {
    for key in [None, key(b'a')] {
        let (destination, member) = populated(key);
        let (bucket, objects, hash) =
            (&destination.bucket, destination.bucket.objects(), member.hash());
        for (name, content) in &objects {
            for at in 0..=content.len() {
                let mut changed = content.to_vec();
                match changed.get_mut(at).map(|byte| *byte ^= 1 << (at % 8)) {
                    Some(()) => bucket.put(name, changed.into()).unwrap(),
                    None => bucket.delete(from_ref(name)).unwrap(),
                }
                let is_named =
                    |it: &_| matches!(it, BackupError::Damaged { object, .. } if object == name);
                match destination.restore(Latest) {
                    Ok(restored) => assert_eq!(restored, hash, "{name} at {at}"),
                    Err(error) => assert!(is_named(&error), "{name} at {at}: {error}"),
                }
                assert!(destination.verify().is_err_and(|it| is_named(&it)), "{name} at {at}");
                bucket.put("manifest", objects["manifest"].clone()).unwrap();
            }
            bucket.put(name, content.clone()).unwrap();
        }
        destination.verify().unwrap();
    }
}

#[test]
fn server_recovers_from_damage_to_any_object() {
    for (at, deletes) in
        (0..populated(None).0.names("").len()).flat_map(|at| [(at, true), (at, false)])
    {
        let (destination, member) = populated(None);
        let name = &destination.names("")[at];
        match deletes {
            true => destination.bucket.delete(from_ref(name)).unwrap(),
            false => destination.bucket.put(name, "garbage".into()).unwrap(),
        }
        let status = member.run(40);
        assert_eq!(status.state, BackupState::Archiving, "{name}");
        assert_eq!(
            status.summary.damaged.contains_key(name),
            !name.starts_with("manifest"),
            "{name}"
        );
        assert_eq!(destination.restore(Latest).unwrap(), member.hash(), "{name}");
    }
}

#[test]
fn emptied_destination_is_filled_again() {
    let (destination, member) = populated(key(b'a'));
    destination.bucket.delete(&destination.names("")).unwrap();
    assert_eq!(member.run(1).state, BackupState::Archiving);
    assert_eq!(destination.restore(Latest).unwrap(), member.hash());
}

#[test]
fn spare_replaces_a_lost_manifest() {
    let (destination, _) = populated(key(b'a'));
    let bucket = &destination.bucket;
    bucket.delete(&["manifest".to_owned()]).unwrap();
    assert_eq!(TestMember::new(&destination, 2).run(1).state, BackupState::Failing);
    bucket.put("manifest", bucket.objects()["manifest.spare"].clone()).unwrap();
    destination.verify().unwrap();
}

#[test]
fn verification_detects_state_that_differs_from_the_log() {
    let (destination, member) = populated(None);
    let other = TestMember::new(&MemoryDestination::default(), 2);
    other.insert(1);
    let stray = other.documents.export_base(1 << 20).unwrap().last().unwrap().unwrap();
    let shifted = [&stray[..stray.len() - 1], &[0xFF]].concat();
    member
        .documents
        .load_base_chunk(&quire_documents::BaseChunk::decode(&shifted).unwrap())
        .unwrap();
    member.take_base(false);
    let error = destination.verify().unwrap_err().to_string();
    assert!(error.contains("state hash differs from that of the replayed log"), "{error}");
    assert_eq!(member.run(1).summary.verification.unwrap().error, Some(error));
}
