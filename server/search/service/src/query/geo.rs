//! The shapes of `geoWithin` and `geoShape`, and distances for `near`.

use crate::extraction::as_point;
use quire_analysis::options::{OptionValue, Options};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, ScratchBuffer};
use quire_errors::Result;
use quire_geometry::{GeoPredicate, GeoRelation, GeometryError};
use quire_query::filter::{matches_geometry, stored_geometry_error};
use quire_query::interruption::checkpoint;

/// The mean radius, which Lucene uses.
const EARTH_RADIUS_METRES: f64 = 6_371_008.771_4;

pub(super) enum GeoQuery {
    Box([f64; 2], [f64; 2]),
    Circle([f64; 2], f64),
    /// `geoWithin` considers only points.
    Polygon(GeoPredicate),
    Related(GeoPredicate),
    Disjoint(GeoPredicate),
    Contains(DocBuf),
}

pub(super) fn point(value: OptionValue<'_>) -> Result<[f64; 2]> {
    as_point(value.document()?)
        .ok_or_else(|| value.error("must be a GeoJSON point with a valid longitude and latitude"))
}

/// Returns the haversine distance in metres.
pub(super) fn distance(a: [f64; 2], b: [f64; 2]) -> f64 {
    let ([ax, ay], [bx, by]) = (a.map(f64::to_radians), b.map(f64::to_radians));
    let haversine = |angle: f64| (angle / 2.0).sin().powi(2);
    2.0 * EARTH_RADIUS_METRES
        * (haversine(by - ay) + ay.cos() * by.cos() * haversine(bx - ax)).sqrt().min(1.0).asin()
}

fn predicate(relation: GeoRelation, geometry: RawDoc<'_>) -> Result<GeoPredicate, GeometryError> {
    let mut operand = DocBuilder::new();
    operand.append_doc("$geometry", geometry);
    GeoPredicate::parse(relation, operand.finish().as_raw())
}

fn parse_predicate(relation: GeoRelation, geometry: OptionValue<'_>) -> Result<GeoPredicate> {
    geometry.lenient()?.required("type")?.string()?;
    predicate(relation, geometry.document()?)
        .map_err(|why| geometry.error(format_args!("is invalid: {why}")))
}

impl GeoQuery {
    pub fn within(options: &mut Options<'_>) -> Result<GeoQuery> {
        let shape = options.exactly_one(&["box", "circle", "geometry"])?;
        match shape.name {
            "box" => shape.options(|it| {
                Ok(GeoQuery::Box(
                    point(it.required("bottomLeft")?)?,
                    point(it.required("topRight")?)?,
                ))
            }),
            "circle" => shape.options(|it| {
                let radius = it.required("radius")?.number()?;
                shape.ensure(radius >= 0.0, "cannot have a negative radius")?;
                Ok(GeoQuery::Circle(point(it.required("center")?)?, radius))
            }),
            _ => parse_predicate(GeoRelation::Within, shape).map(GeoQuery::Polygon),
        }
    }

    pub fn shape(options: &mut Options<'_>) -> Result<GeoQuery> {
        let geometry = options.required("geometry")?;
        let name = options.required("relation")?.choice(&[
            "contains",
            "disjoint",
            "intersects",
            "within",
        ])?;
        let predicate = parse_predicate(
            if name == "within" { GeoRelation::Within } else { GeoRelation::Intersects },
            geometry,
        )?;
        Ok(match name {
            "contains" => GeoQuery::Contains(geometry.document()?.into()),
            "disjoint" => GeoQuery::Disjoint(predicate),
            _ => GeoQuery::Related(predicate),
        })
    }

    pub fn reads_shapes(&self) -> bool {
        matches!(self, GeoQuery::Related(_) | GeoQuery::Disjoint(_) | GeoQuery::Contains(_))
    }

    pub fn matches_point(&self, [x, y]: [f64; 2], scratch: &mut ScratchBuffer) -> Result<bool> {
        match *self {
            // A box whose west edge is east of its east edge crosses the antimeridian.
            GeoQuery::Box([west, south], [east, north]) => Ok((south..=north).contains(&y)
                && if west <= east { (west..=east).contains(&x) } else { x >= west || x <= east }),
            GeoQuery::Circle(center, radius) => Ok(distance(center, [x, y]) <= radius),
            _ => self.matches_shape(scratch.make(|pair| {
                pair.append_f64("x", x).append_f64("y", y);
            })),
        }
    }

    pub fn matches_shape(&self, shape: RawDoc<'_>) -> Result<bool> {
        checkpoint()?;
        let test = |predicate, shape| matches_geometry(predicate, RawValue::Document(shape));
        match self {
            GeoQuery::Box(..) | GeoQuery::Circle(..) => Ok(false),
            GeoQuery::Polygon(it) | GeoQuery::Related(it) => test(it, shape),
            GeoQuery::Disjoint(it) => test(it, shape).map(|intersects| !intersects),
            GeoQuery::Contains(inner) => {
                let relation = if as_point(inner.as_raw()).is_some() {
                    GeoRelation::Intersects
                } else {
                    GeoRelation::Within
                };
                match predicate(relation, shape) {
                    Err(GeometryError::Invalid(_)) => Ok(false),
                    Err(error) => Err(stored_geometry_error(&error)),
                    Ok(outer) => matches_geometry(&outer, RawValue::Document(inner.as_raw())),
                }
            }
        }
    }
}
