//! The `on` option of `$merge`: the fields that identify the matching target document.

use quire_bson::{DocBuf, DocBuilder, ObjectId, RawDoc, RawValue};
use quire_documents::{Catalog, FieldOrder, Index, Namespace};
use quire_errors::{CommandError, Result};
use quire_query::interruption::checkpoint;
use quire_query::{Constants, ValueOrder, Vocabulary, check_field_path};
use std::collections::HashSet;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct MatchFields {
    fields: Vec<String>,
    /// Whether the client specified the `on` fields, in which case a unique index must cover them.
    named: bool,
    /// Whether the `on` fields may be null or missing. MongoDB permits this since 8.1 if the unique
    /// index is not sparse.
    matches_null: bool,
}

impl MatchFields {
    pub(super) fn id_only() -> MatchFields {
        MatchFields { fields: vec!["_id".to_owned()], named: false, matches_null: false }
    }

    pub(super) fn parse(value: RawValue<'_>) -> Result<MatchFields> {
        let mut fields: Vec<String> = Vec::new();
        let named = match value {
            RawValue::String(name) => vec![name],
            RawValue::Array(names) => {
                names.iter().map(|name| field_name(name.value())).collect::<Result<_>>()?
            }
            other => {
                return Err(CommandError::location(
                    51186,
                    format!(
                        "$merge 'on' field must be either a string or an array of strings, but \
                         found {}",
                        other.type_name()
                    ),
                ));
            }
        };
        let mut seen = HashSet::new();
        for name in named {
            check_field_path(name)?;
            if !seen.insert(name) {
                return Err(CommandError::location(
                    31465,
                    format!("Found a duplicate field '{name}'"),
                ));
            }
            fields.push(name.to_owned());
        }
        if fields.is_empty() {
            return Err(CommandError::location(
                51187,
                "If explicitly specifying $merge 'on', must include at least one field",
            ));
        }
        Ok(MatchFields { fields, named: true, matches_null: false })
    }

    pub(super) fn has_id(&self) -> bool {
        self.fields.iter().any(|field| field == "_id")
    }

    /// Returns whether documents are matched by `_id` alone.
    fn is_id_alone(&self) -> bool {
        self.fields.len() == 1 && self.has_id()
    }

    /// Checks the `on` fields of `$merge` against the target collection's indexes, and fails unless
    /// a unique index covers them.
    pub(super) fn resolve(
        &self,
        catalog: &Catalog,
        target: &Namespace,
        constants: &Constants,
    ) -> Result<MatchFields> {
        let order = &constants.order;
        let on = |matches_null| MatchFields { fields: self.fields.clone(), matches_null, ..*self };
        let Some(collection) = catalog.find(target).filter(|_| self.named) else {
            if !self.named || self.is_id_alone() {
                return Ok(on(false));
            }
            return Err(no_index());
        };
        let unique = collection.ready_indexes().filter(|index| self.is_unique_by(index, order));
        let allows_null = constants.vocabulary >= Vocabulary::V8_1 && !self.has_id();
        let matches_null = unique.map(|index| allows_null && !index.spec.sparse);
        matches_null.reduce(|a, b| a || b).map(on).ok_or_else(no_index)
    }

    fn is_unique_by(&self, index: &Index, order: &ValueOrder) -> bool {
        let spec = &index.spec;
        let plain = |order| matches!(order, FieldOrder::Ascending | FieldOrder::Descending);
        spec.unique
            && spec.partial_filter.is_none()
            && spec.order == *order
            && spec.fields.len() == self.fields.len()
            && spec.fields.iter().all(|field| {
                plain(field.order) && self.fields.iter().any(|own| **own == *field.path)
            })
    }

    /// Builds the filter that finds the target document matching `doc`.
    pub(super) fn filter(&self, doc: RawDoc<'_>) -> Result<DocBuf> {
        let mut filter = DocBuilder::new();
        for field in &self.fields {
            // Nested fields copy the same value.
            checkpoint()?;
            let value = self.value_at(doc, field)?;
            filter.append_with(field, |equals| {
                equals.append("$eq", value);
            });
        }
        Ok(filter.finish())
    }

    /// Returns whether a duplicate key error is on exactly the `on` fields.
    pub(super) fn is_duplicate_match(&self, error: &CommandError) -> bool {
        let extra = RawDoc::from_validated(error.extra());
        let pattern = extra.get("keyPattern").and_then(RawValue::as_document);
        pattern.is_some_and(|pattern| {
            pattern.count() == self.fields.len()
                && self.fields.iter().all(|field| pattern.get(field).is_some())
        })
    }
}

fn field_name(name: RawValue<'_>) -> Result<&str> {
    name.as_str().ok_or_else(|| {
        CommandError::location(
            51134,
            format!("$merge 'on' array elements must be strings, but found {}", name.type_name()),
        )
    })
}

fn no_index() -> CommandError {
    CommandError::location(51183, "Cannot find index to verify that join fields will be unique")
}

impl MatchFields {
    fn value_at<'a>(&self, doc: RawDoc<'a>, path: &str) -> Result<RawValue<'a>> {
        let refused = |code| {
            CommandError::location(
                code,
                "$merge write error: 'on' field cannot be missing, null, undefined or an array",
            )
        };
        let mut value = RawValue::Document(doc);
        for name in path.split('.') {
            let inside = value.as_document().and_then(|inside| inside.get(name));
            value = inside.unwrap_or(RawValue::Null);
            if matches!(value, RawValue::Array(_)) {
                return Err(refused(51185));
            }
        }
        match value {
            RawValue::Null | RawValue::Undefined if self.matches_null => Ok(RawValue::Null),
            RawValue::Null | RawValue::Undefined => Err(refused(51132)),
            value => Ok(value),
        }
    }
}

/// Returns the document with `_id` first, generating the `_id` if it is missing.
pub(super) fn with_id_first(doc: &DocBuf, make: impl FnOnce() -> ObjectId) -> DocBuf {
    let raw = doc.as_raw();
    let is_first = raw.nth(0).is_some_and(|first| first.key_bytes() == b"_id");
    if is_first {
        return doc.clone();
    }
    let mut out = DocBuilder::in_buffer(Vec::with_capacity(doc.as_bytes().len() + 17));
    match raw.get("_id") {
        Some(id) => out.append("_id", id),
        None => out.append("_id", RawValue::ObjectId(make())),
    };
    for element in raw.iter().filter(|element| element.key_bytes() != b"_id") {
        out.append_element(element);
    }
    out.finish()
}
