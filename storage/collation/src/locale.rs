//! Parsing of ICU locale names (`en`, `en_US`, `zh_Hant`, `es@collation=traditional`) and each
//! locale's collation defaults.

use crate::settings::{Alternate, CaseFirst};
use icu_locale_core::Locale;

/// The supported language codes, sorted for binary search.
const LANGUAGES: &[&str] = &[
    "af", "am", "ar", "as", "az", "be", "bg", "bn", "bo", "bs", "ca", "chr", "cs", "cy", "da",
    "de", "dsb", "dz", "ee", "el", "en", "eo", "es", "et", "fa", "fi", "fil", "fo", "fr", "ga",
    "gl", "gu", "ha", "haw", "he", "hi", "hr", "hsb", "hu", "hy", "id", "ig", "is", "it", "ja",
    "ka", "kk", "kl", "km", "kn", "ko", "kok", "ky", "lb", "lkt", "ln", "lo", "lt", "lv", "mk",
    "ml", "mn", "mr", "ms", "mt", "my", "nb", "ne", "nl", "nn", "om", "or", "pa", "pl", "ps", "pt",
    "ro", "ru", "se", "si", "sk", "sl", "smn", "sq", "sr", "sv", "sw", "ta", "te", "th", "to",
    "tr", "ug", "uk", "ur", "vi", "wae", "yi", "yo", "zh", "zu",
];

/// Collation variants: language, variant name, and the ICU table if it is available.
const VARIANTS: &[(&str, &str, Option<&str>)] = &[
    ("ar", "compat", Some("compat")),
    ("bn", "traditional", Some("trad")),
    ("de", "eor", Some("eor")),
    ("de", "phonebook", Some("phonebk")),
    ("es", "traditional", Some("trad")),
    ("fi", "traditional", Some("trad")),
    ("ja", "unihan", Some("unihan")),
    ("kn", "traditional", Some("trad")),
    ("ko", "unihan", Some("unihan")),
    ("ln", "phonetic", None),
    ("ko", "searchjl", None),
    ("si", "dictionary", Some("dict")),
    ("vi", "traditional", Some("trad")),
    ("zh", "big5han", None),
    ("zh", "gb2312han", None),
    ("zh", "pinyin", Some("pinyin")),
    ("zh", "stroke", Some("stroke")),
    ("zh", "unihan", Some("unihan")),
    ("zh", "zhuyin", Some("zhuyin")),
];

/// Languages that default to `normalization: true`.
const NORMALIZED: &[&str] = &[
    "as", "bn", "el", "fa", "gu", "he", "hi", "kn", "kok", "ml", "mr", "ne", "or", "pa", "ps",
    "si", "ta", "te", "th", "ur", "vi", "yi",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocaleError {
    Unknown,
    /// The collation variant is valid but not supported by Quire.
    Unsupported,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocaleParts<'a> {
    language: &'a str,
    script: Option<&'a str>,
    region: Option<&'a str>,
    /// `en_US_POSIX`, which sorts upper case before lower case, as C does.
    posix: bool,
    /// The ICU name of the collation variant, if the locale selects one.
    table: Option<&'static str>,
}

pub fn parse(name: &str) -> Result<LocaleParts<'_>, LocaleError> {
    let (base, keywords) = match name.split_once('@') {
        Some((base, keywords)) => (base, Some(keywords)),
        None => (name, None),
    };
    let mut parts = base.split('_').peekable();
    let language = parts.next().filter(|code| LANGUAGES.binary_search(code).is_ok());
    let language = language.ok_or(LocaleError::Unknown)?;
    let script = parts.next_if(|part| is_script(part));
    let region = parts.next_if(|part| is_region(part));
    let posix = language == "en" && region == Some("US") && parts.next_if_eq(&"POSIX").is_some();
    if parts.next().is_some() {
        return Err(LocaleError::Unknown);
    }
    let table = keywords.map(|keywords| table_of(language, keywords)).transpose()?.flatten();
    Ok(LocaleParts { language, script, region, posix, table })
}

fn is_script(part: &str) -> bool {
    let mut letters = part.chars();
    part.len() == 4
        && letters.next().is_some_and(|first| first.is_ascii_uppercase())
        && letters.all(|letter| letter.is_ascii_lowercase())
}

