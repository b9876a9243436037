//! Index bounds: translates a predicate on a path into intervals of index keys.
//!
//! An index stores each array element separately, null for a missing field, and undefined for an
//! empty array. The intervals contain at least one key of every matching document, and the filter
//! is always rechecked on the document.

use super::interval::{Interval, Intervals};
use crate::filter::{In, Op, Operand, Predicate, TypeSet, is_nan};
use crate::regex_pattern::RegexPattern;
use quire_bson::{ObjectId, RawDoc, RawValue};
use quire_collation::{Collation, ValueOrder};

/// The properties of an indexed field that affect its bounds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IndexedFieldInfo<'o> {
    pub(crate) dotted: bool,
    /// True if some document has an array on the path.
    pub(crate) multikey: bool,
    pub(crate) order: &'o ValueOrder,
}

impl IndexedFieldInfo<'_> {
    /// Converts an operand to its index key form. Returns `None` if the predicate's collation
    /// differs from the index's and affects this operand.
    pub(super) fn indexed(
        self,
        operand: &Operand,
        predicate_order: &ValueOrder,
    ) -> Option<Operand> {
        if !Collation::affects(operand.value()) {
            return Some(operand.clone());
        }
        let fits = predicate_order == self.order;
        fits.then(|| match self.order.collation() {
            Some(_) => self.order.key(operand.value()).value().into(),
            None => operand.clone(),
        })
    }
}

/// Returns the index bounds for a predicate, or `None` if it cannot restrict the scan.
pub(crate) fn of_predicate(
    predicate: &Predicate,
    field_info: IndexedFieldInfo<'_>,
) -> Option<Intervals> {
    match predicate {
        Predicate::Compare(compare) => {
            of_compare(compare.op(), &field_info.indexed(compare.operand(), compare.order())?)
        }
        Predicate::In(list) => of_list(list, field_info),
        Predicate::Type(types) => of_types(*types),
        Predicate::Regex(pattern) => Some(of_pattern(pattern, field_info)),
        Predicate::Not(inner) => of_negation(inner, field_info),
        Predicate::OrNoValues(inner) => {
            let values = of_predicate(inner, field_info)?;
            Some(Intervals::of(values.iter().cloned().chain([of_absence()]).collect()))
        }
        Predicate::Never => Some(Intervals::none()),
        Predicate::Modulo(_) => Some(Intervals::of(vec![bracket_of(0x01)?])),
        Predicate::Bits(_) => Some(Intervals::of(vec![bracket_of(0x01)?, bracket_of(0x05)?])),
        Predicate::Exists
        | Predicate::Geo(_)
        | Predicate::Size(_)
        | Predicate::ElemMatch(_)
        | Predicate::All(_) => None,
    }
}

fn of_compare(op: Op, operand: &Operand) -> Option<Intervals> {
    let value = operand.value();
    if op == Op::Eq {
        return Some(of_equality(operand));
    }
    match value {
        // Only array elements are indexed, so keys cannot answer a range comparison with a whole
        // array.
        RawValue::Array(_) => return None,
        // Every value, including any array, lies between MinKey and MaxKey.
        RawValue::MinKey if matches!(op, Op::Gt | Op::Gte) => return None,
        RawValue::MaxKey if matches!(op, Op::Lt | Op::Lte) => return None,
        _ => {}
    }
    let alone =
        matches!(value, RawValue::Null | RawValue::Undefined | RawValue::MinKey | RawValue::MaxKey);
    if alone || is_nan(value) {
        // Null, undefined, MinKey, MaxKey and NaN compare only with themselves, so `$gte` and
        // `$lte` act as equality and `$gt` and `$lt` match nothing.
        return Some(match op {
            Op::Gte | Op::Lte => Intervals::of(vec![Interval::point(operand.clone())]),
            Op::Eq | Op::Gt | Op::Lt => Intervals::none(),
        });
    }
    let mut bracket = bracket_of(value.tag())?;
    match op {
        Op::Gt | Op::Gte => {
            bracket.low = operand.clone();
            bracket.low_included = op == Op::Gte;
        }
        Op::Eq | Op::Lt | Op::Lte => {
            bracket.high = operand.clone();
            bracket.high_included = op == Op::Lte;
            if value.is_number() {
                // Exclude NaN: it sorts below all numbers but never matches `$lt`.
                bracket.low = RawValue::Double(f64::NEG_INFINITY).into();
            }
        }
    }
    Some(Intervals::of(vec![bracket]))
}

