//! Registry of all expression operators, indexed by name.

use super::syntax::{Family, OperatorEntry};
use crate::context::vocabulary::Vocabulary;
use std::collections::HashMap;
use std::sync::LazyLock;

const FAMILIES: &[Family] = &[
    super::arithmetic::TABLE,
    super::array::ACCESS,
    super::array::CONVERSION,
    super::array::ITERATION,
    super::array::SELECTION,
    super::array::ZIP,
    super::bitwise::TABLE,
    super::boolean::TABLE,
    super::comparison::TABLE,
    super::conditional::TABLE,
    super::convert::TABLE,
    super::data_size::TABLE,
    super::date::ARITHMETIC,
    super::date::CONSTRUCTION,
    super::date::DIFFERENCE,
    super::date::PARTS,
    super::date::TEXT,
    super::date::TRUNCATION,
    super::hashed::TABLE,
    super::literal::TABLE,
    super::meta::TABLE,
    super::object::TABLE,
    super::percentile::TABLE,
    super::power::TABLE,
    super::random::TABLE,
    super::rounding::TABLE,
    super::script::TABLE,
    super::set::TABLE,
    super::string::REGEX,
    super::string::SEARCH,
    super::string::SUBSTRING,
    super::string::TRIM,
    super::string::WHOLE,
    super::summary::TABLE,
    super::timestamp::TABLE,
    super::trigonometry::TABLE,
];

/// Operators added after MongoDB 8.0, with the release that introduced them.
const NEWER_OPERATORS: &[(Vocabulary, Family)] = &[
    (Vocabulary::V8_1, super::power::SINCE_8_1),
    (Vocabulary::V8_2, super::current_date::TABLE),
    (Vocabulary::V8_3, super::convert::SINCE_8_3),
    (Vocabulary::V8_3, super::extended_json::TABLE),
    (Vocabulary::V8_3, super::hash::TABLE),
    (Vocabulary::V8_3, super::object_id::TABLE),
];

/// Returns every operator with the release that introduced it.
fn all() -> impl Iterator<Item = (Vocabulary, &'static OperatorEntry)> {
    let first = FAMILIES.iter().copied().flatten().map(|entry| (Vocabulary::V8_0, entry));
    let later = NEWER_OPERATORS
        .iter()
        .flat_map(|(since, family)| family.iter().map(|entry| (*since, entry)));
    first.chain(later)
}

static OPERATORS: LazyLock<HashMap<&'static str, (Vocabulary, &'static OperatorEntry)>> =
    LazyLock::new(|| all().map(|(since, entry)| (entry.0, (since, entry))).collect());

/// Returns the names of all operators, for fuzzers and test generators.
pub fn operator_names() -> impl Iterator<Item = &'static str> {
    all().map(|(_, (name, _))| *name)
}

pub(crate) fn find(name: &str, vocabulary: Vocabulary) -> Option<&'static OperatorEntry> {
    let (since, entry) = OPERATORS.get(name)?;
    (*since <= vocabulary).then_some(*entry)
}

#[cfg(test)]
mod tests {
    use super::{OPERATORS, all, find};
    use crate::context::vocabulary::Vocabulary;

    #[test]
    fn operator_names_are_unique() {
        assert_eq!(all().count(), OPERATORS.len());
    }

    #[test]
    fn operators_exist_from_their_release() {
        for (name, since) in [
            ("$abs", Vocabulary::V8_0),
            ("$sigmoid", Vocabulary::V8_1),
            ("$currentDate", Vocabulary::V8_2),
            ("$toArray", Vocabulary::V8_3),
        ] {
            for emulated in [Vocabulary::V8_0, Vocabulary::V8_1, Vocabulary::V8_2, Vocabulary::V8_3]
            {
                assert_eq!(
                    find(name, emulated).is_some(),
                    emulated >= since,
                    "{name}: {emulated:?}"
                );
            }
        }
    }
}
