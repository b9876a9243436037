//! Text search languages: names, stemmers and stop words.

use frostem::{Algorithm, Stemmer};
use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;
use std::panic::catch_unwind;
use std::sync::OnceLock;

/// A text search language. `none` disables stemming and stop words. Defaults to English.
#[derive(Clone, Copy)]
pub struct TextLanguage(Option<&'static KnownLanguage>);

struct KnownLanguage {
    name: &'static str,
    code: &'static str,
    stemmer: Algorithm,
    stop_list: &'static str,
    stop_words: OnceLock<HashSet<&'static str>>,
}

const fn known(
    name: &'static str,
    code: &'static str,
    stemmer: Algorithm,
    stop_list: &'static str,
) -> KnownLanguage {
    KnownLanguage { name, code, stemmer, stop_list, stop_words: OnceLock::new() }
}

/// Maximum length of a word that is stemmed. No language has longer words, and stemming takes time
/// quadratic in the word's length.
const STEMMED_BYTES_MAX: usize = 512;

const NONE: &str = "none";
const ENGLISH: &str = "english";

/// The supported text search languages. The first is the default.
static KNOWN: [KnownLanguage; 15] = [
    known(ENGLISH, "en", Algorithm::English, "en"),
    known("danish", "da", Algorithm::Danish, "da"),
    // Use the Porter stemmer for Dutch: the newer Dutch stemmer does not reduce words to the stems
    // that clients expect.
    known("dutch", "nl", Algorithm::DutchPorter, "nl"),
    known("finnish", "fi", Algorithm::Finnish, "fi"),
    known("french", "fr", Algorithm::French, "fr"),
    known("german", "de", Algorithm::German, "de"),
    known("hungarian", "hu", Algorithm::Hungarian, "hu"),
    known("italian", "it", Algorithm::Italian, "it"),
    known("norwegian", "nb", Algorithm::Norwegian, "no"),
    known("portuguese", "pt", Algorithm::Portuguese, "pt"),
    known("romanian", "ro", Algorithm::Romanian, "ro"),
    known("russian", "ru", Algorithm::Russian, "ru"),
    known("spanish", "es", Algorithm::Spanish, "es"),
    known("swedish", "sv", Algorithm::Swedish, "sv"),
    known("turkish", "tr", Algorithm::Turkish, "tr"),
];

/// English stop words. The `stop_words` crate's list is not used, because it includes fragments of
/// contractions and useful search terms such as `now`.
const ENGLISH_STOP_WORDS: &str = "a about above after again against all am an and any are aren't as at \
    be because been before being below between both but by can't cannot could couldn't did didn't do \
    does doesn't doing don't down during each few for from further had hadn't has hasn't have haven't \
    having he he'd he'll he's her here here's hers herself him himself his how how's i i'd i'll i'm \
    i've if in into is isn't it it's its itself let's me more most mustn't my myself no nor not of off \
    on once only or other ought our ours ourselves out over own same shan't she she'd she'll she's \
    should shouldn't so some such than that that's the their theirs them themselves then there there's \
    these they they'd they'll they're they've this those through to too under until up very was wasn't \
    we we'd we'll we're we've were weren't what what's when when's where where's which while who who's \
    whom why why's with won't would wouldn't you you'd you'll you're you've your yours yourself \
    yourselves";

impl TextLanguage {
    /// Looks up a language by name or code, ignoring case.
    pub fn find(name: &str) -> Option<TextLanguage> {
        if name.eq_ignore_ascii_case(NONE) {
            return Some(TextLanguage(None));
        }
        let is_called = |known: &&KnownLanguage| {
            name.eq_ignore_ascii_case(known.name) || name.eq_ignore_ascii_case(known.code)
        };
        KNOWN.iter().find(is_called).map(|known| TextLanguage(Some(known)))
    }

    pub fn name(self) -> &'static str {
        self.0.map_or(NONE, |known| known.name)
    }

    pub(crate) fn is_english(self) -> bool {
        self.name() == ENGLISH
    }

    /// Returns whether the language distinguishes dotted and dotless `i`, as Turkish does.
    pub(crate) fn has_dotless_i(self) -> bool {
        self.0.is_some_and(|known| matches!(known.stemmer, Algorithm::Turkish))
    }

    pub(crate) fn stem(self, word: &str) -> Cow<'_, str> {
        let Some(known) = self.0.filter(|_| word.len() <= STEMMED_BYTES_MAX) else {
            return Cow::Borrowed(word);
        };
        // If a generated stemmer panics, use the word unchanged. This is deterministic on all
        // members and avoids a crash loop.
        let stem =
            quire_allocator::infallible(|| catch_unwind(|| Stemmer::new(known.stemmer).stem(word)));
        stem.unwrap_or(Cow::Borrowed(word))
    }

    pub(crate) fn is_stop_word(self, word: &str) -> bool {
        self.0.is_some_and(|known| known.stop_words().contains(word))
    }
}

