//! Computes the scan bounds of one index for a filter.
//!
//! On a non-multikey field, the bounds of all predicates are intersected. On a multikey field,
//! different elements may satisfy different predicates, so only one predicate is used. Two fields
//! under the same array are bounded together only if one `$elemMatch` ties them to the same
//! element.

use super::bounds::{IndexedFieldInfo, is_unselective, of_predicate};
use super::description::IndexDescription;
use super::expr_bounds;
use super::geospatial;
use super::implication::implies;
use super::interval::Intervals;
use super::order::{self, KeyField};
use super::predicates::{ElemMatchScope, IndexablePredicate, PlannerPredicates};
use crate::filter::Predicate;
use quire_bson::call_checkpoint_hook;
use quire_geometry::GeoCellFilter;
use quire_keys::{FieldOrder, IndexField, IndexKind, IndexSpec};

/// Bounds for a computed index field: a text term, a geospatial cell or a wildcard path.
pub(crate) struct SyntheticField {
    pub(crate) at: usize,
    pub(crate) intervals: Intervals,
    pub(crate) cells: Vec<GeoCellFilter>,
}

impl SyntheticField {
    pub(crate) fn of(at: usize, intervals: Intervals) -> SyntheticField {
        SyntheticField { at, intervals, cells: Vec::new() }
    }
}

/// The bounds of an index scan, one interval set per field.
#[derive(Clone, Debug)]
pub(crate) struct ScanBounds {
    pub(crate) bounds: Vec<Intervals>,
    /// The number of leading index fields restricted by equality or `$in`.
    pub(crate) equal_fields: usize,
    /// The number of leading index fields that are restricted to exactly one value.
    pub(crate) fixed_fields: usize,
    /// True if the field after the equality prefix has a selective range.
    pub(crate) has_range: bool,
    /// True if a document can have several keys within the bounds even without arrays.
    pub(crate) has_several_keys: bool,
    /// Geospatial cell filters, each with the position of its index field.
    pub(crate) cells: Vec<(usize, GeoCellFilter)>,
}

/// Candidate bounds for one index field, with the `$elemMatch` that they come from.
#[derive(Default)]
struct Choice {
    intervals: Intervals,
    within: Option<ElemMatchScope>,
    weak: bool,
    cells: Vec<GeoCellFilter>,
}

/// Returns the scan bounds of an index for a filter, or `None` if the index is hidden or could miss
/// matches.
pub(crate) fn of_index(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
) -> Option<ScanBounds> {
    of_index_with(conditions, index, None)
}

/// Like `of_index`, with explicit bounds for a generated key field, such as a text index term.
pub(crate) fn of_index_with(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
    synthetic: Option<&SyntheticField>,
) -> Option<ScanBounds> {
    let is_usable = !index.spec.hidden && has_all_matches(conditions, index);
    is_usable.then(|| bounded(conditions, index, synthetic))
}

/// Returns the scan bounds for a hinted index. If the index may lack some matching documents, the
/// bounds cover the whole index.
pub(crate) fn of_hinted_index(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
) -> ScanBounds {
    match has_all_matches(conditions, index) {
        true => bounded(conditions, index, None),
        false => unbounded(index),
    }
}

pub(crate) fn unbounded(index: &IndexDescription) -> ScanBounds {
    ScanBounds {
        bounds: vec![Intervals::all(); index.spec.fields.len()],
        equal_fields: 0,
        fixed_fields: 0,
        has_range: false,
        has_several_keys: false,
        cells: Vec::new(),
    }
}

/// Returns whether the index is guaranteed to contain every matching document.
fn has_all_matches(conditions: &PlannerPredicates<'_>, index: &IndexDescription) -> bool {
    let is_geospatial = matches!(index.spec.kind, IndexKind::Sphere | IndexKind::Plane(_));
    if is_geospatial && !geospatial::requires_geometry(conditions, &index.spec) {
        return false;
    }
    // Special index kinds (such as geospatial) have their own rules for which documents they omit.
    // The caller has already checked those rules.
    let is_special = !matches!(index.spec.kind, IndexKind::Plain);
    let sparse_ok = is_special
        || !index.spec.sparse
        || index.spec.fields.iter().any(|field| {
            let mut on_path = conditions.on_path(&field.path);
            on_path.any(|candidate| rejects_absence(candidate, field.is_dotted()))
        });
    sparse_ok && index.partial.as_ref().is_none_or(|filter| implies(conditions, filter.root()))
}

/// Returns whether the predicate matches only documents that have a value on its path.
fn rejects_absence(candidate: &IndexablePredicate<'_>, dotted: bool) -> bool {
    match &*candidate.predicate {
        // On a dotted path, a negation does not prove that a value exists: a path through an array
        // of scalars has no value, but still satisfies the negation.
        Predicate::Not(inner) => !dotted && candidate.within.is_none() && inner.matches_missing(),
        predicate => !predicate.matches_missing(),
    }
}

