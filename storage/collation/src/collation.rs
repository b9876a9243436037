//! Comparison of BSON values under a collation.
//!
//! Strings use the collator, including inside documents and arrays. Field names and other types
//! compare as usual.

use crate::keys::LONG_TEXT_BYTES;
use crate::locale;
use crate::settings::{Alternate, CaseFirst, CollationSettings, MaxVariable};
use icu_collator::options::{
    AlternateHandling, CaseLevel, CollatorOptions, MaxVariable as IcuMaxVariable, Strength,
};
use icu_collator::preferences::{CollationCaseFirst, CollationNumericOrdering};
use icu_collator::{CollatorBorrowed, CollatorPreferences};
use quire_bson::{Bson, DocBuf, RawDoc, RawValue, call_checkpoint_hook, canonical_type};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// Strings that share a longer prefix are compared by their keys, because the collator can need quadratic time.
const COMMON_PREFIX_BYTES_MAX: usize = 2 << 10;

/// Text that is not stream-safe has at least 14 consecutive marks, of at least two bytes each. It
/// therefore has `PROBED_MARKS` of them at some multiple of `PROBE_STRIDE_BYTES`.
const PROBE_STRIDE_BYTES: usize = 20;
const PROBED_MARKS: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CollationError {
    #[error("unknown locale '{0}'")]
    Locale(String),
    #[error("the collation variant of locale '{0}' is not supported by this server")]
    Variant(String),
    #[error("'backwards' is not supported for locale '{0}' by this server")]
    Backwards(String),
    #[error("incomplete collation specification")]
    Incomplete,
}

/// A locale-aware string order.
pub struct Collation {
    settings: CollationSettings,
    pub(crate) collator: CollatorBorrowed<'static>,
    /// Compares only base letters. Present if `collator`'s comparison can disagree with its keys, which define
    /// the order: it skips the common prefix, although that affects later accents if punctuation is ignored or
    /// accents are compared backwards.
    primary_collator: Option<CollatorBorrowed<'static>>,
}

impl PartialEq for Collation {
    fn eq(&self, other: &Collation) -> bool {
        self.settings == other.settings
    }
}

impl Eq for Collation {}

impl std::fmt::Debug for Collation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.settings.fmt(f)
    }
}

impl Collation {
    pub fn new(settings: CollationSettings) -> Result<Collation, CollationError> {
        let name = || settings.locale.clone();
        let parts = locale::parse(&settings.locale).map_err(|error| match error {
            locale::LocaleError::Unknown => CollationError::Locale(name()),
            locale::LocaleError::Unsupported => CollationError::Variant(name()),
        })?;
        let parts = match (settings.backwards, parts.backwards()) {
            (true, false) => {
                parts.with_backward_accents().ok_or_else(|| CollationError::Backwards(name()))?
            }
            (false, true) => parts.with_forward_accents(),
            _ => parts,
        };
        let locale = parts.to_locale().ok_or_else(|| CollationError::Locale(name()))?;
        let mut preferences = CollatorPreferences::from(&locale);
        preferences.case_first = Some(match settings.case_first {
            CaseFirst::Upper => CollationCaseFirst::Upper,
            CaseFirst::Lower => CollationCaseFirst::Lower,
            CaseFirst::Off => CollationCaseFirst::False,
        });
        preferences.numeric_ordering = Some(match settings.numeric_ordering {
            true => CollationNumericOrdering::True,
            false => CollationNumericOrdering::False,
        });
        let new_collator = |settings: &CollationSettings| {
            CollatorBorrowed::try_new(preferences, options(settings))
                .map_err(|_| CollationError::Locale(name()))
        };

        let collator = new_collator(&settings)?;
        let prefix_matters = settings.alternate == Alternate::Shifted || settings.backwards;
        let primary = CollationSettings { strength: 1, case_level: false, ..settings.clone() };
        let primary_collator = prefix_matters.then(|| new_collator(&primary)).transpose()?;
        Ok(Collation { settings, collator, primary_collator })
    }

    /// Builds a collation from the complete specification stored in the catalog. Returns `None` for
    /// the `simple` locale.
    pub fn from_document(doc: RawDoc<'_>) -> Result<Option<Arc<Collation>>, CollationError> {
        if doc.get("locale").and_then(RawValue::as_str) == Some("simple") {
            return Ok(None);
        }
        let settings = CollationSettings::from_document(doc).ok_or(CollationError::Incomplete)?;
        Ok(Some(Arc::new(Collation::new(settings)?)))
    }

    pub fn settings(&self) -> &CollationSettings {
        &self.settings
    }

    /// Returns the complete specification, with all defaults filled in.
    pub fn to_document(&self) -> DocBuf {
        self.settings.to_document()
    }

