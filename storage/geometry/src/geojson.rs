//! Parser for the subset of GeoJSON that MongoDB supports.

use crate::budget::continue_unless_aborted;
use crate::point::out_of_bounds;
use crate::sphere::{SpherePart, SphereShape};
use crate::{FlatPoint, GeometryBudget, GeometryError, Result};
use quire_bson::{RawDoc, RawValue};

/// MongoDB's custom CRS for big polygons: the interior is to the left of the boundary, even if it
/// exceeds a hemisphere.
const STRICT_WINDING: &str = "urn:x-mongodb:crs:strictwinding:EPSG:4326";

/// Names of the default CRS, in which a polygon's interior is the smaller side of its boundary.
const DEFAULT_CRS_NAMES: &[&str] = &["urn:ogc:def:crs:OGC:1.3:CRS84", "EPSG:4326"];

/// The cost of reading one element of an array, such as a point.
const ELEMENT_COST: usize = 16;

/// Parses a query's GeoJSON geometry. In shapes with several points, each point must be an array.
///
/// Stored geometries are exempt: they must stay parseable so that their index entries can be
/// removed.
pub(crate) fn query_shape(doc: RawDoc<'_>) -> Result<SphereShape> {
    let shape = shape(doc, &GeometryBudget::for_validation(continue_unless_aborted))?;
    check_points(doc)?;
    Ok(shape)
}

fn check_points(doc: RawDoc<'_>) -> Result<()> {
    match (doc.get("type"), doc.get("geometries"), doc.get("coordinates")) {
        (Some(RawValue::String("Point")), ..) => Ok(()),
        (Some(RawValue::String("GeometryCollection")), Some(RawValue::Array(geometries)), _) => {
            let mut inner = geometries.iter().filter_map(|it| it.value().as_document());
            inner.try_for_each(check_points)
        }
        (_, _, Some(coordinates)) if has_document(coordinates) => {
            Err(GeometryError::new("GeoJSON coordinates must be an array"))
        }
        _ => Ok(()),
    }
}

fn has_document(coordinates: RawValue<'_>) -> bool {
    match coordinates {
        RawValue::Document(_) => true,
        RawValue::Array(items) => items.iter().any(|item| has_document(item.value())),
        _ => false,
    }
}

pub(crate) fn shape(doc: RawDoc<'_>, budget: &GeometryBudget) -> Result<SphereShape> {
    let kind = doc.get("type").and_then(RawValue::as_str);
    let Some(kind) = kind else {
        return Err(GeometryError::new("GeoJSON \"type\" must be a string"));
    };
    if kind == "GeometryCollection" {
        return collection(doc, budget);
    }
    let is_strict = has_strict_winding(doc)?;
    if is_strict && kind != "Polygon" {
        return Err(GeometryError::new(format!(
            "the coordinate reference system {STRICT_WINDING} is only for polygons"
        )));
    }
    let coordinates = doc.get("coordinates").unwrap_or(RawValue::Null);
    let parts = match kind {
        "Point" => vec![SpherePart::point(point(coordinates)?)?],
        "LineString" => vec![line(coordinates, budget)?],
        "Polygon" if is_strict => {
            return SphereShape::strict_polygon(&rings(coordinates, budget)?, budget);
        }
        "Polygon" => vec![polygon(coordinates, budget)?],
        "MultiPoint" => each(coordinates, budget, |item| SpherePart::point(point(item)?))?,
        "MultiLineString" => each(coordinates, budget, |item| line(item, budget))?,
        "MultiPolygon" => each(coordinates, budget, |item| polygon(item, budget))?,
        _ => return Err(GeometryError::new(format!("unknown GeoJSON type: {kind}"))),
    };
    Ok(SphereShape::of(parts))
}

