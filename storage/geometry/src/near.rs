//! Distance computation and expanding-ring search for `$near`, `$nearSphere` and `$geoNear`.

use crate::cell_check::SphereRing;
use crate::plane::{FlatArea, FlatBounds, PlaneGrid};
use crate::sphere::SpherePoint;
use crate::{
    CellCheck, CellRange, FlatPoint, GeometryError, Location, Result, SphereShape, geojson,
};
use quire_bson::{RawDoc, RawValue};

/// The Earth's radius in metres.
const EARTH: f64 = 6_378_100.0;

/// The unit of a geospatial distance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DistanceMeasure {
    /// Coordinate units on the plane.
    Plane,
    /// Radians on the sphere.
    Radians,
    /// Metres on the Earth's surface.
    Metres,
}

impl DistanceMeasure {
    /// Returns the width of the first search ring: about 100 m in this unit.
    fn first_step(self) -> f64 {
        match self {
            DistanceMeasure::Plane => 0.001,
            DistanceMeasure::Radians => 100.0 / EARTH,
            DistanceMeasure::Metres => 100.0,
        }
    }

    /// Returns the search radius beyond which the remaining area is searched as a single ring.
    fn last_step(self) -> f64 {
        match self {
            DistanceMeasure::Plane => 1e12,
            DistanceMeasure::Radians => std::f64::consts::PI,
            DistanceMeasure::Metres => std::f64::consts::PI * EARTH,
        }
    }
}

/// A proximity query: a centre point with minimum and maximum distances.
#[derive(Clone, Copy, Debug)]
pub struct NearQuestion {
    center: FlatPoint,
    measure: DistanceMeasure,
    /// The centre as an S2 point; `None` for planar queries.
    on_sphere: Option<SpherePoint>,
    least: f64,
    most: f64,
}

impl NearQuestion {
    /// Creates a query around a GeoJSON point, with distances in metres.
    pub fn around_geojson(point: RawDoc<'_>) -> Result<NearQuestion> {
        NearQuestion::around(geojson::search_point(point)?, DistanceMeasure::Metres)
    }

    /// Creates a query around a legacy coordinate pair, with distances in radians if `on_sphere`
    /// and in plane units otherwise.
    pub fn around_pair(pair: RawDoc<'_>, on_sphere: bool) -> Result<NearQuestion> {
        let measure = if on_sphere { DistanceMeasure::Radians } else { DistanceMeasure::Plane };
        NearQuestion::around(FlatPoint::leading(pair)?, measure)
    }

    fn around(center: FlatPoint, measure: DistanceMeasure) -> Result<NearQuestion> {
        let on_sphere = match measure {
            DistanceMeasure::Plane => None,
            DistanceMeasure::Radians | DistanceMeasure::Metres => Some(SpherePoint::new(center)?),
        };
        Ok(NearQuestion { center, measure, on_sphere, least: 0.0, most: f64::INFINITY })
    }

    /// Sets the minimum and maximum distances.
    pub fn between(self, least: f64, most: f64) -> Result<NearQuestion> {
        if least.is_nan() || most.is_nan() || least < 0.0 || most < 0.0 {
            return Err(GeometryError::new("distances must be non-negative numbers"));
        }
        Ok(NearQuestion { least, most, ..self })
    }

    /// Returns the innermost ring of the expanding search.
    pub fn first_ring(&self) -> NearQuestion {
        NearQuestion { most: self.most.min(self.least + self.measure.first_step()), ..*self }
    }

    /// Returns the ring outside `ring`, or `None` after the last. The radius grows faster after an
    /// empty ring.
    pub fn ring_behind(&self, ring: &NearQuestion, had_places: bool) -> Option<NearQuestion> {
        if ring.most >= self.most {
            return None;
        }
        let step = (ring.most - self.least) * if had_places { 2.0 } else { 8.0 };
        let end = self.least + step;
        // With a huge minimum distance, the step can be lost to rounding.
        let is_last = step >= self.measure.last_step() || end <= ring.most;
        let most = if is_last { self.most } else { self.most.min(end) };
        // Rings must not overlap.
        Some(NearQuestion { least: ring.most.next_up(), most, ..*self })
    }

    pub fn center(&self) -> FlatPoint {
        self.center
    }

    pub fn measure(&self) -> DistanceMeasure {
        self.measure
    }

    /// Returns the distance to the geometry in `value`, ignoring the distance limits, or `None` if
    /// it is not a usable geometry.
    pub fn distance(&self, value: RawValue<'_>) -> Option<f64> {
        let location = Location::find(value)?;
        Some(match self.on_sphere {
            None => self.center.distance(location.on_plane()?),
            Some(center) => {
                let shape = location.on_sphere().ok().filter(|shape| !shape.is_strict())?;
                let metres = shape.distance(center) * EARTH;
                // Convert via metres, to reproduce MongoDB's rounding exactly.
                if self.measure == DistanceMeasure::Metres { metres } else { metres / EARTH }
            }
        })
    }

    /// Returns whether `distance` is within the minimum and maximum distances.
    pub fn has(&self, distance: f64) -> bool {
        self.least <= distance && distance <= self.most
    }

    /// Returns the `2dsphere` index ranges that cover the search area, or `None` if it is
    /// unbounded.
    pub fn cells(&self) -> Option<Vec<CellRange>> {
        self.circle()?.ranges().ok()
    }

    /// Returns a filter for `2dsphere` index cells that discards points outside the distance
    /// limits.
    pub fn cell_check(&self) -> Option<CellCheck> {
        let within = self.circle().and_then(|circle| circle.widened_circle());
        let beyond = SphereShape::narrowed_circle(self.on_sphere?, self.in_radians(self.least)?);
        Some(CellCheck::on_sphere(SphereRing { within, beyond }))
    }

    /// Returns a filter for `2d` index cells that discards points outside the search area.
    pub fn cell_check_on(&self, grid: &PlaneGrid) -> Option<CellCheck> {
        let searched = match self.measure {
            DistanceMeasure::Plane => grid.ring(self.center, self.least, self.most),
            DistanceMeasure::Radians | DistanceMeasure::Metres => {
                grid.searched(&FlatArea::Box(self.bounds()?))
            }
        };
        Some(CellCheck::on_plane(searched))
    }

    /// Returns a planar bounding box of the search area.
    pub fn bounds(&self) -> Option<FlatBounds> {
        match self.measure {
            DistanceMeasure::Plane => Some(FlatBounds::around(self.center, self.most)),
            DistanceMeasure::Radians | DistanceMeasure::Metres => self.circle()?.degrees(),
        }
    }

    /// Converts a distance to radians. Returns `None` for planar queries.
    fn in_radians(&self, distance: f64) -> Option<f64> {
        match self.measure {
            DistanceMeasure::Plane => None,
            DistanceMeasure::Radians => Some(distance),
            DistanceMeasure::Metres => Some(distance / EARTH),
        }
    }

    fn circle(&self) -> Option<SphereShape> {
        let radius = self.in_radians(self.most)?;
        // A radius of pi or more covers the whole sphere.
        let is_everywhere = radius >= std::f64::consts::PI;
        if is_everywhere { None } else { SphereShape::cap(self.center, radius).ok() }
    }
}
