//! Field path expressions such as `$a.b.c`.
//!
//! Traverses raw BSON and decodes only the final value. Unlike in a filter's path, a number is
//! always a field name rather than an array index, and an array along the path yields an array of
//! its documents' values.

use crate::limits::working_memory::WorkingMemory;
use quire_bson::validate::BYTES_MAX;
use quire_bson::{Bson, Document, RawDoc, RawElement, RawValue};
use quire_errors::Result;

use super::Value;
use super::environment::Env;
use crate::document::field_path;

/// The components of a field path. An empty path refers to the whole value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpressionPath {
    parts: Box<[Box<str>]>,
}

impl ExpressionPath {
    pub(crate) fn parse(path: &str) -> Result<ExpressionPath> {
        Ok(ExpressionPath { parts: field_path::components(path)?.map(Box::from).collect() })
    }

    pub(crate) fn first(&self) -> Option<&str> {
        self.parts.first().map(|part| &**part)
    }

    pub(super) fn second(&self) -> Option<&str> {
        self.parts.get(1).map(|part| &**part)
    }

    pub(crate) fn dotted(&self) -> String {
        self.parts.join(".")
    }

    #[inline]
    fn begin<'d>(&self, env: Env<'d>) -> (RawDoc<'d>, &[Box<str>]) {
        match (env.overlay, self.parts.split_first()) {
            (Some(beside), Some((first, rest))) if **first == *beside.name => {
                (beside.document, rest)
            }
            _ => (env.root, &*self.parts),
        }
    }

    pub(super) fn found_in(&self, env: Env<'_>) -> Result<Value> {
        let (doc, parts) = self.begin(env);
        let _memory = match doc.as_bytes().len() > BYTES_MAX {
            true => Some(charge_decoding(doc, parts)?),
            false => None,
        };
        Ok(in_raw(RawValue::Document(doc), parts))
    }

    /// Borrows the value at the path. Returns `None` if it is missing or the path crosses an array.
    pub(super) fn stored_in<'d>(&self, env: Env<'d>) -> Option<RawValue<'d>> {
        let (mut doc, parts) = self.begin(env);
        let Some((last, parts)) = parts.split_last() else { return Some(RawValue::Document(doc)) };
        for part in parts {
            doc = doc.get(part)?.as_document()?;
        }
        doc.get(last)
    }

    /// Returns the element if the path is a single top-level field that exists.
    #[inline]
    pub(super) fn field_in<'d>(&self, env: Env<'d>) -> Option<RawElement<'d>> {
        match self.begin(env) {
            (doc, [only]) => doc.find(only),
            _ => None,
        }
    }

    pub(crate) fn in_value(&self, value: &Bson) -> Value {
        in_bson(value, &self.parts)
    }
}

/// Reserves the memory needed to decode the top-level field of `path`.
#[cold]
fn charge_decoding(doc: RawDoc<'_>, path: &[Box<str>]) -> Result<WorkingMemory> {
    match path.first().map_or(Some(RawValue::Document(doc)), |first| doc.get(first)) {
        Some(RawValue::Document(nested) | RawValue::Array(nested)) => {
            WorkingMemory::for_decoding(nested)
        }
        _ => Ok(WorkingMemory::default()),
    }
}

fn in_raw(value: RawValue<'_>, path: &[Box<str>]) -> Value {
    let Some((first, rest)) = path.split_first() else {
        return Some(value.to_bson());
    };
    match value {
        RawValue::Document(doc) => in_raw(doc.get(first)?, rest),
        RawValue::Array(items) => {
            let documents = items.iter().filter_map(|e| e.value().as_document());
            let found = documents.filter_map(|doc| in_raw(doc.get(first)?, rest));
            Some(Bson::Array(found.collect()))
        }
        _ => None,
    }
}

fn in_bson(value: &Bson, path: &[Box<str>]) -> Value {
    let Some((first, rest)) = path.split_first() else {
        return Some(value.clone());
    };
    let inside = |doc: &Document| in_bson(doc.get(&**first)?, rest);
    match value {
        Bson::Document(doc) => inside(doc),
        Bson::Array(items) => {
            let documents = items.iter().filter_map(Bson::as_document);
            Some(Bson::Array(documents.filter_map(inside).collect()))
        }
        _ => None,
    }
}

/// Rejects an invalid field name in an object literal.
pub(crate) fn validate_field_name(name: &str) -> Result<()> {
    // An empty name is not a valid path, but is allowed in an object literal.
    if name.is_empty() { Ok(()) } else { field_path::check_name(name) }
}
