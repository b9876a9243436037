//! Collation options and their canonical document form.
//!
//! The canonical form has every field, in a fixed order. The catalog stores it, clients see it, and
//! two collations are equal if their canonical forms are.

use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};

/// Which case sorts first among strings that differ only in case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaseFirst {
    Upper,
    Lower,
    Off,
}

/// Whether whitespace and punctuation are significant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alternate {
    NonIgnorable,
    Shifted,
}

/// The characters that [`Alternate::Shifted`] ignores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxVariable {
    Punct,
    Space,
}

trait Named: Copy + PartialEq + 'static {
    const NAMES: &'static [(&'static str, Self)];

    fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, value)| *value == self).map_or("", |(name, _)| name)
    }

    fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }
}

impl Named for CaseFirst {
    const NAMES: &'static [(&'static str, CaseFirst)] =
        &[("upper", CaseFirst::Upper), ("lower", CaseFirst::Lower), ("off", CaseFirst::Off)];
}

impl Named for Alternate {
    const NAMES: &'static [(&'static str, Alternate)] =
        &[("non-ignorable", Alternate::NonIgnorable), ("shifted", Alternate::Shifted)];
}

impl Named for MaxVariable {
    const NAMES: &'static [(&'static str, MaxVariable)] =
        &[("punct", MaxVariable::Punct), ("space", MaxVariable::Space)];
}

impl CaseFirst {
    pub fn named(name: &str) -> Option<CaseFirst> {
        Named::named(name)
    }
}

impl Alternate {
    pub fn named(name: &str) -> Option<Alternate> {
        Named::named(name)
    }
}

impl MaxVariable {
    pub fn named(name: &str) -> Option<MaxVariable> {
        Named::named(name)
    }
}

/// The options of a non-simple collation, with all defaults resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CollationSettings {
    /// The locale as the client wrote it: `en_US`, `de@collation=phonebook`.
    pub locale: String,
    pub case_level: bool,
    pub case_first: CaseFirst,
    /// The comparison level, from 1 to 5: base letters, accents, case, punctuation, code points.
    pub strength: u8,
    pub numeric_ordering: bool,
    pub alternate: Alternate,
    pub max_variable: MaxVariable,
    /// The `normalization` option is only reported back to clients: text is always compared as if
    /// normalised.
    pub normalization: bool,
    pub backwards: bool,
}

/// The ICU version that MongoDB 8.0 reports in collation documents.
pub const VERSION: &str = "57.1";

impl CollationSettings {
    pub fn to_document(&self) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_str("locale", &self.locale);
        b.append_bool("caseLevel", self.case_level);
        b.append_str("caseFirst", self.case_first.name());
        b.append_i32("strength", i32::from(self.strength));
        b.append_bool("numericOrdering", self.numeric_ordering);
        b.append_str("alternate", self.alternate.name());
        b.append_str("maxVariable", self.max_variable.name());
        b.append_bool("normalization", self.normalization);
        b.append_bool("backwards", self.backwards);
        b.append_str("version", VERSION);
        b.finish()
    }

    /// Parses the canonical document form. Returns `None` if a field is missing or invalid.
    pub fn from_document(doc: RawDoc<'_>) -> Option<CollationSettings> {
        let text = |name: &str| doc.get(name).and_then(RawValue::as_str);
        let flag = |name: &str| doc.get(name).and_then(RawValue::as_bool);
        let RawValue::Int32(strength) = doc.get("strength")? else { return None };
        Some(CollationSettings {
            locale: text("locale")?.to_owned(),
            case_level: flag("caseLevel")?,
            case_first: CaseFirst::named(text("caseFirst")?)?,
            strength: u8::try_from(strength).ok()?,
            numeric_ordering: flag("numericOrdering")?,
            alternate: Alternate::named(text("alternate")?)?,
            max_variable: MaxVariable::named(text("maxVariable")?)?,
            normalization: flag("normalization")?,
            backwards: flag("backwards")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canonical_form_round_trips_and_requires_fields() {
        let settings = CollationSettings {
            locale: "fr_CA".to_owned(),
            case_level: true,
            case_first: CaseFirst::Upper,
            strength: 2,
            numeric_ordering: true,
            alternate: Alternate::Shifted,
            max_variable: MaxVariable::Space,
            normalization: true,
            backwards: true,
        };
        let full = settings.to_document();
        assert_eq!(CollationSettings::from_document(full.as_raw()), Some(settings));
        assert_eq!(full.as_raw().get("version").and_then(RawValue::as_str), Some("57.1"));
        for without in ["locale", "strength", "caseFirst", "backwards"] {
            let mut less = full.as_raw().to_document();
            less.remove(without);
            assert_eq!(
                CollationSettings::from_document(DocBuf::from(&less).as_raw()),
                None,
                "{without}"
            );
        }
    }
}