/// Returns the scan bounds of an index, without checking that it contains every match.
pub(super) fn bounded(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
    synthetic: Option<&SyntheticField>,
) -> ScanBounds {
    let fields = &index.spec.fields;
    let mut chosen: Vec<Option<ElemMatchScope>> = Vec::new();
    let mut bounds = Vec::with_capacity(fields.len());
    let mut weak = Vec::with_capacity(fields.len());
    let mut cells = Vec::new();
    for (n, field) in fields.iter().enumerate() {
        let before = fields.iter().zip(&bounds).zip(&chosen).enumerate();
        let earlier: Vec<(&IndexField, Option<ElemMatchScope>, bool)> = before
            .filter(|(_, ((_, bounds), _)): &(usize, ((_, &Intervals), _))| !bounds.is_all())
            .map(|(i, ((field, _), within))| (field, *within, index.is_multikey(i)))
            .collect();
        let choice = match synthetic.filter(|synthetic| synthetic.at == n) {
            Some(SyntheticField { intervals, cells, .. }) => {
                let (intervals, cells) = (intervals.clone(), cells.clone());
                Some(Choice { intervals, cells, ..Choice::default() })
            }
            None => choose_bounds(conditions, field, index.is_multikey(n), &index.spec, &earlier),
        };
        let everything = || Choice { intervals: Intervals::all(), weak: true, ..Choice::default() };
        let choice = choice.unwrap_or_else(everything);
        cells.extend(choice.cells.into_iter().map(|check| (n, check)));
        chosen.push(choice.within);
        weak.push(choice.weak);
        bounds.push(choice.intervals);
    }
    let equal_fields = bounds.iter().take_while(|b| b.is_points()).count();
    let fixed_fields = bounds.iter().take_while(|b| b.is_single_point()).count();
    let has_range = bounds.get(equal_fields).is_some_and(|b| !b.is_all())
        && weak.get(equal_fields) == Some(&false);
    let has_several_keys = synthetic.is_some_and(|synthetic| {
        !synthetic.intervals.is_single_point()
            && fields.get(synthetic.at).is_some_and(|field| !field.is_geospatial())
    });
    ScanBounds { bounds, equal_fields, fixed_fields, has_range, has_several_keys, cells }
}

fn choose_bounds(
    conditions: &PlannerPredicates<'_>,
    field: &IndexField,
    multikey: bool,
    spec: &IndexSpec,
    earlier: &[(&IndexField, Option<ElemMatchScope>, bool)],
) -> Option<Choice> {
    call_checkpoint_hook();

    // Use no bounds for a path with a numeric component, which filters and index keys interpret
    // differently (array index or field name).
    if field.has_position() {
        return None;
    }
    let field_info = IndexedFieldInfo { dotted: field.is_dotted(), multikey, order: &spec.order };
    let mut choices = Vec::new();
    for candidate in conditions.on_path(&field.path) {
        call_checkpoint_hook();
        let intervals = match field.is_geospatial() {
            true => geospatial::of_predicate(&candidate.predicate, spec),
            false => of_predicate(&candidate.predicate, field_info),
        };
        if let Some(intervals) = intervals {
            let weak = is_unselective(&candidate.predicate);
            let cells = geospatial::cell_check(&candidate.predicate, spec).into_iter().collect();
            choices.push(Choice { intervals, within: candidate.within, weak, cells });
        }
    }
    if !multikey && !field.is_geospatial() {
        let expressed = conditions.expr_comparisons.iter().filter(|it| *it.path == *field.path);
        let expressed =
            expressed.filter_map(|it| expr_bounds::intervals(it, field_info, &conditions.order));
        choices.extend(expressed.map(|intervals| Choice { intervals, ..Choice::default() }));
    }
    let choices = if multikey { intersect_by_element(choices) } else { intersect_all(choices) };
    let fitting = choices.into_iter().filter(|choice| {
        !choice.intervals.is_all()
            && (field.order != FieldOrder::Hashed || choice.intervals.is_points())
            && (!multikey || earlier.iter().all(|other| may_combine(field, choice.within, *other)))
    });
    fitting.min_by_key(|choice| tightness(&choice.intervals, choice.weak))
}

/// Intersects the bounds of all predicates on a field, which is valid only if the field is not
/// multikey.
fn intersect_all(choices: Vec<Choice>) -> Vec<Choice> {
    let merged = choices.into_iter().reduce(|a, b| Choice {
        intervals: a.intervals.intersection(&b.intervals),
        within: None,
        weak: a.weak && b.weak,
        cells: [a.cells, b.cells].concat(),
    });
    merged.into_iter().collect()
}

/// For a multikey field, intersects bounds only within one `$elemMatch`, as in `{$elemMatch: {$gt:
/// 1, $lt: 5}}`.
fn intersect_by_element(choices: Vec<Choice>) -> Vec<Choice> {
    let mut merged: Vec<Choice> = Vec::new();
    for choice in choices {
        let same = merged.iter_mut().find(|other| {
            choice.within.is_some_and(|within| within.same_value) && other.within == choice.within
        });
        match same {
            Some(other) => {
                other.intervals = other.intervals.intersection(&choice.intervals);
                other.weak &= choice.weak;
            }
            None => merged.push(choice),
        }
    }
    merged
}

