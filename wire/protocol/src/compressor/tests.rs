//! Round-trip tests of the compression codecs.

use super::*;
use proptest::prelude::*;
use std::io::Write;

#[test]
fn ids_and_names_match_protocol() {
    for (id, name) in [(0, "noop"), (1, "snappy"), (2, "zlib"), (3, "zstd")] {
        let compressor = Compressor::from_id(id).unwrap();
        assert_eq!((compressor.id(), compressor.name()), (id, name));
        assert_eq!(Compressor::from_name(name), Some(compressor));
    }
    assert_eq!(Compressor::from_id(4), None);
    assert_eq!(Compressor::from_name("Snappy"), None);
}

#[test]
fn set_contains_collected_compressors() {
    let set: Compressors = [Compressor::Snappy, Compressor::Zstd].into_iter().collect();
    let held: Vec<_> = Compressor::ALL.into_iter().filter(|&c| set.contains(c)).collect();
    assert_eq!(held, [Compressor::Snappy, Compressor::Zstd]);
    assert!(Compressor::ALL.into_iter().all(|c| Compressors::ALL.contains(c)));
    assert!(!Compressor::ALL.into_iter().any(|c| Compressors::NONE.contains(c)));
}

#[test]
fn best_compression_ratio_is_accepted() {
    let zeros = vec![0; 1_000_000];
    for compressor in Compressor::ALL {
        let dense = compressor.compress(&zeros).unwrap();
        assert!(
            compressor.can_expand_to(dense.len(), zeros.len()),
            "{compressor:?} {}",
            dense.len()
        );
    }
}

#[test]
fn impossible_ratio_is_rejected() {
    assert!(!Compressor::Noop.can_expand_to(10, 11));
    assert!(!Compressor::Snappy.can_expand_to(10, 221));
    assert!(!Compressor::Zlib.can_expand_to(10, 10_321));
}

#[test]
fn many_empty_blocks_are_rejected() {
    let cases: [(Compressor, usize, &[u8]); 2] =
        [(Compressor::Zlib, 2, &[0, 0, 0, 0xFF, 0xFF]), (Compressor::Zstd, 6, &[0, 0, 0])];

    for (compressor, header_bytes, empty_block) in cases {
        let is_accepted = |blocks: usize| {
            let mut packed = compressor.compress(b"ping").unwrap();
            packed.splice(header_bytes..header_bytes, empty_block.repeat(blocks));
            compressor.decompress(&packed, &mut Vec::new(), 4).is_some()
        };
        assert!(is_accepted(10), "{compressor:?}");
        assert!(!is_accepted(1000), "{compressor:?}");
    }
}

#[test]
fn large_message_round_trips() {
    let data: Vec<u8> = (0..300_000_u64).flat_map(|n| (n * n % 99_991).to_le_bytes()).collect();
    for compressor in Compressor::ALL {
        let mut out = Vec::new();
        compressor.decompress(&compressor.compress(&data).unwrap(), &mut out, data.len()).unwrap();
        assert!(out == data, "{compressor:?}");
    }
}

proptest! {
    #[test]
    fn zstd_blocks_are_counted_in_any_frame(
        blocks in proptest::collection::vec((1..3_u8, 1..30_000_usize), 1..6),
        has_checksum: bool,
        has_size: bool,
        frames in 1..3_usize,
    ) {
        let size = blocks.iter().map(|&(_, length)| length as u64).sum();
        let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
        encoder.include_checksum(has_checksum).unwrap();
        encoder.set_pledged_src_size(has_size.then_some(size)).unwrap();
        for &(distinct_bytes, length) in &blocks {
            let content: Vec<u8> = (0..distinct_bytes).cycle().take(length).collect();
            encoder.write_all(&content).unwrap();
            encoder.flush().unwrap();
        }
        let packed = encoder.finish().unwrap().repeat(frames);

        // Each flush ends a block, and an empty one ends the frame.
        prop_assert_eq!(zstd_frames::count_blocks(&packed), Some((blocks.len() + 1) * frames));
        prop_assert_eq!(zstd_frames::count_blocks(&packed[..packed.len() - 1]), None);
    }

    #[test]
    fn compression_round_trips(
        data in prop_oneof![
            proptest::collection::vec(any::<u8>(), 0..5000),
            proptest::collection::vec(0u8..3, 0..5000),
        ],
        before in proptest::collection::vec(any::<u8>(), 0..20),
    ) {
        for compressor in Compressor::ALL {
            let packed = compressor.compress(&data).unwrap();
            let mut out = before.clone();
            prop_assert!(compressor.decompress(&packed, &mut out, data.len()).is_some());
            prop_assert_eq!(&out[..before.len()], &before[..]);
            prop_assert_eq!(&out[before.len()..], &data[..]);
        }
    }

    #[test]
    fn random_input_never_exceeds_declared_size(
        noise in proptest::collection::vec(any::<u8>(), 0..200),
        length in 0usize..500,
    ) {
        for compressor in Compressor::ALL {
            let mut out = Vec::new();
            if compressor.decompress(&noise, &mut out, length).is_some() {
                prop_assert_eq!(out.len(), length);
            }
        }
    }
}
