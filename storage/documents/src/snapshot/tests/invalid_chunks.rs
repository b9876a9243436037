//! Tests that invalid snapshot chunks are rejected without side effects.

use super::super::chunk::{Content, SnapshotChunk, Totals, put_pair};
use super::*;
use proptest::prelude::*;
use quire_keys::Key;
use quire_records::codec::BinaryWriter;

fn pairs(of: &[(KeySpace, &[u8], &[u8])]) -> Vec<u8> {
    let mut out = BinaryWriter::default();
    for pair in of {
        put_pair(*pair, &mut out);
    }
    out.finish()
}

fn numbered(number: u64, content: Content<'_>) -> Vec<u8> {
    let applied = AppliedPosition { index: LogIndex(7), ..AppliedPosition::default() };
    SnapshotChunk { applied, number, content }.encode()
}

#[test]
fn corrupt_chunk_is_rejected() {
    let (_, source) = state("new", 8);
    let (engine, target) = state("old", 2);
    target.begin_install().unwrap();
    for chunk in chunks(&source, SMALL) {
        let before = engine.unsynced_batches();
        for offset in 0..chunk.len() {
            let mut bad = chunk.clone();
            bad[offset] ^= 1 << (offset % 8);
            assert!(target.install_chunk(&bad).is_err(), "byte {offset}");
        }
        for length in [0, 1, 4, 5, chunk.len() - 1] {
            assert!(target.install_chunk(&chunk[..length]).is_err(), "truncated to {length} bytes");
        }
        assert_eq!(engine.unsynced_batches(), before);
        target.install_chunk(&chunk).unwrap();
    }
    target.finish_install().unwrap();
    assert_eq!(hash(&target), hash(&source));
}

#[test]
fn out_of_sequence_chunks_are_rejected() {
    let (_, source) = state("new", 30);
    let (_, other) = state("new", 31);
    let (ours, theirs) = (chunks(&source, SMALL), chunks(&other, SMALL));
    let (_, target) = state("old", 2);
    assert!(target.install_chunk(&ours[0]).is_err(), "installation has not started");
    assert!(target.finish_install().is_err());
    target.begin_install().unwrap();
    assert!(target.install_chunk(&ours[1]).is_err(), "the first chunk is missing");
    for (n, chunk) in ours.iter().enumerate() {
        assert!(
            target.finish_install().is_err(),
            "only {n} of {} chunks were received",
            ours.len()
        );
        target.install_chunk(chunk).unwrap();
        assert!(target.install_chunk(chunk).is_err(), "duplicate chunk");
        let foreign = theirs.get(n + 1);
        assert!(foreign.is_none_or(|chunk| target.install_chunk(chunk).is_err()), "chunk {n}");
    }
    target.finish_install().unwrap();
    assert!(target.install_chunk(&ours[0]).is_err(), "installation already finished");
    assert!(target.finish_install().is_err(), "installation already finished");
    assert_eq!(hash(&target), hash(&source));
}

#[test]
fn invalid_keys_are_rejected() {
    let (format, mark, applied) =
        (Key::FormatVersion.encode(), Key::InstallProgress.encode(), Key::Applied.encode());
    let sound = (KeySpace::Rows, &[0, 0, 0, 1, 5][..], &b"row"[..]);
    let bodies: [(&str, Vec<u8>); 10] = [
        ("format version key", pairs(&[(KeySpace::Meta, &format, &[1, 0, 0, 0])])),
        ("installation marker key", pairs(&[(KeySpace::Meta, &mark, &[2])])),
        ("applied position key", pairs(&[(KeySpace::Meta, &applied, &[0; 24])])),
        ("unknown key", pairs(&[(KeySpace::Meta, &[0x7F], &[])])),
        ("truncated session key", pairs(&[(KeySpace::Sessions, &[0; 47], &[])])),
        ("row key without a collection id", pairs(&[(KeySpace::Rows, &[1], &[])])),
        ("duplicate key", pairs(&[sound, sound])),
        ("descending keys", pairs(&[sound, (KeySpace::Rows, &[0, 0, 0, 1, 4], &[])])),
        ("descending key spaces", pairs(&[sound, (KeySpace::Meta, &Key::Counters.encode(), &[])])),
        ("unknown key space", vec![9, 0, 0]),
    ];
    for (what, body) in bodies {
        let (_, target) = state("old", 2);
        target.begin_install().unwrap();
        let chunk = numbered(0, Content::Pairs(&body));
        assert!(target.install_chunk(&chunk).is_err(), "{what}");
        let empty = numbered(0, Content::End(Totals::default()));
        target.install_chunk(&empty).unwrap();
        target.finish_install().unwrap();
        assert!(names(&target).is_empty());
    }
}

