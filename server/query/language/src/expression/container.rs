//! Computed arrays and objects, and iteration over arrays and objects in any representation.

use super::datum::Datum;
use super::memory::{self, ELEMENT_BYTES};
use crate::limits::abort::on_checkpoint;
use hashbrown::HashMap;
use quire_bson::{ArrayBuilder, Bson, DocBuilder, Elements};
use quire_errors::Result;
use std::borrow::Cow;
use std::rc::Rc;
use std::slice;

pub(super) type Field<'a> = (Cow<'a, str>, Datum<'a>);
pub(super) type ComputedArray<'a> = Container<Datum<'a>>;
pub(super) type ComputedObject<'a> = Container<Field<'a>>;

/// The entries of an array or object, none of which is missing. Its size and depth are checked as
/// it grows.
#[derive(Clone, Debug)]
pub struct Container<T> {
    entries: Vec<T>,
    bytes: usize,
    levels: usize,
}

impl<T> Container<T> {
    pub(super) fn with_capacity(entries: usize) -> Container<T> {
        Container { entries: Vec::with_capacity(entries), bytes: 0, levels: 1 }
    }

    pub(super) fn entries(&self) -> &[T] {
        &self.entries
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn levels(&self) -> usize {
        self.levels
    }

    /// Accounts for a new value with a name of the given length. Returns the bytes added.
    #[inline]
    fn count(&mut self, value: &Datum<'_>, name: usize) -> Result<usize> {
        let bytes = value.bytes().saturating_add(ELEMENT_BYTES + name);
        self.grow(bytes, value.levels() + 1).map(|()| bytes)
    }

    #[inline]
    fn grow(&mut self, bytes: usize, levels: usize) -> Result<()> {
        self.bytes = self.bytes.saturating_add(bytes);
        self.levels = self.levels.max(levels);
        if self.levels > memory::LEVELS_MAX {
            return Err(memory::too_deep());
        }
        memory::check(self.bytes, "the expression")
    }
}

impl<'a> ComputedArray<'a> {
    pub(super) fn collect(items: impl Iterator<Item = Datum<'a>>) -> Result<Datum<'a>> {
        let mut array = ComputedArray::with_capacity(items.size_hint().0);
        for item in items {
            array.push(item)?;
        }
        Ok(array.finish())
    }

    /// Appends an element, or null if it is missing. Returns the bytes added.
    #[inline]
    pub(super) fn push(&mut self, item: Datum<'a>) -> Result<usize> {
        let bytes = self.count(&item, 0)?;
        self.entries.push(if matches!(item, Datum::Missing) { Datum::NULL } else { item });
        Ok(bytes)
    }

    /// Appends the elements of an array. Returns false if the value is not one.
    pub(super) fn extend(&mut self, array: &Datum<'a>) -> Result<bool> {
        if let Datum::Array(array) = array {
            self.grow(array.bytes, array.levels)?;
            self.entries.extend_from_slice(&array.entries);
            return Ok(true);
        }
        let Some(mut items) = array.items() else { return Ok(false) };
        items.try_for_each(|item| self.push(item).map(drop)).map(|()| true)
    }

    pub(super) fn finish(self) -> Datum<'a> {
        Datum::Array(Rc::new(self))
    }

    pub(super) fn write(&self, out: &mut ArrayBuilder) {
        self.entries.iter().for_each(|item| item.push_to(out));
    }
}

impl<'a> ComputedObject<'a> {
    /// Appends a field with a new name, unless its value is missing. Returns the bytes added.
    #[inline]
    pub(super) fn push(&mut self, name: Cow<'a, str>, value: Datum<'a>) -> Result<usize> {
        if matches!(value, Datum::Missing) {
            return Ok(0);
        }
        let bytes = self.count(&value, name.len())?;
        self.entries.push((name, value));
        Ok(bytes)
    }

    pub(super) fn finish(self) -> Datum<'a> {
        Datum::Object(Rc::new(self))
    }

    pub(super) fn write(&self, out: &mut DocBuilder) {
        self.entries.iter().for_each(|(name, value)| value.append_to(name, out));
    }
}

/// The number of names that are found by linear search before a hash table is built.
const SEARCHES_MAX: usize = 32;

/// Builds an object in which a repeated name overwrites the earlier value and keeps its position.
pub(super) struct ObjectMerger<'a> {
    object: ComputedObject<'a>,
    searches: usize,
    positions: Option<HashMap<Cow<'a, str>, usize>>,
}

