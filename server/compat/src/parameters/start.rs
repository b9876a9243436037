//! Values of parameters as the command line spells them.
//!
//! Owns reading one text as the value it most plainly is: a boolean, a number, a list or document in
//! JSON, or else the text itself. What a value may be is the parameter's own affair.

use crate::json;
use quire_bson::Bson;

pub(super) fn read(text: &str) -> Bson {
    let trimmed = text.trim();
    match serde_json::from_str(trimmed) {
        Ok(value) => json::value(value),
        Err(_) => Bson::String(trimmed.to_owned()),
    }
}