/// Returns whether a scan may use bounds on the multikey `field` together with bounds on the
/// earlier field `other`.
fn may_combine(
    field: &IndexField,
    within: Option<ElemMatchScope>,
    (other, other_within, other_multikey): (&IndexField, Option<ElemMatchScope>, bool),
) -> bool {
    let shared =
        field.path.split('.').zip(other.path.split('.')).take_while(|(a, b)| a == b).count();
    // Predicates on two multikey fields can always be combined unless both fields lie under the
    // same array. In that case each index key holds the values of one array element, so both
    // predicates must come from the same `$elemMatch` on that array.
    shared == 0
        || !other_multikey
        || (within.is_some()
            && within == other_within
            && within.is_some_and(|within| within.components == shared))
}

/// Ranks index bounds by selectivity; smaller is better. Single values come first, then two-sided
/// ranges, then one-sided ones.
fn tightness(intervals: &Intervals, weak: bool) -> (u8, usize) {
    let class = if intervals.is_points() {
        0
    } else if weak {
        3
    } else if intervals.iter().all(is_two_sided) {
        1
    } else {
        2
    };
    (class, intervals.len())
}

/// Returns whether an interval has a real bound at both ends, rather than extending to the minimum
/// or maximum of its type.
fn is_two_sided(interval: &super::interval::Interval) -> bool {
    let open = |value: quire_bson::RawValue<'_>| {
        matches!(value, quire_bson::RawValue::Double(x) if !x.is_finite())
            || matches!(value, quire_bson::RawValue::MinKey | quire_bson::RawValue::MaxKey)
    };
    quire_bson::canonical_type(interval.low.value())
        == quire_bson::canonical_type(interval.high.value())
        && !open(interval.low.value())
        && !open(interval.high.value())
}

/// The properties of an index scan, apart from its bounds, that determine which sort orders it can
/// provide.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScanOrdering {
    /// True if entries with equal keys are in `_id` order.
    pub(crate) ends_in_id: bool,
    /// Number of leading index fields whose `$in` values each get a separate scan, to be merged in
    /// sort order (MongoDB's "explode for sort").
    pub(crate) exploded_fields: usize,
    /// True if the scan is merged with the scans of other `$or` branches. A field that is constant
    /// in this scan may then vary in the merged result.
    pub(crate) is_or_branch: bool,
}

impl ScanBounds {
    /// Returns the scan direction that provides the sort order, if any.
    pub(crate) fn direction(
        &self,
        index: &IndexDescription,
        sort: &[(String, i32)],
        ordering: ScanOrdering,
    ) -> Option<bool> {
        order::direction(&self.key_fields(index, ordering), sort)
    }

    /// Returns the fields by which the scanned entries are ordered.
    pub(super) fn key_fields<'i>(
        &self,
        index: &'i IndexDescription,
        ordering: ScanOrdering,
    ) -> Vec<KeyField<'i>> {
        let fields = &index.spec.fields;
        let mut keys: Vec<KeyField<'_>> = Vec::with_capacity(fields.len() + 1);
        for (n, (field, bounds)) in fields.iter().zip(&self.bounds).enumerate() {
            let multikey = index.is_multikey(n);
            let is_exploded = n < ordering.exploded_fields;
            let is_same = bounds.is_single_point() && !ordering.is_or_branch;
            keys.push(KeyField {
                path: &field.path,
                order: field.order,
                // A multikey field has a constant value only if it is one of the index's leading
                // equality fields.
                fixed: is_exploded || is_same && (!multikey || n < self.fixed_fields),
                // An index field cannot provide a sort order if it holds geospatial cells, or if
                // each of its `$in` values is scanned separately and the results are merged.
                sorts: !multikey
                    && !field.has_position()
                    && !field.is_geospatial()
                    && (!is_exploded || is_same),
                unique: &*field.path == "_id",
            });
        }
        if ordering.ends_in_id && fields.iter().all(|field| &*field.path != "_id") {
            // Entries with equal keys are ordered by primary key.
            keys.push(KeyField {
                path: "_id",
                order: FieldOrder::Ascending,
                fixed: false,
                sorts: true,
                unique: true,
            });
        }
        keys
    }

    /// Returns the number of value combinations of the equality fields.
    pub(crate) fn points(&self) -> usize {
        self.points_of(self.equal_fields)
    }

    /// Returns the number of value combinations in the bounds of an index prefix of length
    /// `fields`.
    pub(crate) fn points_of(&self, fields: usize) -> usize {
        let first = self.bounds.iter().take(fields);
        first.fold(1, |product, bounds| product.saturating_mul(bounds.len()))
    }

    /// Returns whether the scan finds at most one document.
    pub(crate) fn is_single(&self, index: &IndexDescription) -> bool {
        index.spec.unique && self.fixed_fields == index.spec.fields.len()
    }
}
