//! What a wildcard index can do for a filter: of each path that is asked about it is an index of its own.
//!
//! Its entries have no documents and no arrays for values, only what is in them, and nothing for what is
//! missing. So it serves conditions on other values alone, and `{$exists: true}` by the paths themselves.

use super::candidate::{Candidate, Conditions};
use super::description::IndexDescription;
use super::interval::{Interval, Intervals};
use super::scan::{self, MadeField, ScanBounds};
use crate::filter::{Op, Operand, Predicate};
use quire_bson::RawValue;
use quire_keys::{FieldOrder, IndexField, IndexKind, IndexSpec, WildcardScope, array_position};
use std::collections::BTreeSet;
use std::sync::Arc;

/// So many paths of a filter are looked at: the more there are, the less one more of them helps.
const PATHS_MAX: usize = 16;

/// The scans that a filter may use, each with the index as it is for its path. The best bounded is last.
pub(crate) fn scans(
    conditions: &Conditions<'_>,
    index: &IndexDescription,
    scope: &WildcardScope,
) -> Vec<(IndexDescription, ScanBounds)> {
    let served = conditions.candidates.iter().filter(|candidate| serves(candidate, scope));
    let paths: BTreeSet<&str> = served.map(|candidate| &*candidate.path).take(PATHS_MAX).collect();
    let scans = paths.into_iter().filter_map(|path| on_path(conditions, index, scope, path));
    let mut scans: Vec<_> = scans.chain(in_front(conditions, index)).collect();
    scans.sort_by_key(|(_, scan)| (scan.equal_fields, scan.has_range));
    scans
}

fn on_path(
    conditions: &Conditions<'_>,
    index: &IndexDescription,
    scope: &WildcardScope,
    path: &str,
) -> Option<(IndexDescription, ScanBounds)> {
    let at = index.spec.fields.iter().position(|field| field.order == FieldOrder::Paths)?;
    // What the index has no entries for must not bound the scan.
    let conditions =
        conditions.only(|it| it.path != path || (serves(it, scope) && !asks_for_container(it)));
    let only_exists = conditions.on_path(path).all(|it| matches!(*it.predicate, Predicate::Exists));
    let index = as_index_on(index, at, path);
    let paths = if only_exists { with_below(path) } else { Intervals::of(vec![point(path)]) };
    let scan = scan::of_index_with(&conditions, &index, Some(&MadeField::of(at, paths)))?;
    // The entries of one path are worth nothing where they lie apart.
    (scan.equal_fields > at || scan.has_range).then_some((index, scan))
}

/// The scan by the fields in front of the wildcard alone, for which every document has an entry.
fn in_front(
    conditions: &Conditions<'_>,
    index: &IndexDescription,
) -> Option<(IndexDescription, ScanBounds)> {
    let at = index.spec.fields.iter().position(|field| field.order == FieldOrder::Paths)?;
    let spec = IndexSpec { kind: IndexKind::Plain, ..(*index.spec).clone() };
    let index = IndexDescription { spec: Arc::new(spec), ..index.clone() };
    let everything = MadeField::of(at, Intervals::all());
    let scan = scan::of_index_with(conditions, &index, Some(&everything))?;
    let is_bounded = at > 0 && (scan.equal_fields > 0 || scan.has_range);
    is_bounded.then_some((index, scan))
}

/// The index as it is for one path, which stands in the place of the wildcard.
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

/// A path and all that lie below it.
fn with_below(path: &str) -> Intervals {
    let (first, end) = (format!("{path}."), format!("{path}/"));
    let below =
        Interval::new(RawValue::String(&first).into(), true, RawValue::String(&end).into(), false);
    Intervals::of(vec![point(path), below])
}

/// Whether a condition is a `$type` that documents or arrays meet. It is scanned like `{$exists: true}`.
fn asks_for_container(candidate: &Candidate<'_>) -> bool {
    matches!(&*candidate.predicate, Predicate::Type(types) if types.has_tag(0x03) || types.has_tag(0x04))
}

/// Whether the index has an entry for each document that meets a condition.
fn serves(candidate: &Candidate<'_>, scope: &WildcardScope) -> bool {
    let path = &*candidate.path;
    // A number may mean a position, which no path of an entry has.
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
    // `{}` and `[]` have entries of their own.
    let has_entry = |value: &Operand| match value.value() {
        RawValue::Document(inner) | RawValue::Array(inner) => inner.is_empty(),
        _ => scalar(value),
    };
    match &*candidate.predicate {
        Predicate::Compare(compare) if compare.op() == Op::Eq => {
            scope.has(path) && has_entry(compare.operand())
        }
        Predicate::Compare(compare) => scope.has(path) && scalar(compare.operand()),
        Predicate::In(list) => scope.has(path) && list.values().iter().all(has_entry),
        Predicate::Type(_) if asks_for_container(candidate) => scope.has_all_below(path),
        Predicate::Type(_) | Predicate::Regex(_) | Predicate::Modulo(_) | Predicate::Bits(_) => {
            scope.has(path)
        }
        Predicate::Exists => scope.has_all_below(path),
        Predicate::Geo(_)
        | Predicate::Size(_)
        | Predicate::ElemMatch(_)
        | Predicate::Not(_)
        | Predicate::OrNothing(_)
        | Predicate::All(_)
        | Predicate::Never => false,
    }
}
