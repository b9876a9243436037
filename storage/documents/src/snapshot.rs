//! Raft snapshots (initial sync): copies the whole state from one store to another in chunks.
//!
//! A snapshot is a stream of logical keys and values, so it is independent of the storage engine.
//! An on-disk marker keeps an incomplete snapshot from being used. The receiver passes through
//! these states, each durable before the next begins:
//!
//!
//! | marker | applied log position | data |
//! |---|---|---|
//! | none | the receiver's own | complete |
//! | installing | none | partial, not visible |
//! | installed | the snapshot's | complete, but the Raft log has yet to be reset |

mod base_backup;
mod chunk;
mod cursor;
mod export;
mod install;
#[cfg(test)]
mod tests;

pub use base_backup::{BaseChunk, BaseExport};
pub(crate) use install::SnapshotInstallState;

use quire_keys::{Key, KeySpace};

/// Returns whether a storage key is included in a Raft snapshot's data. Keys that describe only the
/// local store are not. The applied log position is sent separately, because writing it completes
/// the installation.
fn is_snapshot_key(space: KeySpace, key: &[u8]) -> bool {
    !matches!(
        Key::decode(space, key),
        Some(Key::FormatVersion | Key::Applied | Key::InstallProgress)
    )
}
