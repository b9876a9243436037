//! Stores time series in column blocks ([`quire_time_series::column_block`]).
//!
//! Measurements are ordinary rows with ordinary index entries. Neighbouring entries are nearly
//! identical, so a few hundred are compressed into one value, a column block, which is stored under
//! the key of its last entry. Rows and each index form their own blocks.
//!
//! ```text
//!  key     a1  a2  a3 … a900       b1  b2
//!  stored               ▓ a900     ░   ░     a block, then newer single entries
//! ```
//!
//! Rows are keyed by series and time ([`MeasurementKey`]), and a block never spans two series. The
//! newest rows of each series therefore stay single entries until they fill a block, however the
//! series interleave. A block of rows also has a summary ([`crate::BlockSummary`]).
//!
//! No other key is stored within a block's key range. A write into that range rewrites the block,
//! and a read finds an entry by seeking to the next stored key. A write whose block is not cached, or
//! would take too long to rewrite, is stored apart and merged later (see [`deferred`]).
//!
//! Write batches are compressed just before they reach the storage engine, and reads are expanded
//! as they leave it, so only time series scans see blocks. That includes the copy-on-write code
//! ([`crate::layers`]), so named snapshots stay compressed. Block boundaries depend on batching and
//! may differ between members; the logical contents do not.

mod block_cache;
pub(crate) mod deferred;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use block_cache::DecodedBlockCache;
pub(crate) use reader::{ColumnBlockReader, StoredKeys};
pub(crate) use writer::{compress_batch, merge_deferred};

use crate::layers::KeyLayer;
use quire_engine::{EngineError, Space};
use quire_keys::skip_value;
use quire_records::codec::MalformedRecord;
use quire_time_series::MeasurementKey;
use std::collections::BTreeSet;

pub(crate) type BlockLayers = BTreeSet<KeyLayer>;

/// Returns the collection or index that `key` belongs to, if it is stored in column blocks.
fn block_layer(block_layers: &BlockLayers, space: Space, key: &[u8]) -> Option<KeyLayer> {
    let (layer, _) = KeyLayer::of(space, key)?;
    block_layers.contains(&layer).then_some(layer)
}

/// Returns the prefix of `key` that all entries of its block must share: the series of a row, or
/// the first field of an entry in a compound index, which is usually the meta field.
fn partition(layer: KeyLayer, key: &[u8]) -> &[u8] {
    const ID_BYTES: usize = size_of::<u32>();
    let end = match layer {
        KeyLayer::Rows(_) => key.len().checked_sub(MeasurementKey::SUFFIX_BYTES),
        KeyLayer::Entries(_) => {
            let first_field = key.get(ID_BYTES..).and_then(skip_value);
            let end = first_field.map(|bytes| ID_BYTES + bytes);
            end.filter(|end| end + MeasurementKey::BYTES < key.len())
        }
    };
    key.get(..end.unwrap_or(0).max(ID_BYTES)).unwrap_or(key)
}

pub(crate) fn corrupt_block(key: &[u8], why: MalformedRecord) -> EngineError {
    EngineError::Corruption(format!(
        "corrupt block of columnar data ending at key {key:02x?}: {why}"
    ))
}
