//! Sort key encoding from raw BSON.
//!
//! For arrays, every combination that a compound index would store is considered, and the smallest
//! in pattern order becomes the key.

use super::{SortPattern, SortSource};
use crate::document::field_path::array_index;
use crate::document::row::PipelineRow;
use crate::limits::interruption::checkpoint;
use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};

/// How far the path of one sort pattern field has been followed into a document.
#[derive(Clone, Copy)]
enum Cursor<'a, 'p> {
    Value(RawValue<'a>),
    /// The subdocument reached so far, and the rest of the path, which is not empty.
    Inside(RawDoc<'a>, &'p [String]),
    Array(RawDoc<'a>, &'p [String]),
}

impl<'a> Cursor<'a, '_> {
    fn value(self) -> RawValue<'a> {
        if let Cursor::Value(value) = self { value } else { RawValue::Null }
    }
}

pub(super) fn write(sort: &SortPattern, row: PipelineRow<'_>, out: &mut Vec<u8>) -> Result<()> {
    let start = out.len();
    for (source, (_, direction)) in sort.sources.iter().zip(&sort.fields) {
        let Cursor::Value(value) = follow(begin(row, source)) else {
            // The sort path reaches an array, so use the slower method that picks the smallest key
            // among the array's elements.
            out.truncate(start);
            return write_smallest(sort, row, out);
        };
        append(sort, value, *direction, out);
    }
    Ok(())
}

fn begin<'a, 'p>(row: PipelineRow<'a>, source: &'p SortSource) -> Cursor<'a, 'p> {
    match source {
        SortSource::Path(path) => Cursor::Inside(row.doc, path),
        SortSource::Metadata(name) => Cursor::Value(row.meta.get(name).unwrap_or(RawValue::Null)),
    }
}

fn append(sort: &SortPattern, value: RawValue<'_>, direction: i32, out: &mut Vec<u8>) {
    let key = sort.order.key(value);
    if direction < 0 {
        quire_keys::encode_value_descending(out, key.value());
    } else {
        quire_keys::encode_value(out, key.value());
    }
}

fn write_smallest(sort: &SortPattern, row: PipelineRow<'_>, out: &mut Vec<u8>) -> Result<()> {
    expand(&cursors(sort, row), &mut Best::appending_to(out, sort))
}

fn cursors<'a, 'p>(sort: &'p SortPattern, row: PipelineRow<'a>) -> Vec<Cursor<'a, 'p>> {
    sort.sources.iter().map(|source| follow(begin(row, source))).collect()
}

/// Returns the values that make up a row's sort key.
pub(super) fn values<'a>(sort: &SortPattern, row: PipelineRow<'a>) -> Result<Vec<RawValue<'a>>> {
    let mut key = Vec::new();
    let mut best = Best { values: Some(Vec::new()), ..Best::appending_to(&mut key, sort) };
    expand(&cursors(sort, row), &mut best)?;
    Ok(best.values.unwrap_or_default())
}

/// Keeps the smallest of a document's candidate sort keys at the end of `out`.
struct Best<'b, 'a> {
    sort: &'b SortPattern,
    start: usize,
    out: &'b mut Vec<u8>,
    scratch: Vec<u8>,
    found: bool,
    values: Option<Vec<RawValue<'a>>>,
}

impl<'b, 'a> Best<'b, 'a> {
    fn appending_to(out: &'b mut Vec<u8>, sort: &'b SortPattern) -> Best<'b, 'a> {
        Best { sort, start: out.len(), out, scratch: Vec::new(), found: false, values: None }
    }

    fn offer(&mut self, cursors: &[Cursor<'a, '_>]) {
        self.scratch.clear();
        // The first key, usually the only one, is written directly to the output.
        let target = if self.found { &mut self.scratch } else { &mut *self.out };
        for (cursor, (_, direction)) in cursors.iter().zip(&self.sort.fields) {
            append(self.sort, cursor.value(), *direction, target);
        }
        let is_better =
            self.found && self.out.get(self.start..).is_some_and(|best| self.scratch[..] < *best);
        if is_better {
            self.out.truncate(self.start);
            self.out.extend_from_slice(&self.scratch);
        }
        if let Some(values) = &mut self.values
            && (is_better || !self.found)
        {
            *values = cursors.iter().map(|cursor| cursor.value()).collect();
        }
        self.found = true;
    }
}

/// Finds the smallest sort key over all combinations of a document's array elements. The longest
/// sort path bounds the recursion depth.
fn expand<'a>(cursors: &[Cursor<'a, '_>], best: &mut Best<'_, 'a>) -> Result<()> {
    let mut shared: Option<RawDoc<'a>> = None;
    for cursor in cursors {
        if let Cursor::Array(array, _) = cursor {
            if shared.is_some_and(|known| known.as_bytes().as_ptr() != array.as_bytes().as_ptr()) {
                return Err(CommandError::bad_value(
                    "cannot sort with keys that are parallel arrays",
                ));
            }
            shared = Some(*array);
        }
    }
    let Some(array) = shared else {
        best.offer(cursors);
        return Ok(());
    };
    if array.is_empty() {
        let chosen: Vec<_> = cursors.iter().map(|cursor| choose(*cursor, None)).collect();
        return expand(&chosen, best);
    }
    let mut chosen = Vec::with_capacity(cursors.len());
    for element in array {
        checkpoint()?;
        chosen.clear();
        let value = Some(element.value());
        chosen.extend(cursors.iter().map(|cursor| choose(*cursor, value)));
        expand(&chosen, best)?;
    }
    Ok(())
}

/// Advances a sort path that has reached an array to one of the array's elements. `element` is
/// `None` if the array is empty.
fn choose<'a, 'p>(cursor: Cursor<'a, 'p>, element: Option<RawValue<'a>>) -> Cursor<'a, 'p> {
    match (cursor, element) {
        (Cursor::Array(_, []), Some(value)) => Cursor::Value(value),
        (Cursor::Array(_, []), None) => Cursor::Value(RawValue::Undefined),
        (Cursor::Array(_, rest), Some(RawValue::Document(doc))) => {
            follow(Cursor::Inside(doc, rest))
        }
        (Cursor::Array(..), _) => Cursor::Value(RawValue::Null),
        (other, _) => other,
    }
}

/// Follows a sort path through nested documents and numeric array indexes, until it reaches a value
/// or an array whose elements must each be tried.
fn follow<'a, 'p>(cursor: Cursor<'a, 'p>) -> Cursor<'a, 'p> {
    let Cursor::Inside(mut doc, mut path) = cursor else {
        return cursor;
    };
    while let [name, rest @ ..] = path {
        let Some(mut value) = doc.get(name) else {
            return Cursor::Value(RawValue::Null);
        };
        path = rest;
        while let RawValue::Array(array) = value {
            let at = path.first().and_then(|name| array_index(name)).and_then(|n| array.nth(n));
            let (Some(element), [_, rest @ ..]) = (at, path) else {
                return Cursor::Array(array, path);
            };
            value = element.value();
            path = rest;
            // If the path ends in a numeric index that selects a nested array, that array is
            // treated as a single value, as it is in an index.
            if let (RawValue::Array(selected), []) = (value, path) {
                return Cursor::Value(if selected.is_empty() {
                    RawValue::Undefined
                } else {
                    value
                });
            }
        }
        match (value, path) {
            (value, []) => return Cursor::Value(value),
            (RawValue::Document(inner), _) => doc = inner,
            _ => return Cursor::Value(RawValue::Null),
        }
    }
    Cursor::Value(RawValue::Document(doc))
}
