//! Stemmers.

use frostem::{Algorithm, Stemmer};
use std::panic::catch_unwind;

/// Longer words are not stemmed, because stemming can take quadratic time.
const STEMMED_BYTES_MAX: usize = 512;

pub(crate) fn snowball(algorithm: Algorithm, word: &str) -> String {
    if word.len() > STEMMED_BYTES_MAX {
        return word.to_owned();
    }
    // A panic in a generated stemmer must not make a document impossible to index.
    let stem = quire_allocator::infallible(|| catch_unwind(|| Stemmer::new(algorithm).stem(word)));
    stem.unwrap_or(word.into()).into_owned()
}

/// Snowball implements Porter's paper. Lucene follows the reference implementation, whose
/// [differences](https://tartarus.org/martin/PorterStemmer/) are applied here.
pub(crate) fn porter(word: &str) -> String {
    if word.chars().nth(2).is_none() {
        return word.to_owned();
    }
    let mut stem = snowball(Algorithm::Porter, word);
    if let Some(root) = stem.strip_suffix("bli").filter(|root| has_measure(root)) {
        return snowball(Algorithm::Porter, &format!("{root}ble"));
    }
    let doubled = matches!(stem.as_bytes(), [.., a, b] if a == b && b"chjkqvwx".contains(a))
        && matches!(word.strip_prefix(&stem), Some("ed" | "ing" | "ings"));
    if doubled || stem.strip_suffix("logi").is_some_and(has_measure) {
        stem.pop();
    }
    stem
}

/// Porter's condition `m > 0`: a consonant follows a vowel.
fn has_measure(root: &str) -> bool {
    let mut after_vowel = false;
    root.bytes().enumerate().any(|(at, letter)| {
        let vowel = b"aeiou".contains(&letter) || (letter == b'y' && at > 0 && !after_vowel);
        std::mem::replace(&mut after_vowel, vowel) && !vowel
    })
}

/// Harman's S-stemmer, which removes only plural endings.
pub(crate) fn english_plural(word: &str) -> String {
    match word.as_bytes() {
        [.., before, b'i', b'e', b's'] if !b"ae".contains(before) => {
            format!("{}y", &word[..word.len() - 3])
        }
        [.., b'u' | b's', b's'] | [.., b'a' | b'e' | b'i' | b'o', b'e', b's'] => word.to_owned(),
        [_, _, .., b's'] => word[..word.len() - 1].to_owned(),
        _ => word.to_owned(),
    }
}
