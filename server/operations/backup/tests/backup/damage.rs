//! Tests that missing and corrupt objects are detected, and that the backup recovers from them.

use crate::fixture::{MemoryDestination, TestMember};
use quire_backup::RestoreTarget::Latest;
use quire_backup::{BackupError, BackupState};
use quire_documents::{BaseChunk, StateHash};
use quire_object_store::Bucket;
use std::slice::from_ref;

/// Starts a member, and runs it until its backup contains every kind of object.
fn populate(destination: &MemoryDestination) -> TestMember {
    let member = TestMember::new(destination, 1);
    for second in 0..32 {
        member.insert(1);
        if second == 4 {
            member.take_base();
        }
        member.run(1);
    }
    member
}

/// Asserts that verification reports the object `name` as damaged, and that a restore either does
/// the same or produces the correct data.
fn assert_detected(destination: &MemoryDestination, name: &str, expected: StateHash, case: &str) {
    let names_object = |error: &BackupError| match error {
        BackupError::Damaged { object, .. } => object == name,
        _ => false,
    };

    match destination.restore(Latest) {
        Ok(restored) => assert_eq!(restored, expected, "{name}, {case}"),
        Err(error) => assert!(names_object(&error), "{name}, {case}: {error}"),
    }
    assert!(destination.verify().is_err_and(|error| names_object(&error)), "{name}, {case}");
}

#[test]
fn every_flipped_byte_and_missing_object_is_detected() {
    for destination in [MemoryDestination::default(), MemoryDestination::encrypted()] {
        let hash = populate(&destination).hash();
        let bucket = &destination.bucket;
        let originals = bucket.objects();

        // Verification records the damage in the manifest, so reset the manifest after each case.
        let reset = |name: &str| bucket.put(name, originals[name].clone()).unwrap();
        for (name, content) in &originals {
            for offset in 0..content.len() {
                let mut corrupted = content.to_vec();
                corrupted[offset] ^= 1 << (offset % 8);
                bucket.put(name, corrupted.into()).unwrap();
                assert_detected(&destination, name, hash, &format!("byte {offset}"));
                reset("manifest");
            }

            bucket.delete(from_ref(name)).unwrap();
            assert_detected(&destination, name, hash, "deleted");
            reset("manifest");
            reset(name);
        }

        destination.verify().unwrap();
    }
}

#[test]
fn server_recovers_from_damage_to_any_object() {
    let sample = MemoryDestination::default();
    populate(&sample);

    for position in 0..sample.names("").len() {
        for deletes in [true, false] {
            let destination = MemoryDestination::default();
            let member = populate(&destination);
            let name = &destination.names("")[position];
            if deletes {
                destination.bucket.delete(from_ref(name)).unwrap();
            } else {
                destination.bucket.put(name, "garbage".into()).unwrap();
            }

            let status = member.run(40);

            // The server rewrites a damaged manifest, but keeps reporting other damaged objects.
            let is_reported = status.summary.damaged.contains_key(name);
            assert_eq!(is_reported, !name.starts_with("manifest"), "{name}");
            assert_eq!(status.state, BackupState::Archiving, "{name}");
            assert_eq!(destination.restore(Latest).unwrap(), member.hash(), "{name}");
        }
    }
}

#[test]
fn emptied_destination_is_filled_again() {
    let destination = MemoryDestination::encrypted();
    let member = populate(&destination);

    destination.bucket.delete(&destination.names("")).unwrap();

    assert_eq!(member.run(1).state, BackupState::Archiving);
    assert_eq!(destination.restore(Latest).unwrap(), member.hash());
}

#[test]
fn spare_replaces_a_lost_manifest() {
    let destination = MemoryDestination::encrypted();
    populate(&destination);
    let bucket = &destination.bucket;

    // A new server must not mistake a backup without a manifest for an empty destination.
    bucket.delete(&["manifest".to_owned()]).unwrap();
    assert_eq!(TestMember::new(&destination, 2).run(1).state, BackupState::Failing);

    bucket.put("manifest", bucket.objects()["manifest.spare"].clone()).unwrap();
    destination.verify().unwrap();
}

#[test]
fn verification_detects_state_that_differs_from_the_log() {
    let destination = MemoryDestination::default();
    let member = populate(&destination);

    // Write data into the member's store that no log entry accounts for, and back it up.
    let other = TestMember::new(&MemoryDestination::default(), 2);
    other.insert(1);
    let mut stray_chunk = other.documents.export_base(1 << 20).unwrap().last().unwrap().unwrap();
    *stray_chunk.last_mut().unwrap() = 0xFF;
    member.documents.load_base_chunk(&BaseChunk::decode(&stray_chunk).unwrap()).unwrap();
    member.take_base();

    let error = destination.verify().unwrap_err().to_string();
    assert!(error.contains("state hash differs from that of the replayed log"), "{error}");
    assert_eq!(member.run(1).summary.verification.unwrap().error, Some(error));
}
