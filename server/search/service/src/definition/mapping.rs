//! Field mappings: which types each path is indexed as.

use super::{Autocomplete, StoredSource};
use crate::terms::{self, TermKind};
use quire_analysis::options::{as_number, invalid};
use quire_analysis::{Analyzer, lowercase};
use quire_bson::RawValue;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use quire_vectors::ColumnOptions;
use std::collections::BTreeMap;
use std::sync::Arc;

const DEPTH_MAX: usize = 50;

#[derive(Default)]
pub(crate) struct Mapping {
    /// Applies, at any depth, to the fields that are not listed.
    pub dynamic: Option<Arc<FieldMapping>>,
    /// Boxed, because a node of the map has room for eleven values even if it holds one.
    pub fields: BTreeMap<String, Box<FieldMapping>>,
}

#[derive(Default)]
pub(crate) struct FieldMapping {
    /// The types that are indexed as single terms.
    pub scalars: Vec<TermKind>,
    pub lowercases_tokens: bool,
    pub numbers: Numbers,
    pub text: Option<TextField>,
    pub multi: BTreeMap<String, TextField>,
    pub autocomplete: Option<Autocomplete>,
    pub has_points: bool,
    pub has_shapes: bool,
    pub vector: Option<ColumnOptions>,
    pub document: Option<Mapping>,
    pub embedded: Option<Embedded>,
}

#[derive(Default)]
pub(crate) struct Embedded {
    pub mapping: Mapping,
    pub stored_source: Option<StoredSource>,
}

#[derive(Default)]
pub(crate) struct Numbers {
    pub representation: Representation,
    pub skips_integers: bool,
    pub skips_doubles: bool,
}

#[derive(Default, PartialEq)]
pub(crate) enum Representation {
    #[default]
    Double,
    Int64,
    /// Used by the filter fields of a vector index.
    Exact,
}

#[derive(Clone)]
pub(crate) struct TextField {
    pub analyzer: Arc<Analyzer>,
    pub search_analyzer: Arc<Analyzer>,
    pub has_frequencies: bool,
    pub has_positions: bool,
    pub has_norms: bool,
    pub is_stored: bool,
    pub is_boolean: bool,
    /// In UTF-16 code units.
    pub ignore_above: Option<u32>,
}

impl Mapping {
    pub fn field(&self, path: &str) -> Option<&FieldMapping> {
        let (name, rest) = path.split_once('.').map_or((path, None), |it| (it.0, Some(it.1)));
        match (self.fields.get(name), rest) {
            (None, _) => self.dynamic.as_deref(),
            (Some(field), None) => Some(field),
            (Some(field), Some(rest)) => field.document.as_ref()?.field(rest),
        }
    }

    pub fn embedded(&self, path: &str) -> Option<&Embedded> {
        let Some((name, rest)) = path.split_once('.') else {
            return self.fields.get(path)?.embedded.as_ref();
        };
        let field = self.fields.get(name)?;
        field
            .embedded
            .iter()
            .map(|it| &it.mapping)
            .chain(&field.document)
            .find_map(|it| it.embedded(rest))
    }

    /// Returns the field at a dotted path, creating it and its parents. `depth` is that of `self`.
    pub(super) fn declare(&mut self, path: &str, depth: usize) -> Result<&mut FieldMapping> {
        checkpoint()?;
        if depth >= DEPTH_MAX {
            return Err(invalid(format!(
                "an indexed path cannot have more than {DEPTH_MAX} levels"
            )));
        }
        let Some((name, rest)) = path.split_once('.') else {
            return Ok(self.fields.entry(path.to_owned()).or_default());
        };
        let implied = Mapping { dynamic: self.dynamic.clone(), ..Mapping::default() };
        self.fields
            .entry(name.to_owned())
            .or_default()
            .document
            .get_or_insert(implied)
            .declare(rest, depth + 1)
    }
}

impl FieldMapping {
    pub fn has(&self, kind: TermKind) -> bool {
        self.scalars.contains(&kind)
    }

    /// Encodes a query's value for comparison with this field's terms.
    pub fn encode(&self, value: RawValue<'_>) -> Option<(TermKind, String)> {
        match value {
            RawValue::String(it) if self.lowercases_tokens => {
                terms::scalar(RawValue::String(&lowercase(it)))
            }
            RawValue::Int64(_) if self.numbers.representation == Representation::Double => {
                terms::scalar(RawValue::Double(as_number(value)?))
            }
            _ => terms::scalar(value),
        }
    }

    /// Encodes a document's value, if this field indexes it as a single term.
    pub fn encode_stored(&self, value: RawValue<'_>) -> Option<(TermKind, String)> {
        let value = match value {
            RawValue::String(_) if !self.has(TermKind::Token) => return None,
            RawValue::Int32(_) | RawValue::Int64(_) if self.numbers.skips_integers => return None,
            RawValue::Double(_) if self.numbers.skips_doubles => return None,
            RawValue::Double(it) if self.numbers.representation == Representation::Int64 => {
                RawValue::Int64(it as i64)
            }
            _ => value,
        };
        self.encode(value).filter(|(kind, _)| *kind == TermKind::Null || self.has(*kind))
    }
}
