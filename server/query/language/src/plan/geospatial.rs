//! Planning for geospatial indexes (`2d` and `2dsphere`): containment, intersection and proximity
//! queries.
//!
//! These indexes omit documents without a geometry, so they serve only filters that have a
//! geospatial predicate.

use super::description::IndexDescription;
use super::interval::{Interval, Intervals};
use super::predicates::PlannerPredicates;
use super::scan::{self, ScanBounds, SyntheticField};
use super::{Hint, PlanOptions};
use crate::filter::{NearCondition, Predicate};
use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};
use quire_geometry::{CellRange, DistanceMeasure, GeoCellFilter, GeoPredicate, NearQuery};
use quire_keys::{IndexKind, IndexSpec};

/// Rejects a `$natural` sort or hint on a proximity query.
pub(crate) fn check(sort: &[(String, i32)], options: &PlanOptions<'_>) -> Result<()> {
    let is_hinted = matches!(options.hint, Some(Hint::Natural { .. }));
    match is_hinted || sort.iter().any(|(path, _)| path == "$natural") {
        true => Err(CommandError::bad_value("geoNear expression not allowed with $natural")),
        false => Ok(()),
    }
}

/// Returns the ranges of geospatial index cells that cover a predicate's region, or `None` if the
/// predicate gives no index bounds.
pub(crate) fn of_predicate(predicate: &Predicate, index: &IndexSpec) -> Option<Intervals> {
    let Predicate::Geo(geo) = predicate else { return None };
    of_geo_query(geo.query(), &index.kind)
}

pub(crate) fn cell_check(predicate: &Predicate, index: &IndexSpec) -> Option<GeoCellFilter> {
    let Predicate::Geo(geo) = predicate else { return None };
    match &index.kind {
        IndexKind::Sphere => geo.query().cell_filter(),
        IndexKind::Plane(grid) => geo.query().cell_filter_on(grid),
        _ => None,
    }
}

fn of_geo_query(query: &GeoPredicate, kind: &IndexKind) -> Option<Intervals> {
    match kind {
        IndexKind::Sphere => query.cells().map(intervals),
        IndexKind::Plane(grid) => query.cells_on(grid).map(intervals),
        _ => None,
    }
}

/// Returns whether the predicates guarantee that every match has a geometry in an indexed field.
pub(crate) fn requires_geometry(conditions: &PlannerPredicates<'_>, index: &IndexSpec) -> bool {
    let near = conditions.near.and_then(|near| near.path());
    index.fields.iter().filter(|field| field.is_geospatial()).any(|field| {
        near.is_some_and(|path| path.as_str() == &*field.path)
            || conditions.on_path(&field.path).any(|it| matches!(*it.predicate, Predicate::Geo(_)))
    })
}

/// Returns the scan bounds for a proximity query, or `None` if the index is on another field or
/// uses another distance measure.
pub(crate) fn near_scan(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
    near: &NearCondition,
) -> Option<ScanBounds> {
    let (path, query) = (near.path()?, near.query());
    let (found, check) = match (&index.spec.kind, query.measure()) {
        (IndexKind::Sphere, DistanceMeasure::Metres | DistanceMeasure::Radians) => {
            (query.cells(), query.cell_filter())
        }
        (IndexKind::Plane(grid), DistanceMeasure::Plane | DistanceMeasure::Radians) => {
            let ranges = query.bounds().map(|area| grid.ranges(area));
            (ranges, query.cell_filter_on(grid))
        }
        _ => return None,
    };
    let mut fields = index.spec.fields.iter();
    let at = fields.position(|field| field.is_geospatial() && &*field.path == path.as_str())?;
    let intervals = found.map_or_else(Intervals::all, intervals);
    let made = SyntheticField { at, intervals, cells: check.into_iter().collect() };
    scan::of_index_with(conditions, index, Some(&made))
}

/// Rejects a query point outside the bounds of a `2d` index.
pub(crate) fn check_center(query: &NearQuery, index: &IndexSpec) -> Result<()> {
    match &index.kind {
        IndexKind::Plane(grid) if !grid.has(query.center()) => {
            let (low, high) = grid.coordinate_range();
            Err(CommandError::location(
                16433,
                format!("the query point is outside the bounds of the 2d index, [ {low}, {high} ]"),
            ))
        }
        _ => Ok(()),
    }
}

/// Returns the error for a proximity query without a usable index.
pub(crate) fn no_index_error() -> CommandError {
    CommandError::new(
        Code::NoQueryExecutionPlans,
        "error processing query: planner returned error :: caused by :: unable to find index for \
         $geoNear query",
    )
}

fn intervals(ranges: Vec<CellRange>) -> Intervals {
    let interval = |range: CellRange| {
        let (first, last) = (RawValue::Int64(range.first), RawValue::Int64(range.last));
        Interval::new(first.into(), true, last.into(), true)
    };
    Intervals::of(ranges.into_iter().map(interval).collect())
}
