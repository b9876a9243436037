//! The keys that a document has in an index.
//!
//! Owns the encoded fields of index keys; where they are stored is the key space's business. Used by
//! apply for every write, by the leader for unique constraints and by validation, so that all three
//! agree by construction. Pure: the same document and index give the same keys on every node.
//!
//! | kind | file | a key is |
//! |---|---|---|
//! | plain, hashed | `expand` | the values of the fields |
//! | wildcard | `wildcard` | the path of one field of the document, and its value |
//! | text | `text` | one word of its texts, and what it counts |
//! | sphere, plane | `place` | a cell in which one of its places is |

mod beside;
mod budget;
mod expand;
mod path;
mod place;
#[cfg(test)]
mod tests;
mod text;
mod wildcard;

pub use budget::{KEY_COST_MAX, KeyGenerator};

use crate::Index;
use crate::row_reference::RowReference;
use budget::KeyBudget;
use quire_bson::{DocBuf, RawDoc};
use quire_geometry::GeometryError;
use quire_keys::{IndexKind, IndexSpec};
use quire_text::TextError;

/// The cost of generating and sorting a key, besides its bytes.
const KEY_COST: usize = 8;

/// Why a document cannot be indexed. The text is what clients read. The leader rejects the write, so
/// a member that meets such a document while applying reports corruption.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// Two fields of the index hold arrays, whose product would have to be indexed. Code 171.
    #[error("cannot index parallel arrays [{second}] [{first}]")]
    ParallelArrays { first: String, second: String },
    /// A numeric path component fits both a position of an array and a field of its elements.
    /// Code 16746.
    #[error(
        "Ambiguous field name found in array (do not use numeric field names in embedded elements \
         in an array), field: '{field}'"
    )]
    AmbiguousField { field: String },
    /// Code 16766.
    #[error("hashed indexes do not currently support array values. Found array at path: {path}")]
    HashedArray { path: String },
    /// A field beside the words of a text index holds an array. Code 201.
    #[error("Field '{path}' of text index contains an array in document")]
    ArrayBesideText { path: String },
    #[error(transparent)]
    Text(#[from] TextError),
    /// A value is no place on the sphere. Code 16755.
    #[error("Can't extract geo keys: {0}")]
    NoPlace(GeometryError),
    /// A value is no place on the plane. Code 13026.
    #[error("geo values must be 'legacy coordinate pairs' for 2d indexes: {0}")]
    NoPair(GeometryError),
    /// Code 16804.
    #[error("location object expected, location array not in correct format")]
    NoPairs,
    /// A place lies beyond what the index has of the plane. Code 13027.
    #[error("point not in interval of {ends}")]
    PlaceBeyond { ends: String },
    /// Code 388.
    #[error(
        "the index entries of one document may take at most {} MiB in all indexes together; each \
         entry contains the indexed values and the _id",
        KEY_COST_MAX >> 20
    )]
    TooLarge,
    /// See [`KeyGenerator::interruptible`].
    #[error("operation was interrupted")]
    Interrupted,
}

/// The different keys of one document in one index, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexKeys {
    bytes: Vec<u8>,
    spans: Vec<(usize, usize)>,
    multikey: u32,
    /// Where `bytes` have the types.
    types: (usize, usize),
}

impl IndexKeys {
    /// The encoded fields of each key, ascending, no two alike.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.spans.iter().map(|&(start, end)| &self.bytes[start..end])
    }

    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// True when the document is not in the index (sparse, or nothing to index).
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        let at = |&(start, end): &(usize, usize)| &self.bytes[start..end];
        self.spans.binary_search_by(|span| at(span).cmp(key)).is_ok()
    }

    /// One bit for each field on whose path the document has an array.
    pub fn multikey(&self) -> u32 {
        self.multikey
    }

    /// What the only key does not say of its document: the type of each value, as [`quire_keys::value_type`] has
    /// it, and behind them that of the `_id`. Empty where fields have arrays, and in other than plain indexes.
    pub fn types(&self) -> &[u8] {
        &self.bytes[self.types.0..self.types.1]
    }

    fn note_types(&mut self, types: impl Iterator<Item = u8>) {
        let start = self.bytes.len();
        self.bytes.extend(types);
        self.types = (start, self.bytes.len());
    }

    /// Adds the key whose bytes `write` appends, unless it equals the one before.
    fn push(
        &mut self,
        budget: &mut KeyBudget,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), KeyError> {
        let start = self.bytes.len();
        write(&mut self.bytes);
        let end = self.bytes.len();
        budget.charge(KEY_COST + end - start)?;
        let last = self.spans.last().and_then(|&(start, end)| self.bytes.get(start..end));
        if last.is_some_and(|last| Some(last) == self.bytes.get(start..end)) {
            self.bytes.truncate(start);
        } else {
            self.spans.push((start, end));
        }
        Ok(())
    }

    fn sort(&mut self) {
        if self.spans.len() > 1 {
            let bytes = &self.bytes;
            let at = |span: (usize, usize)| &bytes[span.0..span.1];
            self.spans.sort_unstable_by(|a, b| at(*a).cmp(at(*b)));
            self.spans.dedup_by(|a, b| at(*a) == at(*b));
        }
    }
}

/// The keys of `doc` in `index` alone, ignoring its partial filter. Code that writes entries must use a
/// [`KeyGenerator`], which also counts the row key and the other indexes.
pub fn keys_of(index: &Index, doc: RawDoc<'_>) -> Result<IndexKeys, KeyError> {
    KeyGenerator::new(doc, 0).keys(index)
}

fn add_keys(
    spec: &IndexSpec,
    doc: RawDoc<'_>,
    keys: &mut IndexKeys,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    match &spec.kind {
        IndexKind::Plain => expand::expand(spec, doc, keys, budget),
        IndexKind::Wildcard(scope) => wildcard::add(spec, scope, doc, keys, budget),
        IndexKind::Text(rules) => text::add(spec, rules, doc, keys, budget),
        IndexKind::Sphere => place::add(spec, &place::on_sphere, doc, keys, budget),
        IndexKind::Plane(grid) => {
            let cells: &place::AddCells<'_> =
                &|value, cells, budget| place::on_plane(grid, value, cells, budget);
            place::add(spec, cells, doc, keys, budget)
        }
        IndexKind::Unknown => Ok(()),
    }
}

/// The values from which `doc` has this key in the index, each under its field's path: of an array the
/// element. `None` when it has no such key.
pub fn values_of(index: &Index, doc: RawDoc<'_>, key: &[u8]) -> Option<DocBuf> {
    expand::values(&index.spec, doc, key)
}

/// Splits an index entry (the key without the index's id) into its encoded fields and what it says of
/// the row; `None` for bytes that are no entry of this index.
pub(crate) fn split_entry<'a>(
    index: &Index,
    entry: &'a [u8],
) -> Option<(&'a [u8], RowReference<'a>)> {
    let mut end = 0_usize;
    for _ in &index.spec.fields {
        end = end.checked_add(quire_keys::skip_value(entry.get(end..)?)?)?;
    }
    let (fields, reference) = entry.split_at_checked(end)?;
    Some((fields, RowReference::decode(reference)))
}
