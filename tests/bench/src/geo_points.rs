//! The dataset for the geospatial workloads: points distributed uniformly around latitude and
//! longitude zero.
//!
//! Query circles contain about a hundred points. This close to the equator, planar and spherical
//! circles contain almost the same ones.

use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_harness::Random;

pub(crate) const DOCUMENT_BYTES: usize = 76;

/// The maximum absolute coordinate, in degrees.
const EXTENT_DEGREES: f64 = 10.0;

/// Average number of points in a query circle.
const POINTS_PER_CIRCLE: f64 = 100.0;

/// A query circle, in degrees.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueryCircle {
    pub(crate) x: f64,
    pub(crate) y: f64,
    pub(crate) radius: f64,
}

pub(crate) fn document(id: i64) -> DocBuf {
    let mut random = Random::new(id.cast_unsigned().wrapping_add(907));
    let (x, y) = (coordinate(&mut random), coordinate(&mut random));
    let mut builder = DocBuilder::new();
    builder.append_i64("_id", id);
    builder.append_array("at", |at| {
        at.push(RawValue::Double(x)).push(RawValue::Double(y));
    });
    builder.append_str("name", &format!("place {id:010}"));
    builder.finish()
}

pub(crate) fn random_circle(random: &mut Random, records: u64) -> QueryCircle {
    let area = 4.0 * EXTENT_DEGREES * EXTENT_DEGREES;
    let radius = (POINTS_PER_CIRCLE / records as f64 * area / std::f64::consts::PI).sqrt();
    QueryCircle { x: coordinate(random), y: coordinate(random), radius }
}

fn coordinate(random: &mut Random) -> f64 {
    const STEPS: u64 = 1 << 40;
    (random.below_u64(STEPS) as f64 / STEPS as f64 * 2.0 - 1.0) * EXTENT_DEGREES
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{DocumentLimits, validate};

    #[test]
    fn documents_are_valid_with_fixed_size() {
        for id in 0..500 {
            let document = document(id);
            let bytes = document.as_bytes();
            assert!(validate(bytes, DocumentLimits::default()).is_ok(), "{id}");
            assert_eq!(bytes.len(), DOCUMENT_BYTES, "{id}");
        }
    }

    #[test]
    fn circle_contains_about_hundred_points() {
        let mut random = Random::new(7);
        let records: i64 = 20_000;
        let points: Vec<(f64, f64)> = (0..records)
            .map(|id| {
                let document = document(id);
                let at = document.as_raw().get("at").and_then(RawValue::as_array).unwrap();
                let mut values = at.iter().map(|element| match element.value() {
                    RawValue::Double(value) => value,
                    other => panic!("{other:?}"),
                });
                (values.next().unwrap(), values.next().unwrap())
            })
            .collect();
        let mut seen = 0;
        for _ in 0..20 {
            let QueryCircle { x, y, radius } = random_circle(&mut random, records.cast_unsigned());
            seen += points.iter().filter(|(px, py)| (px - x).hypot(py - y) <= radius).count();
        }
        assert!((1000..2500).contains(&seen), "{seen}");
    }
}
