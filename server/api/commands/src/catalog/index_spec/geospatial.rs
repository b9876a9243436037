//! Validation and normalisation of geospatial index specifications (`2dsphere` and `2d`).

use super::cannot_create;
use quire_bson::{DocBuilder, RawDoc};
use quire_errors::{CommandError, Result};
use quire_query::PlaneGrid;
use quire_request::arguments::{integer, number};

const SPHERE: &str = "2dsphere";
const PLANE: &str = "2d";

/// The default `2dsphereIndexVersion`. An index reports the version it was created with, but always
/// behaves as version 3.
const VERSION: i32 = 3;

/// The finest S2 cell level.
const LEVEL_MAX: i64 = 30;

fn has(key: RawDoc<'_>, kind: &str) -> bool {
    key.iter().any(|field| field.value().as_str() == Some(kind))
}

pub fn own_options(key: RawDoc<'_>) -> &'static [&'static str] {
    match (has(key, SPHERE), has(key, PLANE)) {
        (true, _) => &["2dsphereIndexVersion"],
        (_, true) => &["bits", "min", "max"],
        _ => &[],
    }
}

pub fn append(spec: RawDoc<'_>, key: RawDoc<'_>, b: &mut DocBuilder) -> Result<()> {
    if has(key, SPHERE) {
        let version = spec.get("2dsphereIndexVersion").map_or(Some(i64::from(VERSION)), integer);
        let Some(Ok(version @ 1..=VERSION)) = version.map(i32::try_from) else {
            return Err(cannot_create(
                "unsupported geo index version, only versions: [1,2,3] are supported",
            ));
        };
        check_levels(spec)?;
        b.append_i32("2dsphereIndexVersion", version);
    }
    if has(key, PLANE) {
        append_2d_options(spec, key, b)?;
    }
    Ok(())
}

/// Validates `coarsestIndexedLevel` and `finestIndexedLevel`, which otherwise have no effect.
fn check_levels(spec: RawDoc<'_>) -> Result<()> {
    let level = |name: &str| spec.get(name).and_then(integer);
    let coarsest = level("coarsestIndexedLevel").unwrap_or(0);
    let finest = level("finestIndexedLevel").unwrap_or(LEVEL_MAX);
    let refused = |number, why| Err(CommandError::location(number, why));
    match () {
        () if coarsest < 0 => refused(16747, "coarsestIndexedLevel must be >= 0"),
        () if finest > LEVEL_MAX => refused(16748, "finestIndexedLevel must be <= 30"),
        () if finest < coarsest => {
            refused(16749, "finestIndexedLevel must be >= coarsestIndexedLevel")
        }
        () => Ok(()),
    }
}

fn append_2d_options(spec: RawDoc<'_>, key: RawDoc<'_>, b: &mut DocBuilder) -> Result<()> {
    if key.iter().filter(|field| field.value().as_str() == Some(PLANE)).count() > 1 {
        return Err(CommandError::location(16800, "can't have 2 geo fields"));
    }
    if key.nth(0).and_then(|field| field.value().as_str()) != Some(PLANE) {
        return Err(CommandError::location(16801, "2d has to be first in index"));
    }
    if let Some(bits) = spec.get("bits").and_then(number) {
        if !(1.0..=f64::from(PlaneGrid::BITS_MAX)).contains(&bits) {
            return Err(CommandError::invalid_options(format!(
                "bits for hash must be > 0 and <= {}, but {bits} bits were specified",
                PlaneGrid::BITS_MAX
            )));
        }
        b.append_i32("bits", bits as i32);
    }
    let end = |name: &str| spec.get(name).and_then(number);
    let (low, high) = (end("min"), end("max"));
    let area = low.unwrap_or(PlaneGrid::LOW)..high.unwrap_or(PlaneGrid::HIGH);
    if area.is_empty() || !(area.end - area.start).is_finite() {
        return Err(CommandError::invalid_options(format!(
            "region for hash must be valid and have positive area, but [{}, {}] was specified",
            area.start, area.end
        )));
    }
    low.into_iter().for_each(|low| _ = b.append_f64("min", low));
    high.into_iter().for_each(|high| _ = b.append_f64("max", high));
    Ok(())
}

/// Rejects a collation on a `2d` index, whose non-geospatial fields always use binary string order.
pub fn check_collation(key: RawDoc<'_>, has_collation: bool) -> Result<()> {
    match has_collation && has(key, PLANE) {
        true => Err(cannot_create(
            "Index type '2d' does not support collation; specify {locale: \"simple\"}",
        )),
        false => Ok(()),
    }
}