impl<'a> ObjectMerger<'a> {
    pub(super) fn new() -> ObjectMerger<'a> {
        ObjectMerger { object: ComputedObject::with_capacity(8), searches: 0, positions: None }
    }

    /// Adds the fields of an object. Returns false if the value is not one.
    pub(super) fn merge(&mut self, object: &Datum<'a>) -> Result<bool> {
        if let Datum::Object(first) = object
            && self.object.entries.is_empty()
        {
            self.object = Container::clone(first);
            return Ok(true);
        }
        let Some(mut fields) = object.fields() else { return Ok(false) };
        fields.try_for_each(|(name, value)| self.insert(name, value)).map(|()| true)
    }

    /// Sets a field to a value that is not missing.
    pub(super) fn insert(&mut self, name: Cow<'a, str>, value: Datum<'a>) -> Result<()> {
        let entries = &mut self.object.entries;
        self.searches += 1;
        let at = if self.searches <= SEARCHES_MAX {
            entries.iter().position(|(known, _)| *known == name)
        } else {
            let index = || entries.iter().map(|(name, _)| name.clone()).zip(0..).collect();
            Some(
                *self
                    .positions
                    .get_or_insert_with(index)
                    .entry(name.clone())
                    .or_insert(entries.len()),
            )
        };
        let Some((_, old)) = at.and_then(|at| entries.get_mut(at)) else {
            return self.object.push(name, value).map(drop);
        };
        let (bytes, levels) = (value.bytes(), value.levels() + 1);
        let old = std::mem::replace(old, value);
        self.object.bytes = self.object.bytes.saturating_sub(old.bytes());
        self.object.grow(bytes, levels)
    }

    pub(super) fn finish(mut self) -> Datum<'a> {
        // A value that was overwritten may have been the deepest.
        let levels = self.object.entries.iter().map(|(_, value)| value.levels()).max();
        self.object.levels = levels.unwrap_or(0) + 1;
        self.object.finish()
    }
}

/// The elements of an array.
#[derive(Clone)]
pub(super) enum Items<'s, 'a> {
    Raw(Elements<'a>),
    Decoded(slice::Iter<'a, Bson>),
    Computed(slice::Iter<'s, Datum<'a>>),
}

impl<'s, 'a> Items<'s, 'a> {
    /// Returns an operator's operands. A single array operand is treated as the list of operands.
    pub(super) fn of_operands(operands: &'s [Datum<'a>]) -> Items<'s, 'a> {
        let single = if let [single] = operands { single.items() } else { None };
        single.unwrap_or_else(|| Items::Computed(operands.iter()))
    }
}

impl<'a> Iterator for Items<'_, 'a> {
    type Item = Datum<'a>;

    #[inline]
    fn next(&mut self) -> Option<Datum<'a>> {
        on_checkpoint();
        match self {
            Items::Raw(items) => items.next().map(|item| Datum::Raw(item.value())),
            Items::Decoded(items) => items.next().map(|item| Datum::of(Some(item))),
            Items::Computed(items) => items.next().cloned(),
        }
    }

    fn nth(&mut self, n: usize) -> Option<Datum<'a>> {
        match self {
            Items::Raw(items) => items.nth(n).map(|item| Datum::Raw(item.value())),
            Items::Decoded(items) => items.nth(n).map(|item| Datum::of(Some(item))),
            Items::Computed(items) => items.nth(n).cloned(),
        }
    }

    fn count(self) -> usize {
        match self {
            Items::Raw(items) => items.count(),
            Items::Decoded(items) => items.len(),
            Items::Computed(items) => items.len(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        match self {
            Items::Raw(items) => items.size_hint(),
            Items::Decoded(items) => items.size_hint(),
            Items::Computed(items) => items.size_hint(),
        }
    }
}

/// The fields of an object.
pub(super) enum Fields<'s, 'a> {
    Raw(Elements<'a>),
    Decoded(Box<dyn Iterator<Item = (&'a String, &'a Bson)> + 'a>),
    Computed(slice::Iter<'s, Field<'a>>),
}

impl<'a> Iterator for Fields<'_, 'a> {
    type Item = Field<'a>;

    #[inline]
    fn next(&mut self) -> Option<Field<'a>> {
        on_checkpoint();
        match self {
            Fields::Raw(fields) => {
                fields.next().map(|it| (it.key().into(), Datum::Raw(it.value())))
            }
            Fields::Decoded(fields) => {
                fields.next().map(|(name, value)| (name.into(), Datum::of(Some(value))))
            }
            Fields::Computed(fields) => fields.next().cloned(),
        }
    }
}