    /// Compares two strings. Unlike a binary comparison, this can take time in proportion to the longer one, so
    /// it is a checkpoint for the caller's loop.
    pub fn compare_text(&self, a: &str, b: &str) -> Ordering {
        call_checkpoint_hook();
        if a == b {
            return Ordering::Equal;
        }

        // The collator buffers the weights up to the first difference. Unlike a key's computation, it
        // cannot be aborted.
        if a.len().max(b.len()) > LONG_TEXT_BYTES || have_long_common_prefix(a, b) {
            return self.compare_keys(a, b);
        }

        let by_keys = || self.compare_keys(a, b);
        let (a, b) = (stream_safe(a), stream_safe(b));
        match &self.primary_collator {
            None => self.collator.compare(&a, &b),
            Some(primary) => primary.compare(&a, &b).then_with(by_keys),
        }
    }

    /// Like [`quire_bson::compare()`], but compares strings by this collation.
    pub fn compare(&self, a: RawValue<'_>, b: RawValue<'_>) -> Ordering {
        use RawValue::{Array, Document, String, Symbol};
        match (a, b) {
            (String(a) | Symbol(a), String(b) | Symbol(b)) => self.compare_text(a, b),
            (Document(_), Document(_)) | (Array(_), Array(_)) => {
                quire_bson::compare(self.key(a).value(), self.key(b).value())
            }
            _ => quire_bson::compare(a, b),
        }
    }

    /// Like [`quire_bson::compare_bson`], but compares strings by this collation.
    pub fn compare_bson(&self, a: &Bson, b: &Bson) -> Ordering {
        match (a, b) {
            (Bson::String(a) | Bson::Symbol(a), Bson::String(b) | Bson::Symbol(b)) => {
                self.compare_text(a, b)
            }
            (Bson::Document(_), Bson::Document(_)) | (Bson::Array(_), Bson::Array(_)) => {
                let (a, b) = (DocBuf::of_value(a), DocBuf::of_value(b));
                self.compare(only_value(&a), only_value(&b))
            }
            _ => quire_bson::compare_bson(a, b),
        }
    }

    /// Returns whether a collation can affect comparisons with this value.
    pub fn affects(value: RawValue<'_>) -> bool {
        matches!(canonical_type(value), 15 | 20 | 25)
    }
}

fn have_long_common_prefix(a: &str, b: &str) -> bool {
    let prefix = a.as_bytes().get(..COMMON_PREFIX_BYTES_MAX);
    prefix.is_some_and(|prefix| b.as_bytes().starts_with(prefix))
}

/// Splits long runs of combining marks, on which the collator needs quadratic time. See the
/// [Stream-Safe Text Format](https://unicode.org/reports/tr15/#Stream_Safe_Text_Format).
pub(crate) fn stream_safe(text: &str) -> Cow<'_, str> {
    if !text.is_ascii() && has_long_run_of_marks(text) {
        Cow::Owned(text.stream_safe().inspect(|_| call_checkpoint_hook()).collect())
    } else {
        Cow::Borrowed(text)
    }
}

fn has_long_run_of_marks(text: &str) -> bool {
    // The halfwidth voicing marks are letters, but decompose into combining marks.
    let is_mark = |character: &char| {
        is_combining_mark(*character) || matches!(character, '\u{ff9e}' | '\u{ff9f}')
    };
    (0..text.len()).step_by(PROBE_STRIDE_BYTES).any(|offset| {
        let (_, rest) = text.split_at(text.floor_char_boundary(offset));
        rest.chars().take(PROBED_MARKS).take_while(is_mark).count() == PROBED_MARKS
    })
}

fn only_value(doc: &DocBuf) -> RawValue<'_> {
    doc.as_raw().nth(0).map_or(RawValue::Null, |element| element.value())
}

fn options(settings: &CollationSettings) -> CollatorOptions {
    let mut options = CollatorOptions::default();
    options.strength = Some(match settings.strength {
        1 => Strength::Primary,
        2 => Strength::Secondary,
        3 => Strength::Tertiary,
        4 => Strength::Quaternary,
        _ => Strength::Identical,
    });
    options.alternate_handling = Some(match settings.alternate {
        Alternate::NonIgnorable => AlternateHandling::NonIgnorable,
        Alternate::Shifted => AlternateHandling::Shifted,
    });
    options.max_variable = Some(match settings.max_variable {
        MaxVariable::Punct => IcuMaxVariable::Punctuation,
        MaxVariable::Space => IcuMaxVariable::Space,
    });
    options.case_level = Some(if settings.case_level { CaseLevel::On } else { CaseLevel::Off });
    options
}

#[cfg(test)]
mod tests;
