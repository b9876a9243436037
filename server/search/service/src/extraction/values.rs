//! Reads paths, geometries and vectors from documents, the same way for indexing and for queries.

use quire_analysis::options::as_number;
use quire_bson::{RawDoc, RawValue};
use quire_geometry::Location;
use quire_vectors::{ColumnOptions, Similarity, Vector};

const VECTOR_SUBTYPE: u8 = 9;
const FLOAT32: u8 = 0x27;
const INT8: u8 = 0x03;
const PACKED_BIT: u8 = 0x10;
const DOUBLE_TAG: u8 = 1;

/// Visits a value, or the elements of arrays at any depth.
pub(crate) fn flatten<'a>(value: RawValue<'a>, visit: &mut dyn FnMut(RawValue<'a>)) {
    match value {
        RawValue::Array(array) => array.iter().for_each(|it| flatten(it.value(), visit)),
        _ => visit(value),
    }
}

/// Visits the fields at a dotted path, in document order.
fn visit_fields<'a>(doc: RawDoc<'a>, path: &str, visit: &mut dyn FnMut(RawValue<'a>)) {
    let (name, rest) = path.split_once('.').map_or((path, None), |it| (it.0, Some(it.1)));
    for element in doc.iter().filter(|element| element.key_bytes() == name.as_bytes()) {
        match rest {
            None => visit(element.value()),
            Some(rest) => flatten(element.value(), &mut |it| {
                visit_fields(it.as_document().unwrap_or(RawDoc::EMPTY), rest, visit)
            }),
        }
    }
}

pub(crate) fn visit_values<'a>(doc: RawDoc<'a>, path: &str, visit: &mut dyn FnMut(RawValue<'a>)) {
    visit_fields(doc, path, &mut |it| flatten(it, visit));
}

pub(crate) fn as_point(doc: RawDoc<'_>) -> Option<[f64; 2]> {
    doc.get("type")?.as_str().filter(|it| *it == "Point")?;
    let mut coordinates =
        doc.get("coordinates")?.as_array()?.iter().map(|it| as_number(it.value()));
    Some([coordinates.next()??, coordinates.next()??])
        .filter(|[x, y]| x.abs() <= 180.0 && y.abs() <= 90.0)
}

pub(crate) fn is_geometry(doc: RawDoc<'_>) -> bool {
    matches!(Location::parse(RawValue::Document(doc)), Ok(Location::GeoJson(_)))
}

/// Decodes a nonempty array of numbers or a BSON vector. All elements must be finite as `f32`.
pub(crate) fn as_vector(value: RawValue<'_>) -> Option<Vector> {
    let vector = match value {
        RawValue::Array(array) => Vector::Float(
            doubles(array)
                .or_else(|| array.iter().map(|it| Some(as_number(it.value())? as f32)).collect())?,
        ),
        RawValue::Binary { subtype: VECTOR_SUBTYPE, bytes: [kind, 0, data @ ..] } => {
            match (*kind, data.as_chunks()) {
                (FLOAT32, (floats, [])) => {
                    Vector::Float(floats.iter().map(|it| f32::from_le_bytes(*it)).collect())
                }
                (INT8, _) => Vector::Int8(data.iter().map(|it| *it as i8).collect()),
                (PACKED_BIT, _) => Vector::Bits(data.to_vec()),
                _ => return None,
            }
        }
        _ => return None,
    };
    let is_invalid = matches!(&vector, Vector::Float(it) if it.iter().any(|it| !it.is_finite()));
    (!is_invalid && vector.dimensions() > 0).then_some(vector)
}

/// The fast path, for an array of doubles whose keys have at most four digits.
fn doubles(array: RawDoc<'_>) -> Option<Vec<f32>> {
    let mut rest = array.as_bytes().get(4..)?;
    let mut values = Vec::with_capacity(rest.len() / 11);
    while let [DOUBLE_TAG, key @ ..] = rest {
        let ([0, value @ ..]
        | [_, 0, value @ ..]
        | [_, _, 0, value @ ..]
        | [_, _, _, 0, value @ ..]
        | [_, _, _, _, 0, value @ ..]) = key
        else {
            return None;
        };
        let (bytes, tail) = value.split_first_chunk()?;
        values.push(f64::from_le_bytes(*bytes) as f32);
        rest = tail;
    }
    (rest == [0]).then_some(values)
}

/// Returns why a field cannot hold, or be searched with, a vector.
pub(crate) fn vector_mismatch(vector: &Vector, options: ColumnOptions) -> Option<String> {
    if vector.dimensions() != options.dimensions {
        return Some(format!(
            "vector field is indexed with {} dimensions but queried with {}",
            options.dimensions,
            vector.dimensions()
        ));
    }
    let is_zero = match vector {
        Vector::Float(it) => it.iter().all(|it| *it == 0.0),
        Vector::Int8(it) => it.iter().all(|it| *it == 0),
        Vector::Bits(_) => {
            return (options.similarity != Similarity::Euclidean)
                .then(|| "bit vectors require euclidean similarity".into());
        }
    };
    (is_zero && options.similarity == Similarity::Cosine)
        .then(|| "cosine similarity cannot be calculated against a zero vector".into())
}

pub(super) fn indexable_vector(value: RawValue<'_>, options: ColumnOptions) -> Option<Vector> {
    as_vector(value).filter(|it| vector_mismatch(it, options).is_none())
}

/// Returns the vector that is indexed for a path: the first valid one.
pub(crate) fn vector_at(doc: RawDoc<'_>, path: &str, options: ColumnOptions) -> Option<Vector> {
    let mut found = None;
    visit_fields(doc, path, &mut |it| {
        found = found.take().or_else(|| indexable_vector(it, options))
    });
    found
}

/// Each kind of vector has its own column, because kinds are not comparable.
pub(crate) fn column_name(scope: &str, path: &str, vector: &Vector) -> String {
    let kind = match vector {
        Vector::Float(_) => "float",
        Vector::Int8(_) => "int8",
        Vector::Bits(_) => "bits",
    };
    format!("{kind}/{}/{path}", scope.len())
}

#[cfg(test)]
mod tests {
    use super::visit_values;
    use quire_bson::{DocBuf, doc};

    #[test]
    fn path_selects_only_the_named_fields() {
        let document = DocBuf::from(&doc! {
            "": "unnamed",
            "notes": "private",
            "title": "shoe",
            "titles": ["plural"],
            "home": {"text": "street"},
            "chunks": [{"n": "first", "text": "a"}, null, "loose", [{"text": ["b", ["c"]]}], {}],
            "descriptions": "longer",
            "description": "long",
        });

        for (path, expected) in [
            ("title", vec!["shoe"]),
            ("description", vec!["long"]),
            ("chunks.text", vec!["a", "b", "c"]),
            ("home.title", vec![]),
            ("missing", vec![]),
        ] {
            let mut found: Vec<&str> = Vec::new();
            visit_values(document.as_raw(), path, &mut |value| found.extend(value.as_str()));
            assert_eq!(found, expected, "{path}");
        }
    }
}
