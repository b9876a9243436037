//! Detects whether a requested index duplicates or conflicts with an existing one.

use quire_bson::{Decimal128, DocBuf, RawDoc, RawValue, compare_docs, shell_text};
use quire_documents::{FIELDS_MAX, Index, IndexSpec};
use quire_errors::{Code, CommandError};
use quire_query::Constants;
use quire_query::filter::Filter;
use std::sync::Arc;

/// Partial filters above this size are compared without being normalised first, because that is repeated
/// for each pair of indexes.
const NORMALISED_FILTER_BYTES_MAX: usize = 16 << 10;

#[derive(Debug)]
pub enum Conflict {
    Same(Arc<Index>),
    Rejected(CommandError),
}

/// How a requested index relates to an existing one, ignoring names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    Different,
    /// The two indexes contain the same entries but differ in an option such as `hidden` or
    /// `expireAfterSeconds`.
    Equivalent,
    Identical,
}

/// Returns the conflict, if any, between a requested index and the existing indexes.
pub fn compare(indexes: &[Arc<Index>], wanted: &IndexSpec) -> Option<Conflict> {
    if let Some(existing) = indexes.iter().find(|index| index.spec.name == wanted.name) {
        return Some(match relation(&existing.spec, wanted) {
            Relation::Identical => Conflict::Same(existing.clone()),
            Relation::Equivalent => options_conflict(
                "An equivalent index already exists with the same name but different options.",
                wanted,
                &existing.spec,
            ),
            Relation::Different => Conflict::Rejected(CommandError::new(
                Code::IndexKeySpecsConflict,
                format!(
                    "An existing index has the same name as the requested index. When index names \
                     are not specified, they are auto generated and can cause conflicts. Please \
                     refer to our documentation. {}",
                    describe_both(wanted, &existing.spec)
                ),
            )),
        });
    }
    let like = |index: &&Arc<Index>| relation(&index.spec, wanted) != Relation::Different;
    let Some(existing) = indexes.iter().find(like) else {
        return second_text_index_conflict(indexes, wanted);
    };
    Some(match relation(&existing.spec, wanted) {
        Relation::Identical => Conflict::Rejected(CommandError::new(
            Code::IndexOptionsConflict,
            format!("Index already exists with a different name: {}", existing.spec.name),
        )),
        _ => options_conflict(
            "An equivalent index already exists with a different name and options.",
            wanted,
            &existing.spec,
        ),
    })
}

/// Rejects a second text index: a `$text` query cannot choose between several.
fn second_text_index_conflict(indexes: &[Arc<Index>], wanted: &IndexSpec) -> Option<Conflict> {
    let existing = indexes.iter().find(|index| are_text_indexes(&index.spec, wanted))?;
    Some(Conflict::Rejected(CommandError::new(
        Code::CannotCreateIndex,
        format!(
            "only one text index per collection allowed, found existing text index \"{}\"",
            existing.spec.name
        ),
    )))
}

fn are_text_indexes(a: &IndexSpec, b: &IndexSpec) -> bool {
    a.text_rules().is_some() && b.text_rules().is_some()
}

fn options_conflict(text: &str, wanted: &IndexSpec, existing: &IndexSpec) -> Conflict {
    let message = format!("{text} {}", describe_both(wanted, existing));
    Conflict::Rejected(CommandError::new(Code::IndexOptionsConflict, message))
}

fn describe_both(wanted: &IndexSpec, existing: &IndexSpec) -> String {
    format!(
        "Requested index: {}, existing index: {}",
        shell_text(wanted.document.as_raw()),
        shell_text(existing.document.as_raw())
    )
}

