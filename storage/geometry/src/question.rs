//! The geospatial predicates `$geoWithin` and `$geoIntersects`.

use crate::cell_check::SphereRing;
use crate::plane::{FlatArea, PlaneGrid, center_and_radius};
use crate::{
    CellCheck, CellRange, FlatPoint, GeometryError, Location, Result, SphereShape, geojson,
};
use quire_bson::{RawDoc, RawValue};

/// The required spatial relation between a stored geometry and the query shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GeoRelation {
    /// `$geoWithin`: the geometry is entirely inside the query shape.
    Within,
    /// `$geoIntersects`: the geometry shares at least one point with the query shape.
    Meeting,
}

/// A parsed `$geoWithin` or `$geoIntersects` predicate.
#[derive(Debug)]
pub struct GeoQuestion {
    relation: GeoRelation,
    searched: Searched,
}

#[derive(Debug)]
enum Searched {
    Plane(FlatArea),
    Sphere(SphereShape),
}

impl GeoQuestion {
    /// Parses the operand of `$geoWithin` or `$geoIntersects`.
    pub fn parse(relation: GeoRelation, operand: RawDoc<'_>) -> Result<GeoQuestion> {
        // `$uniqueDocs` is deprecated and has no effect.
        let named = operand.iter().filter(|element| element.key() != "$uniqueDocs");
        let mut searched = None;
        for element in named {
            searched = Some(Searched::parse(element.key(), element.value())?);
        }
        let searched =
            searched.ok_or_else(|| GeometryError::new("geo query doesn't have any geometry"))?;
        match (relation, &searched) {
            (GeoRelation::Within, Searched::Sphere(shape)) if !shape.has_area() => {
                Err(GeometryError::new("$within not supported with provided geometry"))
            }
            (GeoRelation::Meeting, Searched::Plane(_)) => {
                Err(GeometryError::new("$geoIntersects not supported with provided geometry"))
            }
            _ => Ok(GeoQuestion { relation, searched }),
        }
    }

    /// Returns whether `value` is a geometry that satisfies the predicate. If `is_stopped` returns
    /// true, evaluation ends early with an unspecified result.
    pub fn holds(&self, value: RawValue<'_>, is_stopped: &mut dyn FnMut() -> bool) -> bool {
        let Some(location) = Location::find(value) else { return false };
        match &self.searched {
            Searched::Plane(area) => location.on_plane().is_some_and(|point| area.contains(point)),
            Searched::Sphere(searched) => match (location.on_sphere(), self.relation) {
                (Ok(shape), _) if shape.is_strict() => false,
                (Ok(shape), GeoRelation::Within) => searched.contains(&shape, is_stopped),
                // MongoDB accepts a circle in `$geoIntersects` but matches nothing.
                (Ok(_), GeoRelation::Meeting) if searched.is_circle() => false,
                (Ok(shape), GeoRelation::Meeting) => searched.intersects(&shape, is_stopped),
                (Err(_), _) => false,
            },
        }
    }

    /// Returns the `2dsphere` index ranges that cover the query shape, or `None` for planar shapes.
    pub fn cells(&self) -> Option<Vec<CellRange>> {
        match &self.searched {
            Searched::Plane(_) => None,
            Searched::Sphere(shape) => shape.ranges().ok(),
        }
    }

    /// Returns the `2d` index ranges that cover the query shape. Of the spherical shapes, only
    /// circles are supported.
    pub fn cells_on(&self, grid: &PlaneGrid) -> Option<Vec<CellRange>> {
        match &self.searched {
            Searched::Plane(area) => Some(grid.ranges_of(area)),
            Searched::Sphere(shape) => shape.degrees().map(|bounds| grid.ranges(bounds)),
        }
    }

    /// Returns a filter for `2dsphere` index cells, if the query shape is a circle small enough to
    /// benefit.
    pub fn cell_check(&self) -> Option<CellCheck> {
        match &self.searched {
            Searched::Plane(_) => None,
            Searched::Sphere(shape) => {
                let within = Some(shape.widened_circle()?);
                Some(CellCheck::on_sphere(SphereRing { within, beyond: None }))
            }
        }
    }

    /// Returns a filter for `2d` index cells.
    pub fn cell_check_on(&self, grid: &PlaneGrid) -> Option<CellCheck> {
        let searched = match &self.searched {
            Searched::Plane(area) => grid.searched(area),
            Searched::Sphere(shape) => grid.searched(&FlatArea::Box(shape.degrees()?)),
        };
        Some(CellCheck::on_plane(searched))
    }
}

impl Searched {
    fn parse(name: &str, value: RawValue<'_>) -> Result<Searched> {
        match name {
            "$box" => FlatArea::parse_box(value).map(Searched::Plane),
            "$center" => FlatArea::parse_circle(value).map(Searched::Plane),
            "$polygon" => FlatArea::parse_polygon(value).map(Searched::Plane),
            "$centerSphere" => {
                let (center, radius) = center_and_radius(value)?;
                SphereShape::cap(center, radius).map(Searched::Sphere)
            }
            "$geometry" => geometry(value).map(Searched::Sphere),
            _ => Err(GeometryError::new(format!("unknown geo specifier: {name}"))),
        }
    }
}

/// Parses `$geometry`: GeoJSON or a legacy coordinate pair.
fn geometry(value: RawValue<'_>) -> Result<SphereShape> {
    match value {
        RawValue::Document(doc) if !doc.nth(0).is_some_and(|it| it.value().is_number()) => {
            geojson::asked_shape(doc)
        }
        _ => SphereShape::point(FlatPoint::exact(value)?),
    }
}
