//! Planning for wildcard indexes, which act as a separate index on each queried path.
//!
//! A wildcard index stores only leaf values: no whole documents or arrays, and nothing for missing
//! fields. It therefore serves predicates on scalars, and `{$exists: true}` by scanning paths.

use super::description::IndexDescription;
use super::interval::{Interval, Intervals};
use super::predicates::{IndexablePredicate, PlannerPredicates};
use super::scan::{self, ScanBounds, SyntheticField};
use crate::filter::{Op, Operand, Predicate};
use quire_bson::{RawValue, call_checkpoint_hook};
use quire_keys::{FieldOrder, IndexField, IndexKind, IndexSpec, WildcardScope, array_position};
use std::collections::BTreeSet;
use std::sync::Arc;

const PATHS_MAX: usize = 16;

/// Returns the possible scans of a wildcard index, with the most selective last. Each scan treats
/// the wildcard index as an ordinary index on one queried path.
pub(crate) fn scans(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
    scope: &WildcardScope,
) -> Vec<(IndexDescription, ScanBounds)> {
    let served = conditions.candidates.iter().filter(|candidate| serves(candidate, scope));
    let paths: BTreeSet<&str> = served.map(|candidate| &*candidate.path).take(PATHS_MAX).collect();
    let scans = paths.into_iter().filter_map(|path| on_path(conditions, index, scope, path));
    let mut scans: Vec<_> = scans.chain(prefix_scan(conditions, index)).collect();
    scans.sort_by_key(|(_, scan)| (scan.equal_fields, scan.has_range));
    scans
}

fn on_path(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
    scope: &WildcardScope,
    path: &str,
) -> Option<(IndexDescription, ScanBounds)> {
    let at = index.spec.fields.iter().position(|field| field.order == FieldOrder::Paths)?;
    // Predicates on values that the index does not store must not bound the scan.
    let conditions =
        conditions.only(|it| it.path != path || (serves(it, scope) && !tests_container_type(it)));
    let only_exists = conditions.on_path(path).all(|it| matches!(*it.predicate, Predicate::Exists));
    let index = as_index_on(index, at, path);
    let paths = if only_exists { with_below(path) } else { Intervals::of(vec![point(path)]) };
    let scan = scan::of_index_with(&conditions, &index, Some(&SyntheticField::of(at, paths)))?;
    // A wildcard index scan is useful only if the queried path's entries are contiguous or a field
    // before the wildcard has a range bound.
    (scan.equal_fields > at || scan.has_range).then_some((index, scan))
}

/// Returns a scan of a compound wildcard index that is bounded only by the fields before the
/// wildcard. Every document has an index entry for those fields.
fn prefix_scan(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
) -> Option<(IndexDescription, ScanBounds)> {
    let at = index.spec.fields.iter().position(|field| field.order == FieldOrder::Paths)?;
    let spec = IndexSpec { kind: IndexKind::Plain, ..(*index.spec).clone() };
    let index = IndexDescription { spec: Arc::new(spec), ..index.clone() };
    let everything = SyntheticField::of(at, Intervals::all());
    let scan = scan::of_index_with(conditions, &index, Some(&everything))?;
    let is_bounded = at > 0 && (scan.equal_fields > 0 || scan.has_range);
    is_bounded.then_some((index, scan))
}

/// Returns the index with `path` substituted for the wildcard.
fn as_index_on(index: &IndexDescription, at: usize, path: &str) -> IndexDescription {
    let mut fields = index.spec.fields.clone();
    if let Some(IndexField { path: wildcard, .. }) = fields.get_mut(at + 1) {
        *wildcard = path.into();
    }
    let spec = IndexSpec { fields, kind: IndexKind::Plain, sparse: false, ..(*index.spec).clone() };
    IndexDescription { spec: Arc::new(spec), ..index.clone() }
}

fn point(path: &str) -> Interval {
    Interval::point(RawValue::String(path).into())
}

/// Returns bounds for `path` and all of its subpaths.
fn with_below(path: &str) -> Intervals {
    let (first, end) = (format!("{path}."), format!("{path}/"));
    let below =
        Interval::new(RawValue::String(&first).into(), true, RawValue::String(&end).into(), false);
    Intervals::of(vec![point(path), below])
}

/// Returns whether a predicate is a `$type` test for objects or arrays, which is scanned like
/// `{$exists: true}`.
fn tests_container_type(candidate: &IndexablePredicate<'_>) -> bool {
    matches!(&*candidate.predicate, Predicate::Type(types) if types.has_tag(0x03) || types.has_tag(0x04))
}

/// Returns whether the index has an entry for every document that satisfies the predicate.
fn serves(candidate: &IndexablePredicate<'_>, scope: &WildcardScope) -> bool {
    // The scope is searched linearly, and can have very many paths.
    call_checkpoint_hook();

    let path = &*candidate.path;
    // A numeric path component may be an array position, and a wildcard index stores paths without
    // array positions.
    if path.split('.').any(|name| array_position(name).is_some()) {
        return false;
    }
    let scalar = |value: &Operand| {
        !matches!(
            value.value(),
            RawValue::Document(_)
                | RawValue::Array(_)
                | RawValue::Null
                | RawValue::Undefined
                | RawValue::MinKey
                | RawValue::MaxKey
        )
    };
    // `{}` and `[]` have their own wildcard index entries.
    let has_entry = |value: &Operand| match value.value() {
        RawValue::Document(inner) | RawValue::Array(inner) => inner.is_empty(),
        _ => scalar(value),
    };
    match &*candidate.predicate {
        Predicate::Compare(compare) if compare.op() == Op::Eq => {
            scope.includes(path) && has_entry(compare.operand())
        }
        Predicate::Compare(compare) => scope.includes(path) && scalar(compare.operand()),
        Predicate::In(list) => scope.includes(path) && list.values().iter().all(has_entry),
        Predicate::Type(_) if tests_container_type(candidate) => scope.includes_subtree(path),
        Predicate::Type(_) | Predicate::Regex(_) | Predicate::Modulo(_) | Predicate::Bits(_) => {
            scope.includes(path)
        }
        Predicate::Exists => scope.includes_subtree(path),
        Predicate::Geo(_)
        | Predicate::Size(_)
        | Predicate::ElemMatch(_)
        | Predicate::Not(_)
        | Predicate::OrNoValues(_)
        | Predicate::All(_)
        | Predicate::Never => false,
    }
}
