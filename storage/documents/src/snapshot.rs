//! Raft snapshots (initial sync): copies the whole state from one store to another in chunks.
//!
//! A snapshot is a stream of logical keys and values, so it is independent of the storage engine. A
//! marker keeps an incomplete one from being used. The receiver passes through these states, each
//! durable before the next begins:
//!
//! | marker | applied position | contents |
//! |---|---|---|
//! | none | its own | complete |
//! | installing | none | partial, not visible |
//! | installed | the snapshot's | complete, but the log has yet to be reset |

mod chunk;
mod export;
mod install;
#[cfg(test)]
mod tests;

pub(crate) use install::SnapshotInstallState;

use quire_keys::{Key, KeySpace};

/// Returns whether a key is sent as snapshot data. Store-local keys are not, and the applied
/// position is sent separately because writing it completes the installation.
fn is_snapshot_key(space: KeySpace, key: &[u8]) -> bool {
    !matches!(
        Key::decode(space, key),
        Some(Key::FormatVersion | Key::Applied | Key::InstallProgress)
    )
}
