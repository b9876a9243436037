//! Hashes of the replicated state, for comparing members.
//!
//! Backups and tests use the hash of the whole state; `dbHash` uses the per-collection hash.
//! Both are independent of the physical storage layout.

use crate::catalog::Collection;
use crate::checkpoints::checkpoint_while_skipping;
use crate::engine_keys::{key_range, space};
use crate::{Documents, ReadView};
use md5::{Digest, Md5};
use quire_bson::call_checkpoint_hook;
use quire_engine::{Direction, EngineError};
use quire_keys::{Key, KeySpace, Range};
use std::ops::ControlFlow;

const CHECK_INTERVAL_BYTES: usize = 1 << 20;

/// An MD5 digest, for comparing states. Not for security.
pub type StateHash = [u8; 16];

impl Documents {
    pub fn state_hash(&self) -> Result<StateHash, EngineError> {
        self.view().state_hash()
    }
}

impl ReadView {
    /// Hashes every key and value, including the log position and the configuration. Equal on all
    /// members that have applied the same entries, whether from the log or a snapshot.
    pub fn state_hash(&self) -> Result<StateHash, EngineError> {
        self.interruptible_state_hash(|_| Ok(()))
    }

    /// Like [`ReadView::state_hash`], but periodically passes the number of hashed bytes to `check`,
    /// and stops at its error.
    pub fn interruptible_state_hash<E: From<EngineError>>(
        &self,
        mut check: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<StateHash, E> {
        let (mut hash, mut bytes, mut checked_bytes) = (Md5::new(), 0, 0);
        for key_space in KeySpace::ALL {
            let (all, mut checked) = (key_range(&Range::ALL), Ok(()));
            self.reader().scan(space(key_space), all, Direction::Forward, &mut |key, value| {
                // The format version and the snapshot installation marker describe the local store,
                // not the replicated state, so they are not hashed. Deferred changes are hashed as the
                // rows and index entries that they produce.
                let own = Key::decode(key_space, key);
                if !matches!(
                    own,
                    Some(Key::FormatVersion | Key::InstallProgress | Key::DeferredChange { .. })
                ) {
                    hash.update([key_space.number()]);
                    for part in [key, value] {
                        hash.update((part.len() as u64).to_le_bytes());
                        hash.update(part);
                    }
                }
                bytes += key.len() + value.len();
                if bytes - checked_bytes >= CHECK_INTERVAL_BYTES {
                    (checked_bytes, checked) = (bytes, check(bytes));
                }
                if checked.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            checked?;
        }
        Ok(hash.finalize().into())
    }

    /// Hashes a collection's documents in `_id` order, or in insertion order if it is capped, as
    /// MongoDB does. The server interrupts it through the checkpoint hook.
    pub fn documents_hash(&self, collection: &Collection) -> Result<StateHash, EngineError> {
        let mut hash = Md5::new();
        let mut add = |_: &[u8], row: crate::Row<'_>| {
            call_checkpoint_hook();
            hash.update(row.doc.as_bytes());
            ControlFlow::Continue(())
        };

        let pass = &mut checkpoint_while_skipping;
        if collection.id_index().is_some() && collection.capped().is_none() {
            self.scan_by_id_yielding(collection, &Range::ALL, &mut add, pass)?;
        } else {
            self.scan_rows_yielding(
                collection.id,
                &Range::ALL,
                Direction::Forward,
                &mut add,
                pass,
            )?;
        }
        Ok(hash.finalize().into())
    }
}
