//! Parses the definition of a custom analyser.

use crate::Analyzer;
use crate::builtin::Language;
use crate::char_filter::CharFilter;
use crate::grams::Grams;
use crate::options::{OptionNames, OptionValue, Options, invalid, unsupported};
use crate::pattern::{AnalyzerPattern, ReplacementTemplate};
use crate::token_filter::{Rewrite, TokenFilter, WordSet};
use crate::tokenizer::{DEFAULT_MAX_LENGTH, Tokenizer};
use crate::word_delimiter::WordDelimiter;
use frostem::Algorithm;
use quire_bson::{RawDoc, RawValue, as_exact_i64};
use quire_errors::Result;
use std::ops::RangeInclusive;
use std::sync::Arc;

const DEFINITION_BYTES_MAX: usize = 1 << 20;
const CHAR_FILTERS_MAX: usize = 4;
const TOKEN_FILTERS_MAX: usize = 16;
const MAPPING_KEY_BYTES_MAX: usize = 256;
const SHINGLE_SIZE_MAX: usize = 32;
const INT_MAX: usize = i32::MAX as usize;

pub const CHAR_FILTERS: &[OptionNames] = &[
    OptionNames::new("htmlStrip", &["ignoredTags"]),
    OptionNames::new("icuNormalize", &[]),
    OptionNames::new("mapping", &["mappings"]),
    OptionNames::new("persian", &[]),
];

pub const TOKENIZERS: &[OptionNames] = &[
    OptionNames::new("edgeGram", &["minGram", "maxGram"]),
    OptionNames::new("keyword", &[]),
    OptionNames::new("nGram", &["minGram", "maxGram"]),
    OptionNames::new("regexCaptureGroup", &["pattern", "group"]),
    OptionNames::new("regexSplit", &["pattern"]),
    OptionNames::new("standard", &["maxTokenLength"]),
    OptionNames::new("uaxUrlEmail", &["maxTokenLength"]),
    OptionNames::new("whitespace", &["maxTokenLength"]),
];

pub const TOKEN_FILTERS: &[OptionNames] = &[
    OptionNames::new("asciiFolding", &["originalTokens"]),
    OptionNames::new("edgeGram", &["minGram", "maxGram", "termNotInBounds"]),
    OptionNames::new("englishMinimalStemming", &[]),
    OptionNames::new("englishPossessive", &[]),
    OptionNames::new("flattenGraph", &[]),
    OptionNames::new("icuFolding", &[]),
    OptionNames::new("icuNormalizer", &["normalizationForm"]),
    OptionNames::new("keywordRepeat", &[]),
    OptionNames::new("length", &["min", "max"]),
    OptionNames::new("limitTokenCount", &["maxTokenCount"]),
    OptionNames::new("lowercase", &[]),
    OptionNames::new("nGram", &["minGram", "maxGram", "termNotInBounds"]),
    OptionNames::new("porterStemming", &[]),
    OptionNames::new("regex", &["pattern", "replacement", "matches"]),
    OptionNames::new("removeDuplicates", &[]),
    OptionNames::new("reverse", &[]),
    OptionNames::new("shingle", &["minShingleSize", "maxShingleSize"]),
    OptionNames::new("snowballStemming", &["stemmerName"]),
    OptionNames::new("stopword", &["tokens", "ignoreCase"]),
    OptionNames::new("trim", &[]),
    OptionNames::new("wordDelimiterGraph", &["delimiterOptions", "protectedWords"]),
];

pub(crate) fn parse(definition: RawDoc<'_>) -> Result<Analyzer> {
    let root = OptionValue::root("analyzer", definition);
    let name = root.lenient()?.required("name")?.nonempty_string()?;

    let analyzer = section(root, |options| {
        let name_option = options.required("name")?;
        for prefix in ["lucene.", "builtin.", "mongodb."] {
            name_option.ensure(
                !name.starts_with(prefix),
                format_args!("cannot begin with \"{prefix}\""),
            )?;
        }
        if definition.as_bytes().len() > DEFINITION_BYTES_MAX {
            return Err(root.error(format_args!("exceeds {DEFINITION_BYTES_MAX} bytes")));
        }

        Ok(Analyzer {
            char_filters: filters(options.get("charFilters"), CHAR_FILTERS_MAX, char_filter)?,
            tokenizer: section(options.required("tokenizer")?, tokenizer)?,
            token_filters: filters(options.get("tokenFilters"), TOKEN_FILTERS_MAX, token_filter)?,
        })
    });
    analyzer.map_err(|error| invalid(format!("analyzer \"{name}\": {}", error.message())))
}