fn of_equality(operand: &Operand) -> Intervals {
    let mut list = vec![Interval::point(operand.clone())];
    if let RawValue::Array(items) = operand.value() {
        // Equality with an array needs two index keys. The array's first element finds fields equal
        // to the array. The whole array finds fields that contain it as an element.
        let first = items.iter().next().map_or(RawValue::Undefined.into(), Operand::from);
        list.push(Interval::point(first));
    }
    Intervals::of(list)
}

fn of_list(list: &In, field_info: IndexedFieldInfo<'_>) -> Option<Intervals> {
    let values = list.values().iter().map(|value| field_info.indexed(value, list.order()));
    let values = values.collect::<Option<Vec<Operand>>>()?;
    let points = values.iter().map(of_equality);
    let patterns = list.patterns().iter().map(|pattern| of_pattern(pattern, field_info));
    let all = points.chain(patterns).flat_map(|set| set.iter().cloned().collect::<Vec<_>>());
    Some(Intervals::of(all.collect()))
}

fn of_types(types: TypeSet) -> Option<Intervals> {
    let brackets = types.tags().map(|tag| match tag {
        // Arrays are indexed by their elements.
        0x04 => None,
        _ => bracket_of(tag),
    });
    brackets.collect::<Option<Vec<Interval>>>().map(Intervals::of)
}

/// Returns bounds covering the strings that a regex can match, and stored regexes equal to it.
fn of_pattern(pattern: &RegexPattern, field_info: IndexedFieldInfo<'_>) -> Intervals {
    let source = RawValue::Regex { pattern: pattern.source(), options: pattern.options() };
    // A literal prefix cannot be used with a collated index, whose keys are not the raw text.
    let prefix = field_info.order.collation().map_or_else(|| pattern.literal_prefix(), |_| None);
    let strings = match prefix {
        Some(prefix) => {
            let mut strings = bracket_of(0x02).unwrap_or_else(Interval::all);
            strings.low = RawValue::String(&prefix).into();
            if let Some(end) = text_after(&prefix) {
                strings.high = RawValue::String(&end).into();
            }
            strings
        }
        None => bracket_of(0x02).unwrap_or_else(Interval::all),
    };
    Intervals::of(vec![strings, Interval::point(source.into())])
}

/// Returns the smallest string greater than every string that starts with `prefix`.
fn text_after(prefix: &str) -> Option<String> {
    let mut end = prefix.to_owned();
    while let Some(last) = end.pop() {
        if let Some(next) = (last..=char::MAX).nth(1) {
            end.push(next);
            return Some(end);
        }
    }
    None
}

/// Returns the index bounds for a missing field. It is indexed as null, or possibly as undefined if
/// its path passes through an empty array.
fn of_absence() -> Interval {
    Interval::new(RawValue::Undefined.into(), true, RawValue::Null.into(), true)
}

fn of_negation(inner: &Predicate, field_info: IndexedFieldInfo<'_>) -> Option<Intervals> {
    let excluded = match inner {
        Predicate::Exists => return Some(Intervals::of(vec![of_absence()])),
        Predicate::Compare(compare) if compare.op() == Op::Eq => {
            vec![field_info.indexed(compare.operand(), compare.order())?]
        }
        // A scalar comparison has exact index bounds, so negating it complements them.
        Predicate::Compare(compare) if is_plain(compare.operand().value()) => {
            return Some(of_predicate(inner, field_info)?.complement());
        }
        Predicate::All(all) => {
            let mut met = Intervals::all();
            for one in all {
                met = met.intersection(&of_negation(one, field_info)?.complement());
            }
            return Some(met.complement());
        }
        Predicate::In(list) if list.patterns().is_empty() => {
            let values = list.values().iter().map(|value| field_info.indexed(value, list.order()));
            values.collect::<Option<Vec<Operand>>>()?
        }
        _ => return None,
    };
    let unsafe_value = |operand: &Operand| match operand.value() {
        RawValue::Array(_) | RawValue::Undefined => true,
        // `{a: [1]}` is indexed with null for `a.b`, but does not match `{"a.b": null}`.
        RawValue::Null => field_info.dotted && field_info.multikey,
        _ => false,
    };
    if excluded.iter().any(unsafe_value) {
        return None;
    }
    let points = excluded.into_iter().map(Interval::point).collect();
    Some(Intervals::of(points).complement())
}

