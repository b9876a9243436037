//! Column blocks: compressed storage for time series.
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
//! No other key is stored within a block's key range. A write into that range rewrites the block,
//! and a read finds an entry by seeking to the next stored key.
//!
//! Write batches are compressed just before they reach the storage engine, and reads are expanded
//! as they leave it, so other code never sees blocks. That includes the copy-on-write code
//! ([`crate::layers`]), so named snapshots stay compressed. Block boundaries depend on batching and
//! may differ between members; the logical contents do not.

mod columns;
mod encoding;
mod reader;
mod scaled_doubles;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use encoding::DecodedBlockCache;
pub(crate) use reader::{ColumnBlockReader, StoredKeys};
pub(crate) use writer::compress_batch;

use crate::codec::MalformedRecord;
use crate::layers::KeyLayer;
use quire_engine::{EngineError, Space};
use std::collections::BTreeSet;

pub(crate) type BlockLayers = BTreeSet<KeyLayer>;

/// The first byte of a column block. No row, index entry or tombstone starts with it; index entries
/// start with a value type ([`quire_keys::value_type`]).
const BLOCK_MARKER: u8 = 0x40;

type KeyValue<'a> = (&'a [u8], &'a [u8]);

fn is_block(value: &[u8]) -> bool {
    value.first() == Some(&BLOCK_MARKER)
}

/// Returns the collection or index that `key` belongs to, if it is stored in column blocks.
fn block_layer(block_layers: &BlockLayers, space: Space, key: &[u8]) -> Option<KeyLayer> {
    let (layer, _) = KeyLayer::of(space, key)?;
    block_layers.contains(&layer).then_some(layer)
}

fn corrupt_block(key: &[u8], why: MalformedRecord) -> EngineError {
    EngineError::Corruption(format!(
        "corrupt block of columnar data ending at key {key:02x?}: {why}"
    ))
}