fn is_region(part: &str) -> bool {
    match part.len() {
        2 => part.bytes().all(|letter| letter.is_ascii_uppercase()),
        3 => part.bytes().all(|digit| digit.is_ascii_digit()),
        _ => false,
    }
}

fn table_of(language: &str, keywords: &str) -> Result<Option<&'static str>, LocaleError> {
    let variant = keywords.strip_prefix("collation=").ok_or(LocaleError::Unknown)?;
    match variant {
        "standard" => return Ok(None),
        // ICU has a `search` variant, meant for substring matching, for every language.
        "search" => return Err(LocaleError::Unsupported),
        _ => {}
    }
    let known = VARIANTS.iter().find(|(of, name, _)| *of == language && *name == variant);
    match known {
        Some((_, _, Some(table))) => Ok(Some(table)),
        Some((_, _, None)) => Err(LocaleError::Unsupported),
        None => Err(LocaleError::Unknown),
    }
}

impl LocaleParts<'_> {
    pub(crate) fn to_locale(self) -> Option<Locale> {
        let mut tag = self.language.to_owned();
        for part in [self.script, self.region, self.posix.then_some("posix")].into_iter().flatten()
        {
            tag.push('-');
            tag.push_str(part);
        }
        if let Some(table) = self.table {
            tag.push_str("-u-co-");
            tag.push_str(table);
        }
        tag.parse().ok()
    }

    /// Returns a locale with the same sort order, except that accents are compared from the end of
    /// the string, as in Canadian French. Returns `None` if there is no such locale.
    pub(crate) fn with_backward_accents(self) -> Option<Self> {
        const ROOT_ORDER: &[&str] = &["de", "en", "fr", "id", "it", "ms", "nl", "pt", "sw"];
        let fits = ROOT_ORDER.contains(&self.language) && !self.posix && self.table.is_none();
        fits.then_some(LocaleParts { language: "fr", script: None, region: Some("CA"), ..self })
    }

    /// Returns an equivalent locale that compares accents from the start of the string. Canadian
    /// French compares them from the end.
    pub(crate) fn with_forward_accents(self) -> Self {
        if self.is_canadian_french() { LocaleParts { region: None, ..self } } else { self }
    }

    fn is_canadian_french(self) -> bool {
        self.language == "fr" && self.region == Some("CA")
    }

    pub fn case_first(self) -> CaseFirst {
        if matches!(self.language, "da" | "mt") { CaseFirst::Upper } else { CaseFirst::Off }
    }

    pub fn alternate(self) -> Alternate {
        if self.language == "th" { Alternate::Shifted } else { Alternate::NonIgnorable }
    }

    pub fn normalization(self) -> bool {
        NORMALIZED.contains(&self.language)
    }

    pub fn backwards(self) -> bool {
        self.is_canadian_french()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn languages_are_sorted() {
        assert!(LANGUAGES.is_sorted());
    }

    #[test]
    fn icu_locale_names_are_parsed() {
        for (name, tag) in [
            ("en", "en"),
            ("en_US", "en-US"),
            ("en_US_POSIX", "en-US-posix"),
            ("zh_Hant", "zh-Hant"),
            ("zh_Hant_TW", "zh-Hant-TW"),
            ("es_419", "es-419"),
            ("es@collation=traditional", "es-u-co-trad"),
            ("de_AT@collation=phonebook", "de-AT-u-co-phonebk"),
            ("de@collation=standard", "de"),
        ] {
            let locale = parse(name).unwrap().to_locale().unwrap();
            assert_eq!(locale.to_string(), tag);
        }
    }

    #[test]
    fn invalid_locale_names_are_rejected() {
        for name in [
            "",
            "xx",
            "EN",
            "en_us",
            "en-US",
            "en_",
            "_US",
            "en_US_",
            "english",
            "en\0",
            "root",
            "fr_US_POSIX",
            "de@phonebook",
            "de@collation=",
            "de@collation=traditional",
            "de@colStrength=primary",
            "en_US_Latn",
        ] {
            assert_eq!(parse(name), Err(LocaleError::Unknown), "{name}");
        }
        for name in ["de@collation=search", "zh@collation=big5han"] {
            assert_eq!(parse(name), Err(LocaleError::Unsupported), "{name}");
        }
    }
}
