//! Field path expressions such as `$a.b.c`.
//!
//! The result borrows from the document. Unlike in a filter's path, a number is
//! always a field name rather than an array index, and an array along the path yields an array of
//! its documents' values.

use quire_bson::{FieldName, RawElement, RawValue};
use quire_errors::Result;

use super::Value;
use super::container::ComputedArray;
use super::datum::Datum;
use super::environment::Env;
use crate::document::field_path;

/// The components of a field path. An empty path refers to the whole value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpressionPath {
    parts: Box<[Box<str>]>,
    /// The first component, prepared for lookups in the root document.
    first_name: FieldName,
}

impl ExpressionPath {
    pub(crate) fn parse(path: &str) -> Result<ExpressionPath> {
        let parts: Box<[Box<str>]> = field_path::components(path)?.map(Box::from).collect();
        let first_name = FieldName::new(parts.first().cloned().unwrap_or_default());
        Ok(ExpressionPath { parts, first_name })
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

    /// Resolves the first component, if any. Returns its value and the other components.
    #[inline]
    fn begin<'d>(&self, env: Env<'d>) -> Option<(RawValue<'d>, &[Box<str>])> {
        let Some((first, rest)) = self.parts.split_first() else {
            return Some((RawValue::Document(env.root), &[]));
        };
        let value = match env.overlay {
            Some(beside) if **first == *beside.name => RawValue::Document(beside.document),
            _ => env.field(&self.first_name)?.value(),
        };
        Some((value, rest))
    }

    #[inline]
    pub(super) fn found_in<'d>(&self, env: Env<'d>) -> Result<Datum<'d>> {
        match self.begin(env) {
            None => Ok(Datum::Missing),
            Some((value, [])) => Ok(Datum::Raw(value)),
            Some((value, rest)) => select(&Datum::Raw(value), rest),
        }
    }

    /// Borrows the value at the path. Returns `None` if it is missing or the path crosses an array.
    pub(super) fn stored_in<'d>(&self, env: Env<'d>) -> Option<RawValue<'d>> {
        let (value, rest) = self.begin(env)?;
        rest.iter().try_fold(value, |value, part| value.as_document()?.get(part))
    }

    /// Returns the element if the path is a single top-level field that exists.
    #[inline]
    pub(super) fn field_in<'d>(&self, env: Env<'d>) -> Option<RawElement<'d>> {
        let (first, rest) = self.parts.split_first()?;
        match (env.overlay.filter(|beside| **first == *beside.name), rest) {
            (None, []) => env.field(&self.first_name),
            (Some(beside), [only]) => beside.document.find(only),
            _ => None,
        }
    }

    #[inline]
    pub(super) fn in_datum<'d>(&self, value: &Datum<'d>) -> Result<Datum<'d>> {
        select(value, &self.parts)
    }

    pub(super) fn in_value(&self, value: &Value) -> Result<Value> {
        self.in_datum(&Datum::of(value.as_ref()))?.to_value()
    }
}

fn select<'d>(value: &Datum<'d>, path: &[Box<str>]) -> Result<Datum<'d>> {
    let Some((first, rest)) = path.split_first() else { return Ok(value.clone()) };
    let Some(items) = value.items() else {
        return match value.field(first) {
            found if rest.is_empty() => Ok(found),
            found => select(&found, rest),
        };
    };
    let mut found = ComputedArray::with_capacity(items.size_hint().0);
    for item in items.filter(Datum::is_object) {
        match select(&item, path)? {
            Datum::Missing => {}
            value => _ = found.push(value)?,
        }
    }
    Ok(found.finish())
}

/// Rejects an invalid field name in an object literal.
pub(crate) fn validate_field_name(name: &str) -> Result<()> {
    // An empty name is not a valid path, but is allowed in an object literal.
    if name.is_empty() { Ok(()) } else { field_path::check_name(name) }
}
