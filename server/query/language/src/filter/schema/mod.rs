//! `$jsonSchema`: MongoDB's dialect of JSON Schema draft 4, used for document validation.
//!
//! As in JSON Schema, a keyword for one type (such as `minLength` or `minimum`) accepts values of
//! all other types. Arrays are never traversed implicitly.

mod duplicates;
pub(super) mod encryption;
mod explain;
mod parse;

use super::comparison::is_nan;
use super::element::TypeSet;
use super::operand::Operand;
use super::unordered::compare_unordered;
use crate::limits::interruptible_sort::sorted;
use crate::limits::interruption::checkpoint;
use crate::regex_pattern::RegexPattern;
use quire_bson::{DocBuf, Number, RawDoc, RawElement, RawValue, compare};
use quire_errors::Result;
use std::cmp::Ordering;
use std::collections::HashSet;

#[derive(Clone, Debug)]
pub(crate) struct Schema {
    source: DocBuf,
    rules: Rules,
}

/// The constraints of one schema or subschema.
#[derive(Clone, Debug, Default)]
struct Rules {
    title: Option<String>,
    description: Option<String>,
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
struct Rule {
    keyword: &'static str,
    /// The keyword's original value, for `specifiedAs` in errors.
    specified: Operand,
    test: Test,
}

#[derive(Clone, Debug)]
enum Test {
    Type(TypeSet),
    /// The value must be encrypted. If types are given, its plaintext must have one of them.
    Encrypted(Option<TypeSet>),
    Enum(Vec<Operand>),
    Bound {
        side: Ordering,
        exclusive: bool,
        limit: Operand,
    },
    MultipleOf(Operand),
    Length(Limit),
    Pattern(RegexPattern),
    ItemCount(Limit),
    UniqueItems,
    Items(Rules),
    ItemsByPosition(Vec<Rules>),
    AdditionalItems {
        from: usize,
        rules: Rest,
    },
    PropertyCount(Limit),
    Required(Vec<String>),
    Properties(Vec<(String, Rules)>),
    PatternProperties(Vec<(RegexPattern, Rules)>),
    AdditionalProperties {
        named: HashSet<String>,
        patterns: Vec<RegexPattern>,
        rules: Rest,
    },
    Dependencies(Vec<(String, Dependency)>),
    AllOf(Vec<Rules>),
    AnyOf(Vec<Rules>),
    OneOf(Vec<Rules>),
    Not(Rules),
    Nothing,
}

#[derive(Clone, Copy, Debug)]
enum Limit {
    AtLeast(u64),
    AtMost(u64),
}

/// The constraint on additional properties or items.
#[derive(Clone, Debug)]
enum Rest {
    Forbidden,
    Rules(Rules),
}

#[derive(Clone, Debug)]
enum Dependency {
    Properties(Vec<String>),
    Rules(Rules),
}

impl Schema {
    pub(crate) fn parse(source: RawDoc<'_>) -> Result<Schema> {
        let schema = Schema::parse_stored(source)?;
        duplicates::check(source)?;
        Ok(schema)
    }

    /// Parses a `$jsonSchema` stored in the catalog. Tolerates duplicates, because earlier releases
    /// accepted them.
    pub(crate) fn parse_stored(source: RawDoc<'_>) -> Result<Schema> {
        Ok(Schema { source: source.into(), rules: parse::rules(source)? })
    }

    pub(crate) fn source(&self) -> RawDoc<'_> {
        self.source.as_raw()
    }

    pub(crate) fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        self.rules.hold(RawValue::Document(doc))
    }
}

impl Limit {
    fn holds(self, count: usize) -> bool {
        let count = u64::try_from(count).unwrap_or(u64::MAX);
        match self {
            Limit::AtLeast(min) => count >= min,
            Limit::AtMost(max) => count <= max,
        }
    }
}

impl Rules {
    fn hold(&self, value: RawValue<'_>) -> Result<bool> {
        all(&self.rules, |rule| rule.test.holds(value))
    }
}

impl Rest {
    fn holds(&self, value: RawValue<'_>) -> Result<bool> {
        match self {
            Rest::Forbidden => Ok(false),
            Rest::Rules(rules) => rules.hold(value),
        }
    }
}

impl Dependency {
    fn holds(&self, doc: RawDoc<'_>) -> Result<bool> {
        match self {
            Dependency::Properties(names) => all(names, |name| Ok(doc.get(name).is_some())),
            Dependency::Rules(rules) => rules.hold(RawValue::Document(doc)),
        }
    }
}