fn char_filter(options: &mut Options<'_>) -> Result<CharFilter> {
    let kind = options.required("type")?.string()?;
    options.restrict(CHAR_FILTERS, kind, "character filter")?;
    Ok(match kind {
        "htmlStrip" => {
            let tags = strings(options.get("ignoredTags"))?;
            CharFilter::HtmlStrip { ignored_tags: WordSet::new(&tags, true) }
        }
        "icuNormalize" => CharFilter::IcuNormalize,
        "persian" => CharFilter::Mapping([("\u{200c}".to_owned(), " ".to_owned())].into()),
        "mapping" => {
            let mappings = options.required("mappings")?;
            let pairs = mappings.fields()?.map(|field| {
                mappings.ensure(
                    (1..=MAPPING_KEY_BYTES_MAX).contains(&field.name.len()),
                    format_args!("must have keys of 1 to {MAPPING_KEY_BYTES_MAX} bytes"),
                )?;
                Ok((field.name.to_owned(), field.string()?.to_owned()))
            });
            CharFilter::Mapping(pairs.collect::<Result<_>>()?)
        }
        other => return Err(unsupported(other, "character filter")),
    })
}

fn tokenizer(options: &mut Options<'_>) -> Result<Tokenizer> {
    let kind = options.required("type")?.string()?;
    options.restrict(TOKENIZERS, kind, "tokenizer")?;
    let mut max_length = || size(options, "maxTokenLength", Some(DEFAULT_MAX_LENGTH), 1..=1 << 20);
    Ok(match kind {
        "standard" => Tokenizer::Standard { max_length: max_length()?, keep_urls: false },
        "uaxUrlEmail" => Tokenizer::Standard { max_length: max_length()?, keep_urls: true },
        "whitespace" => Tokenizer::Whitespace { max_length: max_length()? },
        "keyword" => Tokenizer::Keyword,
        "edgeGram" | "nGram" => Tokenizer::Grams(grams(options, kind)?),
        "regexSplit" => Tokenizer::RegexSplit(pattern(options)?),
        "regexCaptureGroup" => {
            let pattern = pattern(options)?;
            let group = size(options, "group", None, 0..=pattern.groups())?;
            Tokenizer::RegexGroup(pattern, group)
        }
        _ => return Err(unsupported(kind, "tokenizer")),
    })
}

fn token_filter(options: &mut Options<'_>) -> Result<TokenFilter> {
    let kind = options.required("type")?.string()?;
    options.restrict(TOKEN_FILTERS, kind, "token filter")?;
    Ok(match kind {
        "asciiFolding" if is_included(options, "originalTokens")? => {
            TokenFilter::AsciiFoldingWithOriginal
        }
        "stopword" => {
            let tokens = options.required("tokens")?;
            let words = strings(Some(tokens))?;
            tokens.ensure(!words.is_empty(), "cannot be empty")?;
            TokenFilter::Stop(Arc::new(WordSet::new(&words, options.flag("ignoreCase", true)?)))
        }
        "length" => {
            let max = size(options, "max", Some(DEFAULT_MAX_LENGTH), 0..=INT_MAX)?;
            TokenFilter::Length(size(options, "min", Some(0), 0..=max)?..=max)
        }
        "limitTokenCount" => TokenFilter::Limit(size(options, "maxTokenCount", None, 1..=INT_MAX)?),
        "regex" => {
            let pattern = pattern(options)?;
            let template = options.required("replacement")?;
            let replacement = ReplacementTemplate::new(template.string()?, pattern.groups())
                .map_err(|problem| template.error(problem))?;
            let matches = options.required("matches")?.choice(&["all", "first"])?;
            let count = if matches == "all" { usize::MAX } else { 1 };
            TokenFilter::Regex { pattern, replacement, count }
        }
        "edgeGram" | "nGram" => TokenFilter::Grams {
            grams: grams(options, kind)?,
            keep_other_lengths: is_included(options, "termNotInBounds")?,
        },
        "shingle" => {
            let min = size(options, "minShingleSize", None, 2..=SHINGLE_SIZE_MAX)?;
            let max = size(options, "maxShingleSize", None, min..=SHINGLE_SIZE_MAX)?;
            TokenFilter::Shingle(min..=max)
        }
        "keywordRepeat" => TokenFilter::KeywordRepeat,
        "removeDuplicates" => TokenFilter::RemoveDuplicates,
        "wordDelimiterGraph" => TokenFilter::WordDelimiter(word_delimiter(options)?),
        "flattenGraph" => TokenFilter::FlattenGraph,
        _ => TokenFilter::Rewrite(rewrite(options, kind)?),
    })
}