/// Parses the centre point of a `$near` query. The `type` field is optional.
pub(crate) fn search_point(doc: RawDoc<'_>) -> Result<FlatPoint> {
    match doc.get("type") {
        None | Some(RawValue::String("Point")) => {}
        Some(_) => return Err(GeometryError::new("a near query requires a GeoJSON \"Point\"")),
    }
    if has_strict_winding(doc)? {
        return Err(GeometryError::new(
            "a near query does not support the strict winding order CRS",
        ));
    }
    let found = point(doc.get("coordinates").unwrap_or(RawValue::Null))?;
    if found.is_on_sphere() { Ok(found) } else { Err(out_of_bounds(found)) }
}

fn collection(doc: RawDoc<'_>, budget: &GeometryBudget) -> Result<SphereShape> {
    let Some(RawValue::Array(geometries)) = doc.get("geometries") else {
        return Err(GeometryError::new("GeometryCollection geometries must be an array"));
    };
    let mut parts = Vec::new();
    for element in geometries {
        budget.charge(ELEMENT_COST)?;
        let RawValue::Document(inner) = element.value() else {
            return Err(GeometryError::new("GeometryCollection geometries must be objects"));
        };
        if inner.get("type").and_then(RawValue::as_str) == Some("GeometryCollection") {
            return Err(GeometryError::new("GeometryCollections cannot be nested"));
        }
        let inner = shape(inner, budget)?;
        if inner.is_strict() {
            return Err(GeometryError::new(
                "a GeometryCollection cannot contain polygons with the strict winding order CRS",
            ));
        }
        parts.extend(inner.into_parts());
    }
    match parts.is_empty() {
        true => {
            Err(GeometryError::new("GeometryCollection geometries must have at least 1 element"))
        }
        false => Ok(SphereShape::of(parts)),
    }
}

fn has_strict_winding(doc: RawDoc<'_>) -> Result<bool> {
    let Some(system) = doc.get("crs") else { return Ok(false) };
    let properties = match system {
        RawValue::Document(system)
            if system.get("type").and_then(RawValue::as_str) == Some("name") =>
        {
            system.get("properties").and_then(RawValue::as_document)
        }
        _ => None,
    };
    let name = properties.and_then(|properties| properties.get("name")?.as_str());
    match name {
        Some(STRICT_WINDING) => Ok(true),
        Some(name) if DEFAULT_CRS_NAMES.contains(&name) => Ok(false),
        Some(name) => Err(GeometryError::new(format!("Unknown CRS name: {name}"))),
        None => Err(GeometryError::new(
            "GeoJSON CRS must be {type: \"name\", properties: {name: <string>}}",
        )),
    }
}

fn point(value: RawValue<'_>) -> Result<FlatPoint> {
    match value {
        RawValue::Array(pair) | RawValue::Document(pair) => FlatPoint::leading(pair),
        _ => Err(GeometryError::new("GeoJSON coordinates must be an array of coordinates")),
    }
}

fn line(value: RawValue<'_>, budget: &GeometryBudget) -> Result<SpherePart> {
    SpherePart::line(&each(value, budget, point)?, budget)
}

fn polygon(value: RawValue<'_>, budget: &GeometryBudget) -> Result<SpherePart> {
    SpherePart::polygon(&rings(value, budget)?, budget)
}

fn rings(value: RawValue<'_>, budget: &GeometryBudget) -> Result<Vec<Vec<FlatPoint>>> {
    each(value, budget, |ring| each(ring, budget, point))
}

fn each<'a, T>(
    value: RawValue<'a>,
    budget: &GeometryBudget,
    read: impl Fn(RawValue<'a>) -> Result<T>,
) -> Result<Vec<T>> {
    match value {
        RawValue::Array(items) if !items.is_empty() => {
            let charge_and_read = |item| budget.charge(ELEMENT_COST).and_then(|()| read(item));
            items.iter().map(|item| charge_and_read(item.value())).collect()
        }
        RawValue::Array(_) => Err(GeometryError::new("GeoJSON coordinates must not be empty")),
        _ => Err(GeometryError::new("GeoJSON coordinates must be an array")),
    }
}
