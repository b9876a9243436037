//! Key generation for wildcard indexes: one key per leaf value, prefixed with its path.
//!
//! Documents and arrays are traversed, but empty ones and directly nested arrays are leaves. Paths
//! do not include array positions.

use super::compound::{bit, ordinary_field_keys, split_values};
use super::{IndexKeys, KeyBudget, KeyError};
use quire_bson::{RawDoc, RawValue};
use quire_keys::{FieldOrder, IndexSpec, WildcardScope, encode_field};

pub(super) fn add(
    spec: &IndexSpec,
    scope: &WildcardScope,
    doc: RawDoc<'_>,
    keys: &mut IndexKeys,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    let at = spec.fields.iter().take_while(|field| field.order != FieldOrder::Paths).count();
    let mut walk = FieldWalk::new(spec, scope, at + 1, budget);
    walk.document(doc)?;
    let FieldWalk { mut entries, has_array, .. } = walk;
    if has_array {
        keys.multikey |= bit(at + 1);
    }
    if spec.fields.len() == 2 {
        (keys.bytes, keys.spans) = (entries.bytes, entries.spans);
        return Ok(());
    }
    if entries.is_empty() {
        // Add a placeholder entry, so that a document with no field matching the wildcard can still
        // be found by the index's other fields.
        entries.push(budget, |out| encode_entry(out, "", RawValue::Null, FieldOrder::Ascending))?;
    }
    let others =
        ordinary_field_keys(spec, |n| n == at || n == at + 1, doc, &mut keys.multikey, budget)?;
    for other in others.iter() {
        let (before, after) = split_values(other, at);
        for entry in entries.iter() {
            let parts = [before, entry, after];
            keys.push(budget, |out| parts.iter().for_each(|part| out.extend_from_slice(part)))?;
        }
    }
    Ok(())
}

/// Encodes a path and a value for an index entry.
fn encode_entry(out: &mut Vec<u8>, path: &str, value: RawValue<'_>, order: FieldOrder) {
    encode_field(out, FieldOrder::Paths, RawValue::String(path));
    encode_field(out, order, value);
}

struct FieldWalk<'s> {
    spec: &'s IndexSpec,
    scope: &'s WildcardScope,
    order: FieldOrder,
    path: String,
    entries: IndexKeys,
    budget: &'s mut KeyBudget,
    has_array: bool,
}

impl<'s> FieldWalk<'s> {
    /// `values` is the position of the wildcard field in `spec.fields`.
    fn new(
        spec: &'s IndexSpec,
        scope: &'s WildcardScope,
        values: usize,
        budget: &'s mut KeyBudget,
    ) -> FieldWalk<'s> {
        let order = spec.fields.get(values).map_or(FieldOrder::Ascending, |field| field.order);
        let (path, entries) = (String::new(), IndexKeys::default());
        FieldWalk { spec, scope, order, path, entries, budget, has_array: false }
    }

    fn document(&mut self, doc: RawDoc<'_>) -> Result<(), KeyError> {
        let above = self.path.len();
        for element in doc {
            if above > 0 {
                self.path.push('.');
            }
            self.path.push_str(element.key());
            self.charge_scope_lookup()?;
            if self.scope.may_include_under(&self.path) {
                let value = self.budget.decode(element)?;
                self.field(value)?;
            }
            self.path.truncate(above);
        }
        Ok(())
    }

    fn field(&mut self, value: RawValue<'_>) -> Result<(), KeyError> {
        let RawValue::Array(items) = value else { return self.value(value) };
        self.has_array = true;
        if items.is_empty() {
            return self.add(RawValue::Undefined);
        }
        for item in items {
            let value = self.budget.decode(item)?;
            self.value(value)?;
        }
        Ok(())
    }

    fn value(&mut self, value: RawValue<'_>) -> Result<(), KeyError> {
        match value {
            RawValue::Document(doc) if !doc.is_empty() => self.document(doc),
            value => self.add(value),
        }
    }

    fn add(&mut self, value: RawValue<'_>) -> Result<(), KeyError> {
        self.charge_scope_lookup()?;
        if !self.scope.includes(&self.path) {
            return Ok(());
        }
        let collated = self.budget.before_encoding(&self.spec.order, [value].into_iter())?;
        let key = collated.first().map_or(value, |key| key.value());
        self.entries.push(self.budget, |out| encode_entry(out, &self.path, key, self.order))
    }

    /// Charges the document's indexing budget for comparing one field path with every path in the
    /// wildcard projection.
    fn charge_scope_lookup(&mut self) -> Result<(), KeyError> {
        self.budget.charge(1 + self.spec.document.as_bytes().len() / 64)
    }
}
