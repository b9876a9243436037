//! Distance computation and expanding-ring search for `$near`, `$nearSphere` and `$geoNear`.

use crate::budget::continue_unless_aborted;
use crate::cell_filter::SphereRing;
use crate::plane::{FlatArea, FlatBounds, PlaneGrid};
use crate::sphere::SpherePoint;
use crate::{
    CellRange, FlatPoint, GeoCellFilter, GeometryBudget, GeometryError, Location, Result,
    SphereShape, geojson,
};
use quire_bson::{RawDoc, RawValue};

const EARTH_RADIUS_METRES: f64 = 6_378_100.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DistanceMeasure {
    Plane,
    Radians,
    Metres,
}

impl DistanceMeasure {
    /// Returns the width of the first ring of an expanding `$near` search: about 100 m in this
    /// distance unit.
    fn first_step(self) -> f64 {
        match self {
            DistanceMeasure::Plane => 0.001,
            DistanceMeasure::Radians => 100.0 / EARTH_RADIUS_METRES,
            DistanceMeasure::Metres => 100.0,
        }
    }

    /// Returns the radius beyond which the remaining area is searched in one step.
    fn last_step(self) -> f64 {
        match self {
            DistanceMeasure::Plane => 1e12,
            DistanceMeasure::Radians => std::f64::consts::PI,
            DistanceMeasure::Metres => std::f64::consts::PI * EARTH_RADIUS_METRES,
        }
    }
}

/// A proximity query: a centre point with minimum and maximum distances.
#[derive(Clone, Copy, Debug)]
pub struct NearQuery {
    center: FlatPoint,
    measure: DistanceMeasure,
    /// The centre as an S2 point; `None` for planar queries.
    on_sphere: Option<SpherePoint>,
    min_distance: f64,
    max_distance: f64,
}

impl NearQuery {
    /// Creates a query around a GeoJSON point, with distances in metres.
    pub fn around_geojson(point: RawDoc<'_>) -> Result<NearQuery> {
        NearQuery::around(geojson::search_point(point)?, DistanceMeasure::Metres)
    }

    /// Creates a query around a legacy coordinate pair, with distances in radians if `on_sphere`
    /// and in plane units otherwise.
    pub fn around_pair(pair: RawDoc<'_>, on_sphere: bool) -> Result<NearQuery> {
        let measure = if on_sphere { DistanceMeasure::Radians } else { DistanceMeasure::Plane };
        NearQuery::around(FlatPoint::leading(pair)?, measure)
    }

    fn around(center: FlatPoint, measure: DistanceMeasure) -> Result<NearQuery> {
        let on_sphere = match measure {
            DistanceMeasure::Plane => None,
            DistanceMeasure::Radians | DistanceMeasure::Metres => Some(SpherePoint::new(center)?),
        };
        Ok(NearQuery { center, measure, on_sphere, min_distance: 0.0, max_distance: f64::INFINITY })
    }

    pub fn between(self, min_distance: f64, max_distance: f64) -> Result<NearQuery> {
        if min_distance.is_nan()
            || max_distance.is_nan()
            || min_distance < 0.0
            || max_distance < 0.0
        {
            return Err(GeometryError::new("distances must be non-negative numbers"));
        }
        Ok(NearQuery { min_distance, max_distance, ..self })
    }

    /// Returns the innermost ring of the expanding search.
    pub fn first_ring(&self) -> NearQuery {
        NearQuery {
            max_distance: self.max_distance.min(self.min_distance + self.measure.first_step()),
            ..*self
        }
    }

    /// Returns the next search ring outside `ring`, or `None` if `ring` was the last. The radius
    /// grows faster after a ring with no results.
    pub fn next_ring(&self, ring: &NearQuery, had_results: bool) -> Option<NearQuery> {
        if ring.max_distance >= self.max_distance {
            return None;
        }
        let step = (ring.max_distance - self.min_distance) * if had_results { 2.0 } else { 8.0 };
        let end = self.min_distance + step;
        // If the minimum distance is huge, adding the ring width may not change the radius because
        // of rounding. That ring is then the last.
        let is_last = step >= self.measure.last_step() || end <= ring.max_distance;
        let max_distance = if is_last { self.max_distance } else { self.max_distance.min(end) };
        Some(NearQuery { min_distance: ring.max_distance.next_up(), max_distance, ..*self })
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
        // A shape that is too complex cannot be in the index that `$near` requires.
        let location = Location::find(value, continue_unless_aborted).ok()??;
        Some(match self.on_sphere {
            None => self.center.distance(location.on_plane()?),
            Some(center) => {
                let shape = location.on_sphere().ok().filter(|shape| !shape.is_strict())?;
                let budget = GeometryBudget::unlimited(continue_unless_aborted);
                let metres = shape.distance(center, &budget).ok()? * EARTH_RADIUS_METRES;
                // Convert the distance to radians via metres, to reproduce MongoDB's rounding
                // exactly.
                if self.measure == DistanceMeasure::Metres {
                    metres
                } else {
                    metres / EARTH_RADIUS_METRES
                }
            }
        })
    }

    pub fn is_in_range(&self, distance: f64) -> bool {
        self.min_distance <= distance && distance <= self.max_distance
    }

    /// Returns the `2dsphere` index ranges that cover the search area, or `None` if it is
    /// unbounded.
    pub fn cells(&self) -> Option<Vec<CellRange>> {
        self.circle()?.ranges().ok()
    }

    /// Returns a filter for `2dsphere` index cells that discards points outside the distance
    /// limits.
    pub fn cell_filter(&self) -> Option<GeoCellFilter> {
        let within = self.circle().and_then(|circle| circle.widened_circle());
        let beyond =
            SphereShape::narrowed_circle(self.on_sphere?, self.in_radians(self.min_distance)?);
        Some(GeoCellFilter::on_sphere(SphereRing { within, beyond }))
    }

    /// Returns a filter for `2d` index cells that discards points outside the search area.
    pub fn cell_filter_on(&self, grid: &PlaneGrid) -> Option<GeoCellFilter> {
        let searched = match self.measure {
            DistanceMeasure::Plane => grid.ring(self.center, self.min_distance, self.max_distance),
            DistanceMeasure::Radians | DistanceMeasure::Metres => {
                grid.region(&FlatArea::Box(self.bounds()?))
            }
        };
        Some(GeoCellFilter::on_plane(searched))
    }

    /// Returns a planar bounding box of the search area.
    pub fn bounds(&self) -> Option<FlatBounds> {
        match self.measure {
            DistanceMeasure::Plane => Some(FlatBounds::around(self.center, self.max_distance)),
            DistanceMeasure::Radians | DistanceMeasure::Metres => self.circle()?.degree_bounds(),
        }
    }

    /// Converts a distance to radians. Returns `None` for planar queries.
    fn in_radians(&self, distance: f64) -> Option<f64> {
        match self.measure {
            DistanceMeasure::Plane => None,
            DistanceMeasure::Radians => Some(distance),
            DistanceMeasure::Metres => Some(distance / EARTH_RADIUS_METRES),
        }
    }

    fn circle(&self) -> Option<SphereShape> {
        let radius = self.in_radians(self.max_distance)?;
        // A radius of pi or more covers the whole sphere.
        let is_everywhere = radius >= std::f64::consts::PI;
        if is_everywhere { None } else { SphereShape::cap(self.center, radius).ok() }
    }
}