fn all<T>(items: impl IntoIterator<Item = T>, holds: impl Fn(T) -> Result<bool>) -> Result<bool> {
    for item in items {
        checkpoint()?;
        if !holds(item)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn count_holding(schemas: &[Rules], value: RawValue<'_>) -> Result<usize> {
    let mut count = 0;
    for rules in schemas {
        count += usize::from(rules.hold(value)?);
    }
    Ok(count)
}

impl Test {
    fn holds(&self, value: RawValue<'_>) -> Result<bool> {
        Ok(match self {
            Test::Type(types) => types.has_tag(value.tag()),
            Test::Encrypted(types) => encryption::violation(*types, value).is_none(),
            Test::Enum(list) => !all(list, |v| Ok(compare_unordered(v.value(), value).is_ne()))?,
            Test::AllOf(schemas) => return all(schemas, |rules| rules.hold(value)),
            Test::AnyOf(schemas) => count_holding(schemas, value)? > 0,
            Test::OneOf(schemas) => count_holding(schemas, value)? == 1,
            Test::Not(rules) => !rules.hold(value)?,
            Test::Nothing => true,
            _ => match value {
                RawValue::Document(doc) => return self.holds_for_document(doc),
                RawValue::Array(items) => return self.holds_for_array(items),
                RawValue::String(text) => return self.holds_for_text(text),
                _ => self.holds_for_number(value),
            },
        })
    }

    fn holds_for_document(&self, doc: RawDoc<'_>) -> Result<bool> {
        Ok(match self {
            Test::PropertyCount(limit) => limit.holds(doc.count()),
            Test::Required(names) => return all(names, |name| Ok(doc.get(name).is_some())),
            Test::Properties(properties) => {
                return all(properties, |(name, rules)| {
                    doc.get(name).map_or(Ok(true), |value| rules.hold(value))
                });
            }
            Test::PatternProperties(patterns) => {
                return all(patterns, |(pattern, rules)| {
                    all(doc, |e| Ok(!pattern.is_match(e.key())? || rules.hold(e.value())?))
                });
            }
            Test::AdditionalProperties { named, patterns, rules } => {
                return all(doc, |e| {
                    Ok(!is_additional(e, named, patterns)? || rules.holds(e.value())?)
                });
            }
            Test::Dependencies(list) => {
                return all(list, |(name, dependency)| {
                    Ok(doc.get(name).is_none() || dependency.holds(doc)?)
                });
            }
            _ => true,
        })
    }

    fn holds_for_array(&self, items: RawDoc<'_>) -> Result<bool> {
        Ok(match self {
            Test::ItemCount(limit) => limit.holds(items.count()),
            Test::UniqueItems => duplicate(items)?.is_none(),
            Test::Items(rules) => return all(items, |item| rules.hold(item.value())),
            Test::ItemsByPosition(list) => {
                return all(items.iter().zip(list), |(item, rules)| rules.hold(item.value()));
            }
            Test::AdditionalItems { from, rules } => {
                return all(items.iter().skip(*from), |item| rules.holds(item.value()));
            }
            _ => true,
        })
    }

    fn holds_for_text(&self, text: &str) -> Result<bool> {
        match self {
            Test::Length(limit) => Ok(limit.holds(text.chars().count())),
            Test::Pattern(pattern) => pattern.is_match(text),
            _ => Ok(true),
        }
    }

    fn holds_for_number(&self, value: RawValue<'_>) -> bool {
        if !value.is_number() {
            return true;
        }
        match self {
            Test::Bound { side, exclusive, limit } => {
                // NaN is neither below nor above a number.
                if is_nan(value) != is_nan(limit.value()) {
                    return false;
                }
                let ordering = compare(value, limit.value());
                ordering == *side || (!exclusive && ordering.is_eq())
            }
            Test::MultipleOf(divisor) => is_multiple(value, divisor.value()),
            _ => true,
        }
    }
}

/// Returns true for a property covered by neither `properties` nor `patternProperties`.
fn is_additional(
    element: RawElement<'_>,
    named: &HashSet<String>,
    patterns: &[RegexPattern],
) -> Result<bool> {
    if named.contains(element.key()) {
        return Ok(false);
    }
    all(patterns, |pattern| Ok(!pattern.is_match(element.key())?))
}

/// Returns the unparsed subschemas directly under a keyword.
fn nested_schemas(keyword: RawElement<'_>) -> impl Iterator<Item = RawDoc<'_>> {
    let (single, several) = match (keyword.key(), keyword.value()) {
        (
            "not" | "items" | "additionalItems" | "additionalProperties",
            RawValue::Document(schema),
        ) => (Some(schema), RawDoc::EMPTY),
        ("allOf" | "anyOf" | "oneOf" | "items", RawValue::Array(schemas))
        | ("properties" | "patternProperties" | "dependencies", RawValue::Document(schemas)) => {
            (None, schemas)
        }
        _ => (None, RawDoc::EMPTY),
    };
    // Skip entries that are not documents: a `dependencies` entry may be a list of property names
    // instead of a schema.
    single.into_iter().chain(several.iter().filter_map(|schema| schema.value().as_document()))
}

/// Returns an element that occurs twice in the array, if any.
fn duplicate(items: RawDoc<'_>) -> Result<Option<RawValue<'_>>> {
    let values: Vec<RawValue<'_>> = items.iter().map(RawElement::value).collect();
    let sorted = sorted(values, |a, b| compare_unordered(*a, *b))?;
    let is_pair =
        |pair: &&[RawValue<'_>]| matches!(pair, [a, b] if compare_unordered(*a, *b).is_eq());
    Ok(sorted.windows(2).find(is_pair).and_then(|pair| pair.first().copied()))
}

fn is_multiple(value: RawValue<'_>, divisor: RawValue<'_>) -> bool {
    if let (Some(value), Some(divisor)) =
        (super::integer::exact(value), super::integer::exact(divisor))
    {
        return value.checked_rem(divisor).unwrap_or(0) == 0;
    }
    // Use decimal arithmetic, in which 19.99 is an exact multiple of 0.01.
    let decimal =
        |value| Number::from_raw(value).map(|number| Number::Decimal(number.to_decimal()));
    match (decimal(value), decimal(divisor)) {
        (Some(value), Some(divisor)) => value.modulo(divisor).is_some_and(Number::is_zero),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
