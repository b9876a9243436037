//! Key generation for regular and hashed indexes, including multikey expansion.
//!
//! All field paths are followed together. Without arrays there is one key. Fields that pass through
//! the *same* array produce keys per element, each taking its value from that element. Different
//! arrays at one level (parallel arrays) are rejected.
//!
//! As in MongoDB, a missing value is indexed as null, an empty array at the end of a path as
//! undefined, and a nested array as a single value. A numeric path component may match an array
//! position or a field of the elements, but not both.

use super::path::{PathEnd, Positional, follow, follow_position, split};
use super::{IndexKeys, KeyBudget, KeyError};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_collation::{CollatedValue, ValueOrder};
use quire_keys::{FieldOrder, IndexField, IndexSpec, MISSING_TYPE, encode_field, value_type};

/// The traversal state of one index field: its remaining path, or its value.
#[derive(Clone, Copy)]
enum Slot<'d, 'p> {
    Path(&'p str),
    /// The index field's path ended at an array, so each element is indexed as a value.
    Elements,
    Value(RawValue<'d>),
    /// The field is missing, and is indexed as null.
    Missing,
}

/// An array that one or more index field paths have reached during key generation.
struct ReachedArray<'d, 'p> {
    array: RawDoc<'d>,
    name: &'p str,
    /// Bit mask of the fields whose paths pass through the array.
    fields: u32,
    /// Whether this is a nested array that was reached through a numeric path component. Such an
    /// array is indexed as one value, not element by element.
    is_single_value: bool,
}

/// An index key to search for. `values` receives the field values that produce it.
struct TargetKey<'k> {
    key: &'k [u8],
    values: &'k mut Option<DocBuf>,
}

struct Expansion<'s, 'k> {
    fields: &'s [IndexField],
    order: &'s ValueOrder,
    /// If set, a document that lacks all indexed fields has no key.
    sparse: bool,
    keys: &'k mut IndexKeys,
    budget: &'k mut KeyBudget,
    /// The BSON type of the document's `_id`, if the index records value types.
    id_type: Option<u8>,
    target: Option<TargetKey<'k>>,
}

pub(super) fn expand(
    spec: &IndexSpec,
    doc: RawDoc<'_>,
    keys: &mut IndexKeys,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    let id_type = doc.get("_id").map_or(MISSING_TYPE, value_type);
    Expansion { id_type: Some(id_type), ..Expansion::of(spec, keys, budget) }.run(doc)
}

/// Adds the unsorted keys for a subset of an index's fields, treating the index as non-sparse.
pub(super) fn expand_fields(
    fields: &[IndexField],
    order: &ValueOrder,
    doc: RawDoc<'_>,
    keys: &mut IndexKeys,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    Expansion { fields, order, sparse: false, keys, budget, id_type: None, target: None }.run(doc)
}

/// Returns the values in `doc` from which the index key `key` was generated, as a document with one
/// field per indexed path.
pub(super) fn values(spec: &IndexSpec, doc: RawDoc<'_>, key: &[u8]) -> Option<DocBuf> {
    let (mut keys, mut values) = (IndexKeys::default(), None);
    let target = Some(TargetKey { key, values: &mut values });
    let mut budget = KeyBudget::with_checkpoints();
    Expansion { target, ..Expansion::of(spec, &mut keys, &mut budget) }.run(doc).ok()?;
    values
}

impl<'s, 'k> Expansion<'s, 'k> {
    fn of(
        spec: &'s IndexSpec,
        keys: &'k mut IndexKeys,
        budget: &'k mut KeyBudget,
    ) -> Expansion<'s, 'k> {
        let IndexSpec { fields, order, sparse, .. } = spec;
        Expansion { fields, order, sparse: *sparse, keys, budget, id_type: None, target: None }
    }
}

impl<'d, 's> Expansion<'s, '_> {
    fn run(&mut self, doc: RawDoc<'d>) -> Result<(), KeyError> {
        let slots = self.fields.iter().map(|field| Slot::Path(&field.path)).collect();
        self.object(doc, slots, &[], 0)
    }

    /// Resolves the remaining index paths within a subdocument. `missing` counts the fields absent
    /// at outer levels.
    fn object(
        &mut self,
        object: RawDoc<'d>,
        mut slots: Vec<Slot<'d, 's>>,
        positions: &[Option<Positional<'d, 's>>],
        mut missing: usize,
    ) -> Result<(), KeyError> {
        self.budget.charge(slots.len())?;
        let mut reached: Option<ReachedArray<'d, 's>> = None;
        let mut bit = 1_u32;
        for (n, slot) in slots.iter_mut().enumerate() {
            if let Slot::Path(path) = *slot {
                let position = positions.get(n).copied().flatten();
                let (found, nested) = next(object, path, position, self.budget)?;
                match found {
                    None => {
                        *slot = Slot::Missing;
                        missing += 1;
                    }
                    Some(PathEnd { name, value: RawValue::Array(array), rest }) => {
                        *slot = rest.map_or(Slot::Elements, Slot::Path);
                        let reached = reached.get_or_insert(ReachedArray {
                            array,
                            name,
                            fields: 0,
                            is_single_value: false,
                        });
                        if reached.array.as_bytes().as_ptr() != array.as_bytes().as_ptr() {
                            let (first, second) = (reached.name.to_owned(), name.to_owned());
                            return Err(KeyError::ParallelArrays { first, second });
                        }
                        reached.fields |= bit;
                        reached.is_single_value |= nested;
                    }
                    Some(PathEnd { value, .. }) => *slot = Slot::Value(value),
                }
            }
            bit = bit.wrapping_shl(1);
        }
        match reached {
            Some(reached) => self.array(&reached, &slots, missing),
            None if self.sparse && missing == slots.len() => Ok(()),
            None => self.key(&slots),
        }
    }