/// Classifies two indexes as different, equivalent (same entries, different options) or identical.
fn relation(a: &IndexSpec, b: &IndexSpec) -> Relation {
    if are_text_indexes(a, b) {
        return text_index_relation(a, b);
    }
    let same_entries = same_pattern(a.key(), b.key())
        && a.kind == b.kind
        && a.order == b.order
        && a.unique == b.unique
        && a.sparse == b.sparse
        && are_filters_equivalent(a.partial_filter.as_ref(), b.partial_filter.as_ref());
    if !same_entries {
        return Relation::Different;
    }
    let options = |spec: &IndexSpec| (spec.expire_after_seconds, spec.hidden, spec.prepare_unique);
    match options(a) == options(b) {
        true => Relation::Identical,
        false => Relation::Equivalent,
    }
}

/// Compares text indexes. As in MongoDB, the indexed text fields count as an option, not as part of
/// the key pattern.
fn text_index_relation(a: &IndexSpec, b: &IndexSpec) -> Relation {
    if !same_pattern(a.key(), b.key()) {
        return Relation::Different;
    }
    let same = a.kind == b.kind
        && a.unique == b.unique
        && a.hidden == b.hidden
        && are_filters_equivalent(a.partial_filter.as_ref(), b.partial_filter.as_ref());
    if same { Relation::Identical } else { Relation::Equivalent }
}

/// Returns whether two partial filters are equivalent, ignoring the order and notation of their
/// conditions.
fn are_filters_equivalent(a: Option<&DocBuf>, b: Option<&DocBuf>) -> bool {
    let same = |a: &DocBuf, b: &DocBuf| compare_docs(a.as_raw(), b.as_raw()).is_eq();
    match (a, b) {
        (None, None) => true,
        (Some(a), Some(b)) => {
            let is_short = |filter: &DocBuf| filter.as_bytes().len() <= NORMALISED_FILTER_BYTES_MAX;
            same(a, b)
                || is_short(a) && is_short(b) && {
                    let (a, b) = (conditions(a), conditions(b));
                    a.len() == b.len() && a.iter().zip(&b).all(|(a, b)| same(a, b))
                }
        }
        _ => false,
    }
}

/// Returns the conjuncts of a filter, normalised and sorted.
fn conditions(filter: &DocBuf) -> Vec<DocBuf> {
    let mut found = Vec::new();
    match Filter::parse(filter.as_raw(), &Arc::new(Constants::default())) {
        Ok(parsed) => add_conditions(parsed.to_bson().as_raw(), &mut found),
        Err(_) => found.push(filter.clone()),
    }
    found.sort_by(|a, b| compare_docs(a.as_raw(), b.as_raw()));
    found
}

fn add_conditions(filter: RawDoc<'_>, found: &mut Vec<DocBuf>) {
    let Some(RawValue::Array(parts)) = filter.get("$and") else {
        found.push(filter.into());
        return;
    };
    for part in parts.iter().filter_map(|part| part.value().as_document()) {
        add_conditions(part, found);
    }
}

/// Returns whether two indexes cannot coexist: they are equivalent, or both are text indexes.
pub fn are_redundant(a: &IndexSpec, b: &IndexSpec) -> bool {
    relation(a, b) != Relation::Different || are_text_indexes(a, b)
}

/// Returns whether two key patterns have the same fields and values, ignoring numeric types.
pub fn same_pattern(a: RawDoc<'_>, b: RawDoc<'_>) -> bool {
    let alike = |x: RawValue<'_>, y: RawValue<'_>| match (x.as_str(), y.as_str()) {
        (None, None) => quire_bson::compare(x, y).is_eq(),
        (x, y) => x == y,
    };
    // A client's pattern can have megabytes, and is compared with each index under the sequencer's lock. Equal patterns
    // differ in size only by the width of their numbers.
    a.as_bytes().len().abs_diff(b.as_bytes().len()) <= FIELDS_MAX * size_of::<Decimal128>()
        && a.count() == b.count()
        && a.iter()
            .zip(b)
            .all(|(x, y)| x.key_bytes() == y.key_bytes() && alike(x.value(), y.value()))
}
