//! Geospatial values in documents: legacy coordinate pairs and GeoJSON.

use crate::budget::continue_unless_aborted;
use crate::{FlatPoint, GeometryBudget, GeometryError, Result, SphereShape, geojson};
use quire_bson::RawValue;

#[derive(Debug)]
pub enum Location {
    /// A legacy coordinate pair: `[x, y]`, or a document that starts with two numbers.
    Pair(FlatPoint),
    GeoJson(SphereShape),
}

impl Location {
    /// Parses a stored value. Returns `None` if it is not a valid geometry, and fails if it is too complex to validate.
    pub(crate) fn find(
        value: RawValue<'_>,
        may_continue: fn() -> bool,
    ) -> Result<Option<Location>> {
        // Avoid building an error, because queries also call this for each coordinate.
        if !matches!(value, RawValue::Array(_) | RawValue::Document(_)) {
            return Ok(None);
        }

        match Location::parse_within(value, &GeometryBudget::for_validation(may_continue)) {
            Err(GeometryError::Invalid(_)) => Ok(None),
            parsed => parsed.map(Some),
        }
    }

    /// Parses a document value as a legacy coordinate pair or GeoJSON.
    pub fn parse(value: RawValue<'_>) -> Result<Location> {
        Location::parse_within(value, &GeometryBudget::for_validation(continue_unless_aborted))
    }

    /// Returns the cells under which a value is stored in a `2dsphere` index.
    pub fn index_cells(value: RawValue<'_>, budget: &GeometryBudget) -> Result<Vec<i64>> {
        Location::parse_within(value, budget)?.on_sphere()?.cells(budget)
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

    /// Returns the planar coordinates, or `None` if the geometry is not a single point.
    pub(crate) fn on_plane(&self) -> Option<FlatPoint> {
        match self {
            Location::Pair(point) => Some(*point),
            Location::GeoJson(shape) => shape.as_point(),
        }
    }

    /// Converts the geometry to a shape on the sphere.
    pub fn on_sphere(self) -> Result<SphereShape> {
        match self {
            Location::Pair(point) => SphereShape::point(point),
            Location::GeoJson(shape) => Ok(shape),
        }
    }
}