fn rewrite(options: &mut Options<'_>, kind: &str) -> Result<Rewrite> {
    Ok(match kind {
        "lowercase" => Rewrite::Lowercase,
        "asciiFolding" => Rewrite::AsciiFolding,
        "icuFolding" => Rewrite::IcuFolding,
        "icuNormalizer" => {
            match options.choice("normalizationForm", &["nfc", "nfd", "nfkc", "nfkd"])? {
                "nfd" => Rewrite::Nfd,
                "nfkc" => Rewrite::Nfkc,
                "nfkd" => Rewrite::Nfkd,
                _ => Rewrite::Nfc,
            }
        }
        "trim" => Rewrite::Trim,
        "reverse" => Rewrite::Reverse,
        "englishPossessive" => Rewrite::Possessive,
        "englishMinimalStemming" => Rewrite::EnglishPlural,
        "porterStemming" => Rewrite::Porter,
        "snowballStemming" => {
            Rewrite::Snowball(match options.required("stemmerName")?.string()? {
                "porter" => Algorithm::Porter,
                "german2" => Algorithm::German,
                name => Language::find(name)
                    .map(|language| language.stemmer)
                    .ok_or_else(|| unsupported(name, "stemmerName"))?,
            })
        }
        _ => return Err(unsupported(kind, "token filter")),
    })
}

fn grams(options: &mut Options<'_>, kind: &str) -> Result<Grams> {
    let min = size(options, "minGram", None, 1..=INT_MAX)?;
    let max = size(options, "maxGram", None, min..=INT_MAX)?;
    Ok(Grams { sizes: min..=max, prefixes_only: kind == "edgeGram" })
}

fn pattern(options: &mut Options<'_>) -> Result<AnalyzerPattern> {
    let pattern = options.required("pattern")?;
    AnalyzerPattern::new(pattern.string()?).map_err(|problem| pattern.error(problem))
}

fn word_delimiter(options: &mut Options<'_>) -> Result<WordDelimiter> {
    let protected = optional_section(options, "protectedWords", |options| {
        let words = strings(options.get("words"))?;
        Ok(WordSet::new(&words, options.flag("ignoreCase", true)?))
    })?;
    optional_section(options, "delimiterOptions", |options| {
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

/// Reads one document of the definition, and rejects unknown options unless they are null.
fn section<'a, T>(
    value: OptionValue<'a>,
    read: impl FnOnce(&mut Options<'a>) -> Result<T>,
) -> Result<T> {
    value.options(|options| {
        options.allows_unknown_nulls = true;
        read(options)
    })
}

/// Reads a subdocument. An absent one is read as empty, so that its options get their defaults.
fn optional_section<'a, T>(
    options: &mut Options<'a>,
    name: &'static str,
    read: impl FnOnce(&mut Options<'a>) -> Result<T>,
) -> Result<T> {
    section(options.get(name).unwrap_or(OptionValue::root(name, RawDoc::EMPTY)), read)
}

/// Reads an optional array of at most `max` filters.
fn filters<T>(
    list: Option<OptionValue<'_>>,
    max: usize,
    read: fn(&mut Options<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    let Some(list) = list else { return Ok(Vec::new()) };
    list.ensure(
        list.array()?.count() <= max,
        format_args!("cannot have more than {max} elements"),
    )?;
    list.array()?.map(|filter| section(filter, read)).collect()
}

/// Reads an optional array of strings.
fn strings(list: Option<OptionValue<'_>>) -> Result<Vec<&str>> {
    let Some(list) = list else { return Ok(Vec::new()) };
    list.array()?.map(OptionValue::string).collect()
}

/// Reads a length or count, which is required unless it has a default. Unlike other search options,
/// it may be a decimal. `range` must end at or below [`INT_MAX`].
fn size(
    options: &mut Options<'_>,
    name: &'static str,
    default: Option<usize>,
    range: RangeInclusive<usize>,
) -> Result<usize> {
    if let (None, Some(default)) = (options.get(name), default) {
        return Ok(default);
    }

    let mut value = options.required(name)?;
    value.raw = as_exact_i64(value.raw).map_or(value.raw, RawValue::Int64);
    Ok(value.integer(*range.start() as u32..=*range.end() as u32)? as usize)
}

fn is_included(options: &mut Options<'_>, name: &'static str) -> Result<bool> {
    Ok(options.choice(name, &["omit", "include"])? == "include")
}