impl KnownLanguage {
    fn stop_words(&self) -> &HashSet<&'static str> {
        self.stop_words.get_or_init(|| match self.name {
            ENGLISH => ENGLISH_STOP_WORDS.split_ascii_whitespace().collect(),
            _ => stop_words::lookup(self.stop_list).unwrap_or_default().iter().copied().collect(),
        })
    }
}

impl Default for TextLanguage {
    fn default() -> TextLanguage {
        TextLanguage(KNOWN.first())
    }
}

impl PartialEq for TextLanguage {
    fn eq(&self, other: &TextLanguage) -> bool {
        self.name() == other.name()
    }
}

impl Eq for TextLanguage {}

impl fmt::Debug for TextLanguage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::{KNOWN, TextLanguage};
    use proptest::prelude::*;

    fn language(name: &str) -> TextLanguage {
        TextLanguage::find(name).unwrap()
    }

    #[test]
    fn language_lookup_by_name_or_code() {
        assert_eq!(language("EN"), TextLanguage::default());
        assert_eq!(language("nb").name(), "norwegian");
        assert_eq!(language("None").name(), "none");
        assert!(TextLanguage::find("klingon").is_none() && TextLanguage::find("").is_none());
    }

    /// Pins known stems: they are stored in text indexes, so changing them changes the on-disk
    /// format.
    #[test]
    fn stems_are_stable() {
        for (name, word, stem) in [
            ("english", "running", "run"),
            ("english", "connections", "connect"),
            ("english", "coffee", "coffe"),
            ("french", "continuellement", "continuel"),
            ("german", "häuser", "haus"),
            ("spanish", "corriendo", "corr"),
            ("russian", "книгами", "книг"),
            ("none", "running", "running"),
        ] {
            assert_eq!(language(name).stem(word), stem, "{name}: {word}");
        }
    }

    #[test]
    fn long_words_are_not_stemmed() {
        let word = |length: usize| "a".repeat(length) + "cakes";
        assert_ne!(language("en").stem(&word(100)), word(100));
        assert_eq!(language("en").stem(&word(1000)), word(1000));
    }

    #[test]
    fn every_language_has_stop_words() {
        for known in &KNOWN {
            assert!(known.stop_words().len() > 30, "{}", known.name);
        }
        assert!(language("en").is_stop_word("isn't") && !language("en").is_stop_word("now"));
        assert!(!language("none").is_stop_word("the"));
    }

    proptest! {
        /// Calls the stemmers without `catch_unwind`, since a caught panic is still a bug.
        #[test]
        fn stemmers_never_panic(word in "[\\PC]{0,12}|[а-яёα-ωıșțőűåæøß'’e-sy]{0,16}") {
            for known in &KNOWN {
                let stem = frostem::Stemmer::new(known.stemmer).stem(&word);
                prop_assert!(stem.len() <= word.len() + 8);
            }
        }
    }
}
