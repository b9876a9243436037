//! Round-trip tests of the compression codecs.

use super::*;
use proptest::prelude::*;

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

proptest! {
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
