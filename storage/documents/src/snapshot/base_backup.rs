//! Exports the state for a base backup, and loads it again.
//!
//! Content-defined chunking: a hash of each key decides whether a chunk ends there. A range of keys
//! that has not changed therefore yields the same chunks in the next export, on any member.

use super::chunk::{pairs, put_pair};
use super::is_snapshot_key;
use crate::engine_keys::space;
use crate::machine::{fatal, retryable_error};
use crate::open::{put_applied, read_applied};
use crate::snapshot_mark::read_mark;
use crate::{Documents, ReadView};
use quire_engine::{Batch, Direction, Durability, EngineError, KeyRange, Read, Space};
use quire_keys::{Key, KeySpace};
use quire_log::{AppliedPosition, Completeness, Fatal, StateMachine, Term};
use quire_records::codec::BinaryWriter;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// An iterator over the encoded chunks of one state.
pub struct BaseExport {
    pub applied: AppliedPosition,
    pub view: ReadView,
    stored: Arc<dyn Read>,
    chunk_bytes: usize,
    spaces: &'static [KeySpace],
    /// The last exported key of the first of `spaces`.
    after: Option<Vec<u8>>,
}

impl BaseExport {
    fn read(&mut self, key_space: KeySpace) -> Result<Vec<u8>, EngineError> {
        let after = self.after.take();
        let lower = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let range = KeyRange { lower, upper: Bound::Unbounded };
        let (mut chunk, mut bytes, half) = (BinaryWriter::default(), 0, self.chunk_bytes / 2);
        self.stored.scan(space(key_space), range, Direction::Forward, &mut |key, value| {
            if is_snapshot_key(key_space, key) {
                put_pair((key_space, key, value), &mut chunk);
                let size = key.len() + value.len();
                bytes += size;
                if bytes >= half && (key_hash(key) % half < size || bytes >= 8 * half) {
                    self.after = Some(key.to_vec());
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        })?;
        Ok(chunk.finish())
    }
}

/// The multiplication removes the patterns that a CRC has on consecutive keys.
fn key_hash(key: &[u8]) -> usize {
    (u64::from(crc32c::crc32c(key)).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize
}

impl Iterator for BaseExport {
    type Item = Result<Vec<u8>, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (key_space, rest) = self.spaces.split_first()?;
            let chunk = self.read(*key_space);
            if self.after.is_none() {
                self.spaces = rest;
            }
            if !chunk.as_ref().is_ok_and(Vec::is_empty) {
                return Some(chunk);
            }
        }
    }
}

/// A decoded chunk of a [`BaseExport`].
pub struct BaseChunk(Batch);

impl BaseChunk {
    pub fn decode(encoded: &[u8]) -> Result<BaseChunk, crate::MalformedRecord> {
        let mut batch = Batch::new();
        for pair in pairs(encoded) {
            let (key_space, key, value) = pair?;
            batch.put(space(key_space), key, value);
        }
        Ok(BaseChunk(batch))
    }

    /// Returns the first key of an encoded chunk. All its keys are in the same space.
    pub fn first_key(encoded: &[u8]) -> Option<(Space, &[u8])> {
        pairs(encoded).next()?.ok().map(|(key_space, key, _)| (space(key_space), key))
    }

    /// Returns the content as puts, in key order.
    pub fn batch(&self) -> &Batch {
        &self.0
    }
}

impl Documents {
    /// Exports the current state in chunks that have `chunk_bytes` bytes on average.
    pub fn export_base(&self, chunk_bytes: usize) -> Result<BaseExport, Fatal> {
        let (view, stored) = self.view_and_snapshot();
        if read_mark(&*stored).map_err(fatal)? != Completeness::Complete || self.has_no_data() {
            return Err(retryable_error("this member does not have all data".to_owned()));
        }
        let (applied, spaces) = (read_applied(&*stored).map_err(fatal)?, &KeySpace::ALL);
        Ok(BaseExport {
            applied,
            view,
            stored,
            chunk_bytes: chunk_bytes.max(2),
            spaces,
            after: None,
        })
    }

    /// Writes a chunk. The caller must first call [`StateMachine::begin_install`].
    pub fn load_base_chunk(&self, chunk: &BaseChunk) -> Result<(), Fatal> {
        self.engine().write(&chunk.0, Durability::Unsynced).map_err(fatal)
    }

    /// Makes the loaded chunks durable and visible. Log entries after `applied` can then be applied.
    pub fn finish_base(&self, applied: AppliedPosition) -> Result<(), Fatal> {
        self.publish_snapshot(applied)?;
        *self.installation().lock() = None;
        self.activate_snapshot()
    }

    /// Durably removes the replica set configuration, so that the store can start a new set. Raft
    /// terms restart at 1, because their high bits count the old set's forced reconfigurations.
    pub fn detach_from_replica_set(self) -> Result<AppliedPosition, Fatal> {
        let applied = AppliedPosition { term: Term(1), ..self.applied() };
        let mut batch = Batch::new();
        batch.delete(space(KeySpace::Meta), &Key::Configuration.encode());
        put_applied(&mut batch, applied);
        self.engine().write(&batch, Durability::Synced).map_err(fatal)?;
        Ok(applied)
    }
}
