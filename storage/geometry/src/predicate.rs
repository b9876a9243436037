//! The geospatial predicates `$geoWithin` and `$geoIntersects`.

use crate::cell_filter::SphereRing;
use crate::plane::{FlatArea, PlaneGrid, center_and_radius};
use crate::{
    CellRange, FlatPoint, GeoCellFilter, GeometryBudget, GeometryError, Location, Result,
    SphereShape, geojson,
};
use quire_bson::{RawDoc, RawValue};

/// The required spatial relation between a stored geometry and the query shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GeoRelation {
    /// `$geoWithin`: the geometry is entirely inside the query shape.
    Within,
    /// `$geoIntersects`: the geometry shares at least one point with the query shape.
    Intersects,
}

#[derive(Debug)]
pub struct GeoPredicate {
    relation: GeoRelation,
    region: QueryRegion,
}

#[derive(Debug)]
enum QueryRegion {
    Plane(FlatArea),
    Sphere(SphereShape),
}

impl GeoPredicate {
    pub fn parse(relation: GeoRelation, operand: RawDoc<'_>) -> Result<GeoPredicate> {
        // `$uniqueDocs` is deprecated and has no effect.
        let named = operand.iter().filter(|element| element.key() != "$uniqueDocs");
        let mut region = None;
        for element in named {
            region = Some(QueryRegion::parse(element.key(), element.value())?);
        }
        let region =
            region.ok_or_else(|| GeometryError::new("geo query doesn't have any geometry"))?;
        match (relation, &region) {
            (GeoRelation::Within, QueryRegion::Sphere(shape)) if !shape.has_area() => {
                Err(GeometryError::new("$within not supported with provided geometry"))
            }
            (GeoRelation::Intersects, QueryRegion::Plane(_)) => {
                Err(GeometryError::new("$geoIntersects not supported with provided geometry"))
            }
            _ => Ok(GeoPredicate { relation, region }),
        }
    }

    /// Returns whether `value` is a geometry that satisfies the predicate. Fails if the geometry is too complex, or once
    /// `may_continue` returns false.
    pub fn matches(&self, value: RawValue<'_>, may_continue: fn() -> bool) -> Result<bool> {
        let location = match Location::find(value, may_continue) {
            // Only points can match on the plane, and a point is never too complex.
            Err(GeometryError::TooComplex) if matches!(self.region, QueryRegion::Plane(_)) => None,
            found => found?,
        };
        let Some(location) = location else { return Ok(false) };

        let budget = GeometryBudget::unlimited(may_continue);
        match &self.region {
            QueryRegion::Plane(area) => {
                Ok(location.on_plane().is_some_and(|point| area.contains(point)))
            }
            QueryRegion::Sphere(region) => match (location.on_sphere(), self.relation) {
                (Ok(shape), _) if shape.is_strict() => Ok(false),
                (Ok(shape), GeoRelation::Within) => region.contains(&shape, &budget),
                // MongoDB accepts a circle in `$geoIntersects` but matches nothing.
                (Ok(_), GeoRelation::Intersects) if region.is_circle() => Ok(false),
                (Ok(shape), GeoRelation::Intersects) => region.intersects(&shape, &budget),
                (Err(_), _) => Ok(false),
            },
        }
    }

    /// Returns the `2dsphere` index ranges that cover the query shape, or `None` for planar shapes.
    pub fn cells(&self) -> Option<Vec<CellRange>> {
        match &self.region {
            QueryRegion::Plane(_) => None,
            QueryRegion::Sphere(shape) => shape.ranges().ok(),
        }
    }

    /// Returns the `2d` index ranges that cover the query shape. Of the spherical shapes, only
    /// circles are supported.
    pub fn cells_on(&self, grid: &PlaneGrid) -> Option<Vec<CellRange>> {
        match &self.region {
            QueryRegion::Plane(area) => Some(grid.ranges_of(area)),
            QueryRegion::Sphere(shape) => shape.degree_bounds().map(|bounds| grid.ranges(bounds)),
        }
    }

    /// Returns a filter for `2dsphere` index cells, if the query shape is a circle small enough to
    /// benefit.
    pub fn cell_filter(&self) -> Option<GeoCellFilter> {
        match &self.region {
            QueryRegion::Plane(_) => None,
            QueryRegion::Sphere(shape) => {
                let within = Some(shape.widened_circle()?);
                Some(GeoCellFilter::on_sphere(SphereRing { within, beyond: None }))
            }
        }
    }

    /// Returns a filter for `2d` index cells.
    pub fn cell_filter_on(&self, grid: &PlaneGrid) -> Option<GeoCellFilter> {
        let region = match &self.region {
            QueryRegion::Plane(area) => grid.region(area),
            QueryRegion::Sphere(shape) => grid.region(&FlatArea::Box(shape.degree_bounds()?)),
        };
        Some(GeoCellFilter::on_plane(region))
    }
}

impl QueryRegion {
    fn parse(name: &str, value: RawValue<'_>) -> Result<QueryRegion> {
        match name {
            "$box" => FlatArea::parse_box(value).map(QueryRegion::Plane),
            "$center" => FlatArea::parse_circle(value).map(QueryRegion::Plane),
            "$polygon" => FlatArea::parse_polygon(value).map(QueryRegion::Plane),
            "$centerSphere" => {
                let (center, radius) = center_and_radius(value)?;
                SphereShape::cap(center, radius).map(QueryRegion::Sphere)
            }
            "$geometry" => geometry(value).map(QueryRegion::Sphere),
            _ => Err(GeometryError::new(format!("unknown geo specifier: {name}"))),
        }
    }
}

/// Parses `$geometry`: GeoJSON or a legacy coordinate pair.
fn geometry(value: RawValue<'_>) -> Result<SphereShape> {
    match value {
        RawValue::Document(doc) if !doc.nth(0).is_some_and(|it| it.value().is_number()) => {
            geojson::query_shape(doc)
        }
        _ => SphereShape::point(FlatPoint::exact(value)?),
    }
}