    fn array(
        &mut self,
        reached: &ReachedArray<'d, 's>,
        slots: &[Slot<'d, 's>],
        missing: usize,
    ) -> Result<(), KeyError> {
        self.reject_if_hashed(reached.fields, slots)?;
        if reached.array.is_empty() {
            self.keys.multikey |= reached.fields;
            return self.element(RawValue::Undefined, slots, &[], missing);
        }
        let mut positions = Vec::with_capacity(slots.len());
        let mut each = false;
        let mut bit = 1_u32;
        for slot in slots {
            let through = reached.fields & bit != 0;
            let position = match slot {
                Slot::Path(path) if through => follow_position(reached.array, path, self.budget)?,
                _ => None,
            };
            if through && position.is_none() {
                self.keys.multikey |= bit;
                each = true;
            }
            positions.push(position);
            bit = bit.wrapping_shl(1);
        }
        if !each {
            // Every indexed path names a specific array position, so iterating over the elements
            // would only repeat the same keys.
            return self.element(RawValue::Null, slots, &positions, missing);
        }
        for element in reached.array {
            let item = self.budget.decode(element)?;
            let value = if reached.is_single_value { RawValue::Array(reached.array) } else { item };
            let inside = item.as_document().unwrap_or(RawDoc::EMPTY);
            self.within(value, inside, slots, &positions, missing)?;
        }
        Ok(())
    }

    fn element(
        &mut self,
        value: RawValue<'d>,
        slots: &[Slot<'d, 's>],
        positions: &[Option<Positional<'d, 's>>],
        missing: usize,
    ) -> Result<(), KeyError> {
        self.within(value, RawDoc::EMPTY, slots, positions, missing)
    }

    /// Generates the keys for one array element. Index fields whose paths end at the array take the
    /// element's value; other paths continue into the given subdocument.
    fn within(
        &mut self,
        value: RawValue<'d>,
        inside: RawDoc<'d>,
        slots: &[Slot<'d, 's>],
        positions: &[Option<Positional<'d, 's>>],
        missing: usize,
    ) -> Result<(), KeyError> {
        let slots: Vec<_> = slots
            .iter()
            .map(|slot| match slot {
                Slot::Elements => Slot::Value(value),
                Slot::Path(_) | Slot::Value(_) | Slot::Missing => *slot,
            })
            .collect();
        // Each call descends one level into the document, so recursion is bounded by the document
        // depth.
        self.object(inside, slots, positions, missing)
    }

    fn key(&mut self, slots: &[Slot<'d, 's>]) -> Result<(), KeyError> {
        let (fields, order) = (self.fields, self.order);
        let values = fields.iter().zip(slots).map(|(field, slot)| match slot {
            Slot::Value(value) => (field, *value),
            Slot::Path(_) | Slot::Elements | Slot::Missing => (field, RawValue::Null),
        });
        let collated =
            self.budget.before_encoding(order, values.clone().map(|(_, value)| value))?;
        let write = |out: &mut Vec<u8>| {
            for (position, (field, value)) in values.clone().enumerate() {
                let key = collated.get(position).map_or(value, CollatedValue::value);
                encode_field(out, field.order, key);
            }
        };
        if let Some(target) = &mut self.target
            && target.values.is_none()
        {
            let mut key = Vec::new();
            write(&mut key);
            if key == target.key {
                let mut found = DocBuilder::new();
                for (field, value) in values.clone() {
                    found.append(&field.path, value);
                }
                *target.values = Some(found.finish());
            }
        }
        self.keys.push(self.budget, write)?;
        // The BSON types of the values are needed only for covered queries. Multikey entries cannot
        // cover a query, so record the types only if there are no arrays.
        if let Some(id_type) = self.id_type.filter(|_| self.keys.multikey == 0) {
            let types = slots.iter().map(|slot| match slot {
                Slot::Value(value) => value_type(*value),
                Slot::Path(_) | Slot::Elements | Slot::Missing => MISSING_TYPE,
            });
            self.keys.record_types(types.chain([id_type]));
        }
        Ok(())
    }

    /// Called when a path reaches an array. Fails if the index is hashed. `fields` is a bit mask of
    /// the index fields whose paths reach the array.
    fn reject_if_hashed(&self, fields: u32, slots: &[Slot<'d, 's>]) -> Result<(), KeyError> {
        if self.fields.iter().all(|field| field.order != FieldOrder::Hashed) {
            return Ok(());
        }
        let first = fields.trailing_zeros() as usize;
        let path = self.fields.get(first).map_or("", |field| field.path.as_ref());
        let beyond = match slots.get(first) {
            Some(Slot::Path(rest)) => rest.len().saturating_add(1),
            _ => 0,
        };
        let path = path.get(..path.len().saturating_sub(beyond)).unwrap_or(path);
        Err(KeyError::HashedArray { path: path.to_owned() })
    }
}

/// Resolves `path` in an array element. Fails if the path's first component is both an array index
/// and a field of the element.
fn next<'d, 'p>(
    object: RawDoc<'d>,
    path: &'p str,
    position: Option<Positional<'d, 'p>>,
    budget: &mut KeyBudget,
) -> Result<(Option<PathEnd<'d, 'p>>, bool), KeyError> {
    let Some(Positional { found, nested }) = position else {
        return Ok((follow(object, path, budget)?, false));
    };
    let (name, _) = split(path);
    if budget.field(object, name)?.is_some() {
        return Err(KeyError::AmbiguousField { field: name.to_owned() });
    }
    Ok((found, nested))
}