#[test]
fn mismatched_totals_are_rejected() {
    let body = pairs(&[(KeySpace::Rows, &[0, 0, 0, 1, 5], b"row")]);
    let sent = Totals::default().with(1, &body);
    let target = open(&memory());
    target.begin_install().unwrap();
    target.install_chunk(&numbered(0, Content::Pairs(&body))).unwrap();
    for wrong in [
        Totals { pairs: 2, ..sent },
        Totals { bytes: sent.bytes + 1, ..sent },
        Totals { digest: sent.digest ^ 1, ..sent },
    ] {
        assert!(target.install_chunk(&numbered(1, Content::End(wrong))).is_err(), "{wrong:?}");
    }
    target.install_chunk(&numbered(1, Content::End(sent))).unwrap();
    assert!(target.install_chunk(&numbered(2, Content::End(sent))).is_err(), "after the end");
    target.finish_install().unwrap();
    let engine = target.engine();
    let stored = engine.get(crate::engine_keys::space(KeySpace::Rows), &[0, 0, 0, 1, 5]).unwrap();
    assert_eq!(stored, Some(b"row".to_vec()));
}

#[test]
fn snapshot_with_corrupt_catalog_is_rejected() {
    let key = Key::Collection { collection: 1 }.encode();
    let body = pairs(&[(KeySpace::Meta, &key, b"no record")]);
    let (engine, target) = state("old", 2);
    target.begin_install().unwrap();
    target.install_chunk(&numbered(0, Content::Pairs(&body))).unwrap();
    let end = Content::End(Totals::default().with(1, &body));
    target.install_chunk(&numbered(1, end)).unwrap();
    assert!(target.finish_install().is_err());
    for documents in [&target, &open(&Arc::new(engine.after_crash(9)))] {
        assert_eq!(documents.completeness(), Completeness::Partial);
        assert_eq!(documents.applied(), AppliedPosition::default());
    }
}

#[test]
fn incomplete_store_rejects_apply_and_export() {
    let (_, source) = state("new", 3);
    let (_, target) = state("old", 3);
    let next = |of: &Documents| effects(of.applied().index.0 + 1, vec![]);
    target.begin_install().unwrap();
    assert!(target.apply(&[next(&target)]).is_err());
    assert!(target.export().is_err());
    assert!(target.log_restarted().is_err());
    for chunk in chunks(&source, SMALL) {
        target.install_chunk(&chunk).unwrap();
    }
    target.finish_install().unwrap();
    assert!(target.apply(&[next(&target)]).is_err(), "applying must fail until the log is reset");
    target.log_restarted().unwrap();
    target.apply(&[next(&target)]).unwrap();
}

proptest! {
    /// A checksum detects only accidental corruption, so a chunk with arbitrary content and a valid
    /// checksum must be harmless too.
    #[test]
    fn arbitrary_checksummed_chunks_are_harmless(
        bytes: Vec<u8>,
        body in proptest::collection::vec(0..8_u8, 0..60),
    ) {
        let target = open(&memory());
        target.begin_install().unwrap();
        let mut raw = [&[1][..], &bytes].concat();
        raw.extend_from_slice(&crc32c::crc32c(&raw).to_le_bytes());
        let _ = target.install_chunk(&raw);
        let _ = target.install_chunk(&numbered(0, Content::Pairs(&body)));
        prop_assert!(target.finish_install().is_err());
        prop_assert_eq!(target.completeness(), Completeness::Partial);
        prop_assert_eq!(target.applied(), AppliedPosition::default());
    }
}
