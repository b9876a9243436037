//! Key generation for geospatial (2dsphere and 2d) indexes: one key per cell that covers a
//! geometry.
//!
//! A document without a geometry is not indexed. The value at the end of a path is one geometry,
//! even if it is an array; arrays along the path can yield several. Keys are the Cartesian product
//! of all fields, so parallel arrays are allowed here.

use super::compound::bit;
use super::expansion::expand_fields;
use super::path::split;
use super::{IndexKeys, KeyBudget, KeyError};
use quire_bson::{RawDoc, RawValue};
use quire_geometry::{FlatPoint, GeometryBudget, GeometryError, Location, PlaneGrid};
use quire_keys::{IndexField, IndexSpec, encode_field};
use std::collections::BTreeSet;

/// This many geometry comparisons cost as much as generating one byte of index entries.
const COMPARISONS_PER_UNIT: usize = 4;

/// This many bytes of coordinates count as one byte of the key generation budget.
const COORDINATE_BYTES_PER_UNIT: usize = 4;

/// Converting a decimal coordinate takes up to 3 µs.
const DECIMAL_COST: usize = 32;

/// A function that collects the cells covering a geometry.
pub(super) type AddCells<'c> =
    dyn Fn(RawValue<'_>, &mut BTreeSet<i64>, &mut KeyBudget) -> Result<(), KeyError> + 'c;

pub(super) fn add(
    spec: &IndexSpec,
    cells_of: &AddCells<'_>,
    doc: RawDoc<'_>,
    keys: &mut IndexKeys,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    let (mut parts, mut has_geometry) = (Vec::with_capacity(spec.fields.len()), false);
    for (n, field) in spec.fields.iter().enumerate() {
        let part = match field.is_geospatial() {
            true => cells_in(field, cells_of, doc, budget)?,
            false => {
                let mut values = IndexKeys::default();
                expand_fields(std::slice::from_ref(field), &spec.order, doc, &mut values, budget)?;
                values.sort();
                values
            }
        };
        has_geometry |= field.is_geospatial() && !part.is_empty();
        // A geometry covered by several cells makes the field multikey, as an array would.
        if part.multikey() != 0 {
            keys.multikey |= bit(n);
        }
        parts.push(part);
    }
    if !has_geometry {
        return Ok(());
    }
    // Iterate over the Cartesian product of the fields like an odometer, so that only one key is in
    // memory.
    let mut choices: Vec<Vec<&[u8]>> = parts.iter().map(|part| part.iter().collect()).collect();
    let nulls: Vec<Vec<u8>> = spec.fields.iter().map(null_key).collect();
    for (values, null) in choices.iter_mut().zip(&nulls).filter(|(values, _)| values.is_empty()) {
        values.push(null);
    }
    let mut chosen = vec![0; choices.len()];
    loop {
        let values = choices.iter().zip(&chosen).map(|(values, n)| values[*n]);
        keys.push(budget, |out| values.for_each(|value| out.extend_from_slice(value)))?;
        let has_next = |field: &usize| chosen[*field] + 1 < choices[*field].len();
        let Some(field) = (0..chosen.len()).rev().find(has_next) else { return Ok(()) };
        chosen[field] += 1;
        chosen[field + 1..].fill(0);
    }
}

/// Returns the cell keys of one geospatial field.
fn cells_in(
    field: &IndexField,
    cells_of: &AddCells<'_>,
    doc: RawDoc<'_>,
    budget: &mut KeyBudget,
) -> Result<IndexKeys, KeyError> {
    let (mut cells, mut keys) = (BTreeSet::new(), IndexKeys::default());
    each_value(doc, &field.path, budget, &mut |value, budget| {
        if let RawValue::Array(inner) | RawValue::Document(inner) = value {
            budget.charge(inner.as_bytes().len() / COORDINATE_BYTES_PER_UNIT)?;
            budget.charge(count_decimals(value) * DECIMAL_COST)?;
        }
        cells_of(value, &mut cells, budget)
    })?;
    for cell in &cells {
        keys.push(budget, |out| encode_field(out, field.order, RawValue::Int64(*cell)))?;
    }
    keys.multikey = u32::from(cells.len() > 1);
    Ok(keys)
}

fn count_decimals(value: RawValue<'_>) -> usize {
    match value {
        RawValue::Decimal128(_) => 1,
        RawValue::Array(inner) | RawValue::Document(inner) => {
            inner.iter().map(|element| count_decimals(element.value())).sum()
        }
        _ => 0,
    }
}

fn null_key(field: &IndexField) -> Vec<u8> {
    let mut key = Vec::new();
    encode_field(&mut key, field.order, RawValue::Null);
    key
}

pub(super) fn add_sphere_cells(
    value: RawValue<'_>,
    cells: &mut BTreeSet<i64>,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    if is_empty_geometry(value) {
        return Ok(());
    }
    let comparisons = budget.remaining() * COMPARISONS_PER_UNIT;
    let geometry = GeometryBudget::new(comparisons, budget.interruption_check());
    let found = Location::index_cells(value, &geometry);

    // If the geometry has exceeded its budget, this charge exceeds that of the document.
    budget.charge(geometry.spent().div_ceil(COMPARISONS_PER_UNIT))?;
    match found {
        Ok(found) => cells.extend(found),
        Err(GeometryError::Interrupted) => return Err(budget.interrupt()),
        Err(error) => return Err(KeyError::InvalidGeometry(error)),
    }
    Ok(())
}

/// Adds the cells of the points in a value for a 2d index.
pub(super) fn add_plane_cells(
    grid: &PlaneGrid,
    value: RawValue<'_>,
    cells: &mut BTreeSet<i64>,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    for pair in pairs(value)? {
        budget.charge(super::KEY_COST)?;
        let point = FlatPoint::leading(pair).map_err(KeyError::InvalidCoordinatePair)?;
        let cell = grid.cell(point).ok_or_else(|| {
            let (low, high) = grid.coordinate_range();
            KeyError::PointOutOfBounds { bounds: format!("[ {low}, {high} ]") }
        })?;
        cells.insert(cell);
    }
    Ok(())
}

/// Returns the coordinate pairs in a value, which is one pair or an array or document of pairs. A
/// scalar has none.
fn pairs(value: RawValue<'_>) -> Result<Vec<RawDoc<'_>>, KeyError> {
    let (RawValue::Array(list) | RawValue::Document(list)) = value else { return Ok(Vec::new()) };
    if list.nth(0).is_some_and(|first| first.value().is_number()) {
        return Ok(vec![list]);
    }
    let mut pairs = Vec::new();
    for element in list {
        match element.value() {
            RawValue::Array(pair) | RawValue::Document(pair) => pairs.push(pair),
            _ => return Err(KeyError::InvalidLocationArray),
        }
    }
    pairs.retain(|pair| !pair.is_empty());
    Ok(pairs)
}

fn is_empty_geometry(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Null | RawValue::Undefined => true,
        RawValue::Array(items) | RawValue::Document(items) => items.is_empty(),
        _ => false,
    }
}

type VisitValue<'v, 'd> = dyn FnMut(RawValue<'d>, &mut KeyBudget) -> Result<(), KeyError> + 'v;

/// Visits each value that `path` reaches.
fn each_value<'d>(
    doc: RawDoc<'d>,
    path: &str,
    budget: &mut KeyBudget,
    visit: &mut VisitValue<'_, 'd>,
) -> Result<(), KeyError> {
    let (name, rest) = split(path);
    budget.field(doc, name)?.map_or(Ok(()), |value| each_nested_value(value, rest, budget, visit))
}

fn each_nested_value<'d>(
    value: RawValue<'d>,
    rest: Option<&str>,
    budget: &mut KeyBudget,
    visit: &mut VisitValue<'_, 'd>,
) -> Result<(), KeyError> {
    let Some(path) = rest else { return visit(value, budget) };
    match value {
        RawValue::Document(inner) => each_value(inner, path, budget, visit),
        RawValue::Array(items) => {
            let (name, rest) = split(path);
            if let Some(element) = budget.element(items, name)? {
                return each_nested_value(element, rest, budget, visit);
            }
            budget.charge(items.count())?;
            items.iter().try_for_each(|item| match budget.decode(item)? {
                RawValue::Document(inner) => each_value(inner, path, budget, visit),
                _ => Ok(()),
            })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{Bson, DocBuf, Document, bson, doc};

    fn keys(pattern: Document, doc: &Document) -> Result<(usize, u32), KeyError> {
        let spec = doc! { "v": 2, "key": pattern, "name": "test" };
        let spec = IndexSpec::parse(DocBuf::from(&spec)).unwrap();
        let (doc, mut keys) = (DocBuf::from(doc), IndexKeys::default());
        crate::index::add_keys(&spec, doc.as_raw(), &mut keys, &mut KeyBudget::default())?;
        keys.sort();
        Ok((keys.len(), keys.multikey()))
    }

    #[test]
    fn one_key_per_geometry_cell() {
        let point = |x: i32, y: i32| bson!({ "type": "Point", "coordinates": [x, y] });
        let sphere = || doc! { "a": 1, "p.q": "2dsphere" };
        for (doc, expected) in [
            (doc! { "p": { "q": point(1, 2) } }, (1, 0)),
            (doc! { "p": { "q": [1, 2] }, "a": [3, 4] }, (2, 1)),
            (doc! { "p": [{ "q": point(1, 2) }, { "q": point(1, 2) }, {}] }, (1, 0)),
            (doc! { "p": [{ "q": point(1, 2) }, { "q": point(3, 4) }] }, (2, 2)),
            (doc! { "a": 1 }, (0, 0)),
            (doc! { "a": 1, "p": { "q": null } }, (0, 0)),
            (doc! { "a": 1, "p": { "q": {} } }, (0, 0)),
        ] {
            assert_eq!(keys(sphere(), &doc), Ok(expected), "{doc}");
        }
        assert!(matches!(
            keys(sphere(), &doc! { "p": { "q": 1 } }),
            Err(KeyError::InvalidGeometry(_))
        ));
        let plane = || doc! { "p": "2d", "a": 1 };
        for (geometry, expected) in [
            (bson!([1, 2]), (1, 0)),
            (bson!([[1, 2], [3, 4]]), (2, 1)),
            (bson!({ "home": { "x": 1, "y": 2 }, "work": [3, 4], "none": [] }), (2, 1)),
            (bson!([]), (0, 0)),
            (bson!("nowhere"), (0, 0)),
        ] {
            assert_eq!(keys(plane(), &doc! { "p": &geometry }), Ok(expected), "{geometry}");
        }
        let error_for = |geometry| keys(plane(), &doc! { "p": geometry }).unwrap_err();
        assert!(matches!(error_for(bson!([181, 0])), KeyError::PointOutOfBounds { .. }));
        assert!(matches!(error_for(bson!([1, "2"])), KeyError::InvalidCoordinatePair(_)));
        assert_eq!(error_for(point(0, 0)), KeyError::InvalidLocationArray);
    }

    #[test]
    fn decimal_coordinates_cost_more_than_doubles() {
        let cost = |coordinate: Bson| {
            let spec = doc! { "v": 2, "key": { "p": "2dsphere" }, "name": "test" };
            let spec = IndexSpec::parse(DocBuf::from(&spec)).unwrap();
            let point = doc! { "type": "Point", "coordinates": [&coordinate, &coordinate] };
            let doc = DocBuf::from(&doc! { "p": point });

            let (mut keys, mut budget) = (IndexKeys::default(), KeyBudget::default());
            crate::index::add_keys(&spec, doc.as_raw(), &mut keys, &mut budget).unwrap();
            crate::KEY_COST_MAX - budget.remaining()
        };

        let decimal = Bson::Decimal128("1.5".parse().unwrap());
        assert!(cost(decimal) >= cost(Bson::Double(1.5)) + 2 * DECIMAL_COST);
    }

    #[test]
    fn compound_keys_are_cartesian_product() {
        let line = bson!({ "type": "LineString", "coordinates": [[0, 0], [90, 0]] });
        let pattern = |p: &str, q: &str| doc! { p: "2dsphere", q: "2dsphere" };
        let doc = doc! { "p": &line, "q": [0, 0] };
        let (alone, multikey) = keys(doc! { "p": "2dsphere" }, &doc).unwrap();
        assert!(alone > 1 && multikey == 1);
        assert_eq!(keys(pattern("p", "q"), &doc), Ok((alone, 1)));
        assert_eq!(keys(pattern("p", "r"), &doc), Ok((alone, 1)));
        let both = doc! { "p": &line, "q": &line };
        assert_eq!(keys(pattern("p", "q"), &both), Ok((alone * alone, 3)));
        // A geospatial index accepts parallel arrays, which other index types reject.
        let compound = doc! { "p": "2dsphere", "a": 1, "b": -1 };
        let doc = doc! { "p": [0, 0], "a": [1, 2], "b": [3, 4, 5] };
        assert_eq!(keys(compound, &doc), Ok((6, 0b110)));
    }
}
