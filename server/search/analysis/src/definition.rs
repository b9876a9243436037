//! Parses the definition of a custom analyser.

use crate::Analyzer;
use crate::builtin::Language;
use crate::char_filter::CharFilter;
use crate::grams::Grams;
use crate::options::AnalyzerOptions;
use crate::pattern::{AnalyzerPattern, ReplacementTemplate};
use crate::token_filter::{Rewrite, TokenFilter, WordSet};
use crate::tokenizer::{DEFAULT_MAX_LENGTH, Tokenizer};
use crate::word_delimiter::WordDelimiter;
use frostem::Algorithm;
use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

const DEFINITION_BYTES_MAX: usize = 1 << 20;
const CHAR_FILTERS_MAX: usize = 4;
const TOKEN_FILTERS_MAX: usize = 16;
const MAPPING_KEY_BYTES_MAX: usize = 256;
const SHINGLE_SIZE_MAX: usize = 32;
const INT_MAX: usize = i32::MAX as usize;
const INCLUDE_OR_OMIT: &[(&str, bool)] = &[("include", true), ("omit", false)];

pub(crate) fn parse(definition: RawDoc<'_>) -> Result<Analyzer> {
    AnalyzerOptions::read(Some(definition), "custom analyzer".to_owned(), |options| {
        let name = options.string("name")?;
        if name.is_empty() {
            return Err(options.invalid("name", "cannot be empty"));
        }
        if let Some(prefix) =
            ["lucene.", "builtin.", "mongodb."].into_iter().find(|prefix| name.starts_with(prefix))
        {
            return Err(options.invalid(name, &format!("cannot begin with \"{prefix}\"")));
        }
        if definition.as_bytes().len() > DEFINITION_BYTES_MAX {
            return Err(options.invalid(name, &format!("exceeds {DEFINITION_BYTES_MAX} bytes")));
        }
        options.context = format!("analyzer \"{name}\"");
        Ok(Analyzer {
            char_filters: options.list("charFilters", CHAR_FILTERS_MAX, char_filter)?,
            tokenizer: options.nested("tokenizer", tokenizer)?,
            token_filters: options.list("tokenFilters", TOKEN_FILTERS_MAX, token_filter)?,
        })
    })
}

fn char_filter(options: &mut AnalyzerOptions<'_>) -> Result<CharFilter> {
    Ok(match options.string("type")? {
        "htmlStrip" => {
            let tags = options.strings("ignoredTags", Some(Vec::new()))?;
            CharFilter::HtmlStrip { ignored_tags: WordSet::new(&tags, true) }
        }
        "icuNormalize" => CharFilter::IcuNormalize,
        "persian" => CharFilter::Mapping([("\u{200c}".to_owned(), " ".to_owned())].into()),
        "mapping" => {
            let mappings = options.get("mappings", None, "a document", RawValue::as_document)?;
            let pairs = mappings.iter().map(|field| {
                if !(1..=MAPPING_KEY_BYTES_MAX).contains(&field.key().len()) {
                    let problem = format!("must have keys of 1 to {MAPPING_KEY_BYTES_MAX} bytes");
                    return Err(options.invalid("mappings", &problem));
                }
                match field.value().as_str() {
                    Some(value) => Ok((field.key().to_owned(), value.to_owned())),
                    None => Err(options.invalid(field.key(), "must be mapped to a string")),
                }
            });
            CharFilter::Mapping(pairs.collect::<Result<_>>()?)
        }
        other => return Err(options.invalid(other, "is not a supported character filter")),
    })
}

fn tokenizer(options: &mut AnalyzerOptions<'_>) -> Result<Tokenizer> {
    let kind = options.string("type")?;
    let mut max_length =
        || options.integer("maxTokenLength", Some(DEFAULT_MAX_LENGTH), 1..=1 << 20);
    Ok(match kind {
        "standard" => Tokenizer::Standard { max_length: max_length()?, keep_urls: false },
        "uaxUrlEmail" => Tokenizer::Standard { max_length: max_length()?, keep_urls: true },
        "whitespace" => Tokenizer::Whitespace { max_length: max_length()? },
        "keyword" => Tokenizer::Keyword,
        "edgeGram" | "nGram" => Tokenizer::Grams(grams(options, kind)?),
        "regexSplit" => Tokenizer::RegexSplit(pattern(options)?),
        "regexCaptureGroup" => {
            let pattern = pattern(options)?;
            let group = options.integer("group", None, 0..=pattern.groups())?;
            Tokenizer::RegexGroup(pattern, group)
        }
        _ => return Err(options.invalid(kind, "is not a supported tokenizer")),
    })
}

