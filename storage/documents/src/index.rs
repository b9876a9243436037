//! Index key generation.
//!
//! Apply, the leader's unique checks and validation all use this code, so they agree by
//! construction. It is deterministic on every member.
//!
//! | index type | a key holds |
//! |---|---|
//! | regular, hashed | the values of the indexed fields |
//! | wildcard | one field's path and value |
//! | text | one term and its score |
//! | 2dsphere, 2d | one cell that covers a geometry |

mod budget;
mod compound;
mod entry;
mod expansion;
mod geospatial;
mod path;
#[cfg(test)]
mod tests;
mod text;
mod wildcard;

pub use budget::{KEY_COST_MAX, KeyGenerator};
pub use entry::IndexEntry;

use crate::Index;
use budget::KeyBudget;
use quire_bson::{DocBuf, RawDoc};
use quire_geometry::GeometryError;
use quire_keys::{IndexKind, IndexSpec};
use quire_text_index::TextError;

/// Fixed cost of generating and sorting one index key, in bytes. It is added to the key's size when
/// charging the document's key generation budget.
const KEY_COST: usize = 8;

/// Reserved for each key, so that encoding a usual key and its types allocates only once.
const USUAL_KEY_BYTES: usize = 64;

/// Why a document cannot be indexed. Clients see the message. The leader rejects such a write, so
/// during apply this error means corruption.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// Indexing fails with code 171 because two indexed fields hold different arrays, which would
    /// need their Cartesian product.
    #[error("cannot index parallel arrays [{second}] [{first}]")]
    ParallelArrays { first: String, second: String },
    /// Indexing fails with code 16746 because a numeric path component matches both an array
    /// position and a field of its elements.
    #[error(
        "Ambiguous field name found in array (do not use numeric field names in embedded elements \
         in an array), field: '{field}'"
    )]
    AmbiguousField { field: String },
    /// Indexing fails with code 16766 because a hashed index field holds an array.
    #[error("hashed indexes do not currently support array values. Found array at path: {path}")]
    HashedArray { path: String },
    /// Indexing fails with code 201 because a non-text field of a compound text index holds an
    /// array.
    #[error("Field '{path}' of text index contains an array in document")]
    ArrayInTextIndex { path: String },
    #[error(transparent)]
    Text(#[from] TextError),
    /// Indexing fails with code 16755 because a value is not a valid geometry for a 2dsphere index.
    #[error("Can't extract geo keys: {0}")]
    InvalidGeometry(GeometryError),
    /// Indexing fails with code 13026 because a value is not a valid coordinate pair for a 2d
    /// index.
    #[error("geo values must be 'legacy coordinate pairs' for 2d indexes: {0}")]
    InvalidCoordinatePair(GeometryError),
    /// Indexing fails with code 16804 because a 2d index field holds a malformed location array.
    #[error("location object expected, location array not in correct format")]
    InvalidLocationArray,
    /// Indexing fails with code 13027 because a point is outside the bounds of a 2d index.
    #[error("point not in interval of {bounds}")]
    PointOutOfBounds { bounds: String },
    /// Indexing fails with code 388 because the document's index entries exceed [`KEY_COST_MAX`].
    #[error(
        "the index entries of one document must not exceed {} MiB across all indexes, or 1/32 of \
         the memory limit; each entry contains the indexed values and the record id, and the \
         work for long texts and complex shapes counts too",
        KEY_COST_MAX >> 20
    )]
    TooLarge,
    /// Indexing fails with code 388 because one key is too long for the memory limit.
    #[error(
        "an index key must not exceed {bytes_max} bytes; index a shorter value, or raise memory.limitGB"
    )]
    KeyTooLong { bytes_max: usize },
    /// Key generation was interrupted; see [`KeyGenerator::interruptible`].
    #[error("operation was interrupted")]
    Interrupted,
}

/// The sorted, distinct keys of one document in one index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexKeys {
    bytes: Vec<u8>,
    spans: Vec<(usize, usize)>,
    multikey: u32,
    /// The range within the key buffer that records the BSON types of the indexed values.
    types: (usize, usize),
}

impl IndexKeys {
    /// Returns the encoded keys in ascending order, without duplicates.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.spans.iter().map(|&(start, end)| &self.bytes[start..end])
    }

    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Returns whether the document has no entry in the index, as can happen in a sparse index.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        let at = |&(start, end): &(usize, usize)| &self.bytes[start..end];
        self.spans.binary_search_by(|span| at(span).cmp(key)).is_ok()
    }

    /// Returns a bit mask of the fields that have an array on their path.
    pub fn multikey(&self) -> u32 {
        self.multikey
    }

    /// Returns the BSON type ([`quire_keys::value_type`]) of each key value and then of `_id`,
    /// which covered queries need. Empty for multikey documents and special index types.
    pub fn types(&self) -> &[u8] {
        &self.bytes[self.types.0..self.types.1]
    }

    fn record_types(&mut self, types: impl Iterator<Item = u8>) {
        let start = self.bytes.len();
        self.bytes.extend(types);
        self.types = (start, self.bytes.len());
    }

    /// Calls `write` to append a key, and drops that key if it equals the previous one.
    fn push(
        &mut self,
        budget: &mut KeyBudget,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), KeyError> {
        let start = self.bytes.len();
        self.bytes.reserve(USUAL_KEY_BYTES);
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

/// Returns the keys of `doc` in `index`, ignoring its partial filter. Code that writes index
/// entries must use a [`KeyGenerator`] instead, which enforces the per-document size limit across
/// all indexes.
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
        IndexKind::Plain => expansion::expand(spec, doc, keys, budget),
        IndexKind::Wildcard(scope) => wildcard::add(spec, scope, doc, keys, budget),
        IndexKind::Text(rules) => text::add(spec, rules, doc, keys, budget),
        IndexKind::Sphere => {
            geospatial::add(spec, &geospatial::add_sphere_cells, doc, keys, budget)
        }
        IndexKind::Plane(grid) => {
            let cells: &geospatial::AddCells<'_> =
                &|value, cells, budget| geospatial::add_plane_cells(grid, value, cells, budget);
            geospatial::add(spec, cells, doc, keys, budget)
        }
        IndexKind::Unknown => Ok(()),
    }
}

/// Returns the values in `doc` from which the index key `key` was generated, as a document with one
/// field per indexed path. For an array, the value is the element that produced the key. Returns
/// `None` if `doc` does not produce the key.
pub fn values_of(index: &Index, doc: RawDoc<'_>, key: &[u8]) -> Option<DocBuf> {
    expansion::values(&index.spec, doc, key)
}