/// Returns whether comparing index keys with this value is exact. This excludes null (also the key
/// of missing fields), NaN, arrays and documents.
pub(crate) fn is_plain(value: RawValue<'_>) -> bool {
    let is_scalar = matches!(
        value,
        RawValue::String(_) | RawValue::ObjectId(_) | RawValue::Boolean(_) | RawValue::DateTime(_)
    );
    is_scalar || value.is_number() && !is_nan(value)
}

/// Returns whether a predicate is probably unselective, like a negation, and so does not justify
/// using an index.
pub(crate) fn is_unselective(predicate: &Predicate) -> bool {
    match predicate {
        Predicate::Not(inner) => !matches!(**inner, Predicate::Exists),
        Predicate::Modulo(_) | Predicate::Bits(_) => true,
        _ => false,
    }
}

/// Returns the type bracket of a BSON type tag: the interval of all values of its canonical type.
fn bracket_of(tag: u8) -> Option<Interval> {
    let closed = |low: RawValue<'_>, high: RawValue<'_>| {
        Some(Interval::new(low.into(), true, high.into(), true))
    };
    let up_to = |low: RawValue<'_>, high: RawValue<'_>| {
        Some(Interval::new(low.into(), true, high.into(), false))
    };
    let empty = RawDoc::EMPTY;
    let no_bytes = RawValue::Binary { subtype: 0, bytes: &[] };
    let (zeros, ones) = (ObjectId::from_bytes([0; 12]), ObjectId::from_bytes([0xFF; 12]));
    match tag {
        0x01 | 0x10 | 0x12 | 0x13 => {
            closed(RawValue::Double(f64::NAN), RawValue::Double(f64::INFINITY))
        }
        0x02 | 0x0E => up_to(RawValue::String(""), RawValue::Document(empty)),
        0x03 => up_to(RawValue::Document(empty), RawValue::Array(empty)),
        0x04 => up_to(RawValue::Array(empty), no_bytes),
        0x05 => up_to(no_bytes, RawValue::ObjectId(zeros)),
        0x06 => closed(RawValue::Undefined, RawValue::Undefined),
        0x07 => closed(RawValue::ObjectId(zeros), RawValue::ObjectId(ones)),
        0x08 => closed(RawValue::Boolean(false), RawValue::Boolean(true)),
        0x09 => closed(RawValue::DateTime(i64::MIN), RawValue::DateTime(i64::MAX)),
        0x0A => closed(RawValue::Null, RawValue::Null),
        0x0B => up_to(
            RawValue::Regex { pattern: "", options: "" },
            RawValue::DbPointer { namespace: "", id: zeros },
        ),
        0x0C => up_to(RawValue::DbPointer { namespace: "", id: zeros }, RawValue::Code("")),
        0x0D => up_to(RawValue::Code(""), RawValue::CodeWithScope { code: "", scope: empty }),
        0x0F => up_to(RawValue::CodeWithScope { code: "", scope: empty }, RawValue::MaxKey),
        0x11 => closed(
            RawValue::Timestamp { time: 0, increment: 0 },
            RawValue::Timestamp { time: u32::MAX, increment: u32::MAX },
        ),
        0x7F => closed(RawValue::MaxKey, RawValue::MaxKey),
        0xFF => closed(RawValue::MinKey, RawValue::MinKey),
        _ => None,
    }
}
