//! A pair of coordinates, the element that all shapes are made of.

use crate::{GeometryError, Result};
use quire_bson::{Number, RawDoc, RawValue};

/// A point on the plane, or on the sphere as longitude (`x`) and latitude (`y`) in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FlatPoint {
    pub x: f64,
    pub y: f64,
}

impl FlatPoint {
    /// Parses the first two elements of an array or document, ignoring further ones such as an
    /// altitude.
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

    /// Parses a coordinate pair that must have exactly two elements.
    pub(crate) fn exact(value: RawValue<'_>) -> Result<FlatPoint> {
        let (RawValue::Array(pair) | RawValue::Document(pair)) = value else {
            return Err(GeometryError::new("Point must be an array or object"));
        };
        if pair.count() > 2 {
            return Err(GeometryError::new("Point must only contain two numeric elements"));
        }
        FlatPoint::leading(pair)
    }

    /// Returns whether the coordinates are a valid longitude and latitude.
    pub fn is_on_sphere(self) -> bool {
        self.x.abs() <= 180.0 && self.y.abs() <= 90.0
    }

    pub(crate) fn distance(self, other: FlatPoint) -> f64 {
        let (x, y) = (self.x - other.x, self.y - other.y);
        // If the points share a coordinate, avoid the rounding error of squaring and taking the
        // root.
        match (x == 0.0, y == 0.0) {
            (true, _) => y.abs(),
            (_, true) => x.abs(),
            _ => (x * x + y * y).sqrt(),
        }
    }
}

pub(crate) fn out_of_bounds(point: FlatPoint) -> GeometryError {
    GeometryError::new(format!(
        "longitude/latitude is out of bounds, lng: {} lat: {}",
        point.x, point.y
    ))
}
