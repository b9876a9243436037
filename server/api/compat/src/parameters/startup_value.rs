//! Parses `--setParameter` values: as JSON if possible, otherwise as a string. Each parameter
//! validates its own value.

use crate::json;
use quire_bson::Bson;

pub(super) fn read(text: &str) -> Bson {
    let trimmed = text.trim();
    match serde_json::from_str(trimmed) {
        Ok(value) => json::value(value),
        Err(_) => Bson::String(trimmed.to_owned()),
    }
}
