//! Runs every fuzz target on its corpus and a few thousand generated inputs.
//!
//! The inputs are deterministic. `make fuzz` searches for new ones.

use quire_fuzz::inputs::NAMED_ARGUMENTS;
use quire_fuzz::{FuzzTarget, TARGETS};
use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

const INPUTS: usize = 3000;

fn corpus() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus")
}

fn seeds(name: &str) -> Vec<Vec<u8>> {
    let directory = corpus().join(name);
    let entries = fs::read_dir(&directory).unwrap_or_else(|error| panic!("{directory:?}: {error}"));
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    paths.sort();
    paths.iter().map(|path| fs::read(path).expect("readable")).collect()
}

struct SplitMix64(u64);

impl SplitMix64 {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((z ^ (z >> 31)) >> 8) as usize % bound.max(1)
    }

    fn byte(&mut self) -> u8 {
        self.below(256) as u8
    }
}

fn generate_input(rng: &mut SplitMix64, seeds: &[Vec<u8>]) -> Vec<u8> {
    if seeds.is_empty() || rng.below(2) == 0 {
        return (0..rng.below(400)).map(|_| rng.byte()).collect();
    }
    let mut input = seeds[rng.below(seeds.len())].clone();
    for _ in 0..rng.below(5) {
        let offset = rng.below(input.len());
        if let Some(byte) = input.get_mut(offset) {
            *byte = rng.byte();
        }
    }
    if rng.below(8) == 0 {
        input.truncate(rng.below(input.len()));
    }
    input
}

fn first_failure(name: &str, target: FuzzTarget) -> Option<String> {
    let seeds = seeds(name);
    let mut rng = SplitMix64(1);
    let inputs = std::env::var("QUIRE_FUZZ_INPUTS").ok().and_then(|count| count.parse().ok());
    let others =
        (0..inputs.unwrap_or(INPUTS)).map(|_| generate_input(&mut rng, &seeds)).collect::<Vec<_>>();
    let input =
        seeds.iter().chain(&others).find(|input| catch_unwind(|| target(input)).is_err())?;
    let bytes: String = input.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{name} fails for {bytes}"))
}

/// All targets share one test because memory use is measured process-wide.
#[test]
fn all_targets_pass_corpus_and_mutations() {
    let failures: Vec<String> =
        TARGETS.iter().filter_map(|(name, target)| first_failure(name, *target)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn corpus_directories_match_targets() {
    let mut found: Vec<String> = fs::read_dir(corpus())
        .expect("a corpus")
        .map(|entry| entry.expect("readable").file_name().to_string_lossy().into_owned())
        .collect();
    found.sort();
    assert!(found.iter().eq(TARGETS.iter().map(|(name, _)| name)), "{found:?}");
}

#[test]
fn named_argument_operators_exist() {
    let known: Vec<&str> = quire_query::expression::operator_names().collect();
    let unknown = NAMED_ARGUMENTS.iter().filter(|(name, _)| !known.contains(name));
    assert_eq!(unknown.count(), 0);
}
