//! Tokeniser for full-text search: splitting, stop word removal, stemming, and case and diacritic
//! folding.

use crate::TextLanguage;
use crate::delimiter::is_delimiter;
use quire_bson::call_checkpoint_hook;
use std::ops::ControlFlow;
use unicode_normalization::UnicodeNormalization;

/// Case and diacritic sensitivity of a text search. Text indexes are insensitive to both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TextSensitivity {
    /// If true, `Cafe` differs from `cafe`.
    pub case_sensitive: bool,
    /// If true, `café` differs from `cafe`.
    pub diacritic_sensitive: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopWordMode {
    All,
    SkipStopWords,
}

/// Visits the stemmed, folded tokens of `text` until `visit` breaks.
pub(crate) fn each_token(
    text: &str,
    language: TextLanguage,
    form: TextSensitivity,
    wanted: StopWordMode,
    visit: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let english = language.is_english();
    let (mut lower, mut bare) = (String::new(), String::new());
    for word in text.split(|c| is_delimiter(c, english)).filter(|word| !word.is_empty()) {
        call_checkpoint_hook();
        lower.clear();
        lower_into(word, language, &mut lower);
        // Stop word lists are lower case and keep their diacritics.
        if wanted == StopWordMode::SkipStopWords && language.is_stop_word(&lower) {
            continue;
        }
        let stem = language.stem(if form.case_sensitive { word } else { &lower });
        if form.diacritic_sensitive || stem.is_ascii() {
            visit(&stem)?;
            continue;
        }
        bare.clear();
        strip_diacritics_into(&stem, &mut bare);
        visit(&bare)?;
    }
    ControlFlow::Continue(())
}

/// Folds case and diacritics for phrase matching, without tokenising or stemming.
pub(crate) fn folded(text: &str, language: TextLanguage, form: TextSensitivity) -> String {
    let mut folded = String::with_capacity(text.len());
    match form.case_sensitive {
        true => folded.push_str(text),
        false => lower_into(text, language, &mut folded),
    }
    if form.diacritic_sensitive || folded.is_ascii() {
        return folded;
    }
    let mut bare = String::with_capacity(folded.len());
    strip_diacritics_into(&folded, &mut bare);
    bare
}

fn lower_into(word: &str, language: TextLanguage, out: &mut String) {
    if word.is_ascii() && !language.has_dotless_i() {
        out.push_str(word);
        return out.make_ascii_lowercase();
    }
    for c in interruptible_chars(word) {
        match c {
            'I' if language.has_dotless_i() => out.push('ı'),
            'İ' if language.has_dotless_i() => out.push('i'),
            c => out.extend(c.to_lowercase()),
        }
    }
}

/// Appends `word` without combining diacritics. Marks that act as letters, such as Indic vowel
/// signs, are kept.
fn strip_diacritics_into(word: &str, out: &mut String) {
    out.extend(interruptible_chars(word).nfd().filter(|c| !is_diacritic(*c)).nfc());
}

/// Returns the characters of a word or a phrase, which can be as long as a document.
fn interruptible_chars(text: &str) -> impl Iterator<Item = char> {
    text.chars().inspect(|_| call_checkpoint_hook())
}

fn is_diacritic(c: char) -> bool {
    matches!(
        c,
        '\u{300}'..='\u{36F}'
            | '\u{1AB0}'..='\u{1AFF}'
            | '\u{1DC0}'..='\u{1DFF}'
            | '\u{20D0}'..='\u{20FF}'
            | '\u{FE20}'..='\u{FE2F}'
    )
}

#[cfg(test)]
mod tests {
    use super::{StopWordMode, TextSensitivity, each_token, folded};
    use crate::TextLanguage;
    use std::ops::ControlFlow;

    fn words(text: &str, language: &str, form: TextSensitivity) -> Vec<String> {
        let mut found = Vec::new();
        let language = TextLanguage::find(language).unwrap();
        let _ = each_token(text, language, form, StopWordMode::SkipStopWords, &mut |word| {
            found.push(word.to_owned());
            ControlFlow::Continue(())
        });
        found
    }

    const EXACT: TextSensitivity =
        TextSensitivity { case_sensitive: true, diacritic_sensitive: true };

    #[test]
    fn tokens_are_stemmed_without_stop_words() {
        let plain = TextSensitivity::default();
        assert_eq!(words("Baking a cake, isn't it?", "english", plain), ["bake", "cake"]);
        assert_eq!(words("the-end of snake_case", "english", plain), ["end", "snake_cas"]);
        assert_eq!(words("Baking a cake", "none", plain), ["baking", "a", "cake"]);
        assert_eq!(words("Die Häuser", "german", plain), ["haus"]);
        assert_eq!(words("ISIK", "tr", plain).len(), 1);
    }

    #[test]
    fn tokenising_and_folding_can_be_interrupted() {
        use std::cell::Cell;
        thread_local!(static CHECKPOINTS: Cell<usize> = const { Cell::new(0) });
        quire_bson::set_checkpoint_hook(|| CHECKPOINTS.set(CHECKPOINTS.get() + 1));

        assert_eq!(words("the the cake", "english", TextSensitivity::default()), ["cake"]);
        assert_eq!(CHECKPOINTS.take(), 3);

        let long_word = "É".repeat(1000);
        folded(&long_word, TextLanguage::find("none").unwrap(), TextSensitivity::default());
        assert!(CHECKPOINTS.get() >= 1000);
    }

    #[test]
    fn case_and_diacritic_sensitivity_are_optional() {
        let plain = TextSensitivity::default();
        assert_eq!(words("Café CAFE", "none", plain), ["cafe", "cafe"]);
        assert_eq!(words("Café CAFE", "none", EXACT), ["Café", "CAFE"]);
        let by_case = TextSensitivity { case_sensitive: true, ..plain };
        assert_eq!(words("Café", "none", by_case), ["Cafe"]);
        assert_eq!(words("हिन्दी 한국어", "none", plain), ["हिन्दी", "한국어"]);
    }

    #[test]
    fn phrase_folding_matches_token_folding() {
        let none = TextLanguage::find("none").unwrap();
        assert_eq!(folded("Crème BRÛLÉE!", none, TextSensitivity::default()), "creme brulee!");
        assert_eq!(folded("Crème", none, EXACT), "Crème");
    }
}
