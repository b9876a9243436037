//! The dataset for the full-text search workloads: short texts of generated terms.
//!
//! Every term has nine letters and no suffix that a stemmer removes, so all databases match the
//! same documents.

use quire_bson::{DocBuf, DocBuilder};
use quire_harness::Random;

pub(crate) const DOCUMENT_BYTES: usize = 108;

const TERMS: u64 = 8;

/// Average number of documents that contain a term. A two-term search finds about a hundred.
const DOCUMENTS_PER_TERM: u64 = 50;

const SYLLABLES: u32 = 4;
const CONSONANTS: &[u8; 14] = b"bdfgklmnprstvz";
const VOWELS: &[u8; 4] = b"aiou";

pub(crate) fn document(id: i64, records: u64) -> DocBuf {
    let mut random = Random::new(id.cast_unsigned().wrapping_add(501));
    let words: Vec<String> = (0..TERMS).map(|_| random_term(&mut random, records)).collect();
    let mut builder = DocBuilder::new();
    builder.append_i64("_id", id).append_str("text", &words.join(" "));
    builder.finish()
}

fn random_term(random: &mut Random, records: u64) -> String {
    word(random.below_u64((records * TERMS / DOCUMENTS_PER_TERM).max(1)))
}

pub(crate) fn two_terms(seed: u64, records: u64) -> [String; 2] {
    let mut random = Random::new(seed);
    [random_term(&mut random, records), random_term(&mut random, records)]
}

fn word(number: u64) -> String {
    let syllables = (CONSONANTS.len() * VOWELS.len()) as u64;
    let mut word = String::new();
    for position in 0..SYLLABLES {
        let syllable = (number / syllables.pow(position) % syllables) as usize;
        word.push(char::from(CONSONANTS[syllable / VOWELS.len()]));
        word.push(char::from(VOWELS[syllable % VOWELS.len()]));
    }
    // End the word with `k`. No English suffix ends in that letter, so stemming leaves the word
    // unchanged.
    word.push('k');
    word
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{DocumentLimits, RawValue, validate};
    use std::collections::HashSet;

    #[test]
    fn documents_have_fixed_size_and_searchable_terms() {
        let mut random = Random::new(1);
        let vocabulary: HashSet<String> =
            (0..5000).map(|_| random_term(&mut random, 1000)).collect();
        for id in 0..200 {
            let document = document(id, 1000);
            let bytes = document.as_bytes();
            assert!(validate(bytes, DocumentLimits::default()).is_ok(), "{id}");
            assert_eq!(bytes.len(), DOCUMENT_BYTES, "{id}");
            let text = document.as_raw().get("text").and_then(RawValue::as_str).unwrap();
            assert!(text.split(' ').all(|word| vocabulary.contains(word)), "{text}");
        }
    }

    #[test]
    fn terms_are_unique_per_number() {
        let words: HashSet<String> = (0..10_000).map(word).collect();
        assert_eq!(words.len(), 10_000);
    }
}
