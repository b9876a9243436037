//! The predefined `lucene.*` analysers.

use crate::Analyzer;
use crate::char_filter::CharFilter;
use crate::token_filter::{Rewrite, TokenFilter, WordSet};
use crate::tokenizer::{DEFAULT_MAX_LENGTH, Tokenizer};
use frostem::Algorithm;
use std::sync::{Arc, LazyLock, OnceLock};

const STANDARD: Tokenizer =
    Tokenizer::Standard { max_length: DEFAULT_MAX_LENGTH, keep_urls: false };
const LOWERCASE: TokenFilter = TokenFilter::Rewrite(Rewrite::Lowercase);

const ENGLISH_STOP_WORDS: &[&str] = &[
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it",
    "no", "not", "of", "on", "or", "such", "that", "the", "their", "then", "there", "these",
    "they", "this", "to", "was", "will", "with",
];
const FRENCH_ARTICLES: &[&str] =
    &["c", "d", "j", "jusqu", "l", "lorsqu", "m", "n", "puisqu", "qu", "quoiqu", "s", "t"];
const ITALIAN_ARTICLES: &[&str] = &[
    "agl", "all", "c", "coll", "d", "dagl", "dall", "degl", "dell", "gl", "l", "m", "negl", "nell",
    "pell", "s", "sugl", "sull", "t", "un", "v",
];

static CJK_STOP_WORDS: LazyLock<Arc<WordSet>> = LazyLock::new(|| {
    let mut words = [ENGLISH_STOP_WORDS, &["s", "t", "www"]].concat();
    words.retain(|&word| word != "an");
    quire_allocator::infallible(|| Arc::new(WordSet::new(&words, false)))
});

static LANGUAGES: [Language; 24] = [
    Language::new("arabic", "ar", Algorithm::Arabic),
    Language::new("armenian", "hy", Algorithm::Armenian),
    Language::new("basque", "eu", Algorithm::Basque),
    Language::new("catalan", "ca", Algorithm::Catalan),
    Language::new("danish", "da", Algorithm::Danish),
    Language::new("dutch", "nl", Algorithm::DutchPorter),
    Language::new("english", "en", Algorithm::English),
    Language::new("finnish", "fi", Algorithm::Finnish),
    Language::new("french", "fr", Algorithm::French),
    Language::new("german", "de", Algorithm::German),
    Language::new("greek", "el", Algorithm::Greek),
    Language::new("hindi", "hi", Algorithm::Hindi),
    Language::new("hungarian", "hu", Algorithm::Hungarian),
    Language::new("indonesian", "id", Algorithm::Indonesian),
    Language::new("irish", "ga", Algorithm::Irish),
    Language::new("italian", "it", Algorithm::Italian),
    Language::new("lithuanian", "lt", Algorithm::Lithuanian),
    Language::new("norwegian", "no", Algorithm::Norwegian),
    Language::new("portuguese", "pt", Algorithm::Portuguese),
    Language::new("romanian", "ro", Algorithm::Romanian),
    Language::new("russian", "ru", Algorithm::Russian),
    Language::new("spanish", "es", Algorithm::Spanish),
    Language::new("swedish", "sv", Algorithm::Swedish),
    Language::new("turkish", "tr", Algorithm::Turkish),
];

pub(crate) struct Language {
    name: &'static str,
    code: &'static str,
    pub stemmer: Algorithm,
    stop_words: OnceLock<Arc<WordSet>>,
}

impl Language {
    const fn new(name: &'static str, code: &'static str, stemmer: Algorithm) -> Language {
        Language { name, code, stemmer, stop_words: OnceLock::new() }
    }

    pub fn find(name: &str) -> Option<&'static Language> {
        LANGUAGES.iter().find(|language| language.name == name)
    }

    fn stop_filter(&self) -> TokenFilter {
        let words = self.stop_words.get_or_init(|| {
            let words = match self.name {
                "english" => ENGLISH_STOP_WORDS,
                _ => stop_words::lookup(self.code).unwrap_or_default(),
            };
            Arc::new(WordSet::new(words, false))
        });
        TokenFilter::Stop(Arc::clone(words))
    }

    fn filters(&self) -> Vec<TokenFilter> {
        use Rewrite::{Apostrophe, Elision, Lowercase, Possessive, TurkishLowercase};
        let rewrites: &[Rewrite] = match self.name {
            "catalan" => &[Elision(&["d", "l", "m", "n", "s", "t"]), Lowercase],
            "english" => &[Possessive, Lowercase],
            "french" => &[Elision(FRENCH_ARTICLES), Lowercase],
            "irish" => &[Elision(&["b", "d", "m"]), Lowercase],
            "italian" => &[Elision(ITALIAN_ARTICLES), Lowercase],
            "turkish" => &[Apostrophe, TurkishLowercase],
            _ => &[Lowercase],
        };
        let stem =
            if self.name == "english" { Rewrite::Porter } else { Rewrite::Snowball(self.stemmer) };
        let rewrites = rewrites.iter().copied().map(TokenFilter::Rewrite);
        rewrites.chain([self.stop_filter(), TokenFilter::Rewrite(stem)]).collect()
    }
}

pub(crate) fn find(name: &str) -> Option<Analyzer> {
    let mut char_filters = Vec::new();
    let (tokenizer, token_filters) = match name.strip_prefix("lucene.")? {
        "standard" => (STANDARD, vec![LOWERCASE]),
        "simple" => (Tokenizer::Letter, vec![LOWERCASE]),
        "whitespace" => (Tokenizer::Whitespace { max_length: DEFAULT_MAX_LENGTH }, vec![]),
        "keyword" => (Tokenizer::Keyword, vec![]),
        "stop" => (Tokenizer::Letter, vec![LOWERCASE, Language::find("english")?.stop_filter()]),
        "cjk" => {
            char_filters.push(CharFilter::CjkWidth);
            let stop = TokenFilter::Stop(Arc::clone(&CJK_STOP_WORDS));
            (STANDARD, vec![LOWERCASE, TokenFilter::CjkBigram, stop])
        }
        "brazilian" => (STANDARD, Language::find("portuguese")?.filters()),
        language => (STANDARD, Language::find(language)?.filters()),
    };
    Some(Analyzer { char_filters, tokenizer, token_filters })
}
