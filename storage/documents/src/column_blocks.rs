//! Column blocks: compressed storage for time series.
//!
//! Measurements are ordinary rows with ordinary index entries. Neighbouring ones are nearly
//! identical, so a few hundred are compressed into one value, a column block, stored under the last
//! one's key. Rows and each index form their own blocks.
//!
//! ```text
//!  key     a1  a2  a3 … a900       b1  b2
//!  stored               ▓ a900     ░   ░     a block, then newer single entries
//! ```
//!
//! No other key is stored within a block's key range. A write into that range rewrites the block,
//! and a read finds an entry by seeking to the next stored key.
//!
//! Blocks are invisible above the engine boundary, where batches are compressed and reads expanded.
//! Block boundaries depend on batching and may differ between members; the logical contents do not.
//! Layers ([`crate::layers`]) sit above blocks, so named snapshots stay compressed.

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

/// The layers whose keys may be stored in column blocks.
pub(crate) type BlockLayers = BTreeSet<KeyLayer>;

/// The first byte of a column block. No row, index entry or tombstone starts with it; index entries
/// start with a value type ([`quire_keys::value_type`]).
const BLOCK_MARKER: u8 = 0x40;

/// A full key, including its id, and its value.
type KeyValue<'a> = (&'a [u8], &'a [u8]);

fn is_block(value: &[u8]) -> bool {
    value.first() == Some(&BLOCK_MARKER)
}

/// Returns the key's layer if that layer uses column blocks.
fn block_layer(block_layers: &BlockLayers, space: Space, key: &[u8]) -> Option<KeyLayer> {
    let (layer, _) = KeyLayer::of(space, key)?;
    block_layers.contains(&layer).then_some(layer)
}

fn corrupt_block(key: &[u8], why: MalformedRecord) -> EngineError {
    EngineError::Corruption(format!("corrupt column block ending at key {key:02x?}: {why}"))
}
