//! What a document has for a place: a pair of numbers, or GeoJSON.

use crate::{GeometryBudget, GeometryError, Result, SphereShape, geojson};
use quire_bson::{Number, RawDoc, RawValue};

/// A point on the plane; in degrees, with the longitude first, also one on the sphere.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FlatPoint {
    pub x: f64,
    pub y: f64,
}

/// A place in a document.
#[derive(Debug)]
pub enum Location {
    /// `[x, y]`, or a document that begins with two numbers.
    Pair(FlatPoint),
    GeoJson(SphereShape),
}

impl FlatPoint {
    /// The first two elements of an array or a document. What follows them is an altitude, or nobody's.
    pub fn leading(pair: RawDoc<'_>) -> Result<FlatPoint> {
        let mut numbers = pair.iter().map(|element| Number::from_raw(element.value()));
        match (numbers.next(), numbers.next()) {
            (Some(Some(x)), Some(Some(y))) => {
                let point = FlatPoint { x: x.to_f64(), y: y.to_f64() };
                if !(point.x.is_finite() && point.y.is_finite()) {
                    return Err(GeometryError::new("Point must only contain finite numbers"));
                }
                Ok(point)
            }
            (Some(_), Some(_)) => {
                Err(GeometryError::new("Point must only contain numeric elements"))
            }
            _ => Err(GeometryError::new("Point must contain at least two numbers")),
        }
    }

    /// The two elements of a pair that has nothing else.
    pub(crate) fn exact(value: RawValue<'_>) -> Result<FlatPoint> {
        let (RawValue::Array(pair) | RawValue::Document(pair)) = value else {
            return Err(GeometryError::new("Point must be an array or object"));
        };
        if pair.count() > 2 {
            return Err(GeometryError::new("Point must only contain two numeric elements"));
        }
        FlatPoint::leading(pair)
    }

    /// Whether it can be a longitude and a latitude.
    pub fn is_on_sphere(self) -> bool {
        self.x.abs() <= 180.0 && self.y.abs() <= 90.0
    }

    /// The distance on the plane.
    pub(crate) fn distance(self, other: FlatPoint) -> f64 {
        let (x, y) = (self.x - other.x, self.y - other.y);
        // Along an axis nothing is lost to a square and its root.
        match (x == 0.0, y == 0.0) {
            (true, _) => y.abs(),
            (_, true) => x.abs(),
            _ => (x * x + y * y).sqrt(),
        }
    }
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
