//! What a document has for a place: a pair of numbers, or GeoJSON.

use crate::{FlatPoint, GeometryBudget, GeometryError, Result, SphereShape, geojson};
use quire_bson::RawValue;

/// A place in a document.
#[derive(Debug)]
pub enum Location {
    /// `[x, y]`, or a document that begins with two numbers.
    Pair(FlatPoint),
    GeoJson(SphereShape),
}

impl Location {
    /// The place that a value is, if it is one. Most values that are none are told at a glance: a search
    /// also looks at the two numbers of each pair.
    pub(crate) fn find(value: RawValue<'_>) -> Option<Location> {
        matches!(value, RawValue::Array(_) | RawValue::Document(_))
            .then(|| Location::parse(value).ok())
            .flatten()
    }

    /// Reads a value of a document.
    pub fn parse(value: RawValue<'_>) -> Result<Location> {
        Location::parse_within(value, &GeometryBudget::default())
    }

    /// Returns the cells under which a value is stored in a `2dsphere` index.
    pub fn index_cells(value: RawValue<'_>, budget: &GeometryBudget) -> Result<Vec<i64>> {
        let shape = Location::parse_within(value, budget)?.on_sphere()?;
        budget.charge_coverings(shape.count_lines_and_polygons())?;
        shape.cells()
    }

    fn parse_within(value: RawValue<'_>, budget: &GeometryBudget) -> Result<Location> {
        match value {
            RawValue::Array(pair) => FlatPoint::leading(pair).map(Location::Pair),
            RawValue::Document(doc) if doc.nth(0).is_some_and(|it| it.value().is_number()) => {
                FlatPoint::leading(doc).map(Location::Pair)
            }
            RawValue::Document(doc) => geojson::shape(doc, budget).map(Location::GeoJson),
            _ => Err(GeometryError::new(format!(
                "geo element must be an array or object, not {}",
                value.type_name()
            ))),
        }
    }

    /// The point that it is on the plane. Only points can be looked at this way.
    pub(crate) fn on_plane(&self) -> Option<FlatPoint> {
        match self {
            Location::Pair(point) => Some(*point),
            Location::GeoJson(shape) => shape.as_point(),
        }
    }

    /// The shape that it is on the sphere.
    pub fn on_sphere(self) -> Result<SphereShape> {
        match self {
            Location::Pair(point) => SphereShape::point(point),
            Location::GeoJson(shape) => Ok(shape),
        }
    }
}