fn token_filter(options: &mut AnalyzerOptions<'_>) -> Result<TokenFilter> {
    let kind = options.string("type")?;
    Ok(match kind {
        "asciiFolding" if options.choice("originalTokens", Some(false), INCLUDE_OR_OMIT)? => {
            TokenFilter::AsciiFoldingWithOriginal
        }
        "stopword" => {
            let words = options.strings("tokens", None)?;
            if words.is_empty() {
                return Err(options.invalid("tokens", "cannot be empty"));
            }
            TokenFilter::Stop(Arc::new(WordSet::new(&words, options.flag("ignoreCase", true)?)))
        }
        "length" => {
            let max = options.integer("max", Some(DEFAULT_MAX_LENGTH), 0..=INT_MAX)?;
            TokenFilter::Length(options.integer("min", Some(0), 0..=max)?..=max)
        }
        "limitTokenCount" => {
            TokenFilter::Limit(options.integer("maxTokenCount", None, 1..=INT_MAX)?)
        }
        "regex" => {
            let pattern = pattern(options)?;
            let replacement =
                ReplacementTemplate::new(options.string("replacement")?, pattern.groups())
                    .map_err(|problem| options.invalid("replacement", problem))?;
            let count = options.choice("matches", None, &[("all", usize::MAX), ("first", 1)])?;
            TokenFilter::Regex { pattern, replacement, count }
        }
        "edgeGram" | "nGram" => TokenFilter::Grams {
            grams: grams(options, kind)?,
            keep_other_lengths: options.choice("termNotInBounds", Some(false), INCLUDE_OR_OMIT)?,
        },
        "shingle" => {
            let min = options.integer("minShingleSize", None, 2..=SHINGLE_SIZE_MAX)?;
            let max = options.integer("maxShingleSize", None, min..=SHINGLE_SIZE_MAX)?;
            TokenFilter::Shingle(min..=max)
        }
        "keywordRepeat" => TokenFilter::KeywordRepeat,
        "removeDuplicates" => TokenFilter::RemoveDuplicates,
        "wordDelimiterGraph" => TokenFilter::WordDelimiter(word_delimiter(options)?),
        "flattenGraph" => TokenFilter::FlattenGraph,
        _ => TokenFilter::Rewrite(rewrite(options, kind)?),
    })
}

fn rewrite(options: &mut AnalyzerOptions<'_>, kind: &str) -> Result<Rewrite> {
    use Rewrite::{Nfc, Nfd, Nfkc, Nfkd};
    Ok(match kind {
        "lowercase" => Rewrite::Lowercase,
        "asciiFolding" => Rewrite::AsciiFolding,
        "icuFolding" => Rewrite::IcuFolding,
        "icuNormalizer" => {
            let forms = [("nfc", Nfc), ("nfd", Nfd), ("nfkc", Nfkc), ("nfkd", Nfkd)];
            options.choice("normalizationForm", Some(Nfc), &forms)?
        }
        "trim" => Rewrite::Trim,
        "reverse" => Rewrite::Reverse,
        "englishPossessive" => Rewrite::Possessive,
        "englishMinimalStemming" => Rewrite::EnglishPlural,
        "porterStemming" => Rewrite::Porter,
        "snowballStemming" => Rewrite::Snowball(match options.string("stemmerName")? {
            "porter" => Algorithm::Porter,
            "german2" => Algorithm::German,
            name => Language::find(name)
                .map(|language| language.stemmer)
                .ok_or_else(|| options.invalid(name, "is not a supported stemmerName"))?,
        }),
        _ => return Err(options.invalid(kind, "is not a supported token filter")),
    })
}

fn grams(options: &mut AnalyzerOptions<'_>, kind: &str) -> Result<Grams> {
    let min = options.integer("minGram", None, 1..=INT_MAX)?;
    let max = options.integer("maxGram", None, min..=INT_MAX)?;
    Ok(Grams { sizes: min..=max, prefixes_only: kind == "edgeGram" })
}

fn pattern(options: &mut AnalyzerOptions<'_>) -> Result<AnalyzerPattern> {
    AnalyzerPattern::new(options.string("pattern")?)
        .map_err(|problem| options.invalid("pattern", &problem))
}

fn word_delimiter(options: &mut AnalyzerOptions<'_>) -> Result<WordDelimiter> {
    let protected = options.nested("protectedWords", |options| {
        let words = options.strings("words", Some(Vec::new()))?;
        Ok(WordSet::new(&words, options.flag("ignoreCase", true)?))
    })?;
    options.nested("delimiterOptions", |options| {
        Ok(WordDelimiter {
            word_parts: options.flag("generateWordParts", true)?,
            number_parts: options.flag("generateNumberParts", true)?,
            concatenate_words: options.flag("concatenateWords", false)?,
            concatenate_numbers: options.flag("concatenateNumbers", false)?,
            concatenate_all: options.flag("concatenateAll", false)?,
            preserve_original: options.flag("preserveOriginal", false)?,
            split_on_case: options.flag("splitOnCaseChange", true)?,
            split_on_numerics: options.flag("splitOnNumerics", true)?,
            stem_possessive: options.flag("stemEnglishPossessive", true)?,
            ignore_keywords: options.flag("ignoreKeywords", false)?,
            protected,
        })
    })
}
