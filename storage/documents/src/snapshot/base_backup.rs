//! Exports the state for a base backup, and loads it again.
//!
//! Content-defined chunking: a hash of each key decides whether a chunk ends there. A range of keys
//! that has not changed therefore yields the same chunks in the next export, on any member.

use super::chunk::{pairs, put_pair};
use super::cursor::{ChunkEnd, ExportCursor};
use crate::engine_keys::space;
use crate::machine::{fatal, retryable_error};
use crate::open::{put_applied, read_applied};
use crate::snapshot_mark::read_mark;
use crate::{Documents, ReadView};
use quire_engine::{Batch, Durability, EngineError, Read, Space};
use quire_keys::{Key, KeySpace};
use quire_log::{AppliedPosition, Completeness, Fatal, StateMachine, Term};
use quire_records::codec::BinaryWriter;
use std::ops::ControlFlow;
use std::sync::Arc;

/// An iterator over the encoded chunks of one state. After an error, it retries the same chunk.
pub struct BaseExport {
    pub applied: AppliedPosition,
    pub view: ReadView,
    stored: Arc<dyn Read>,
    chunk_bytes: usize,
    cursor: ExportCursor,
}

impl BaseExport {
    /// Reads the next chunk of the current key space. It is empty if that space has no more keys.
    fn read(&mut self) -> Result<Vec<u8>, EngineError> {
        let bytes_min = self.chunk_bytes / 2;
        let mut chunk = BinaryWriter::default();
        let mut bytes = 0;

        let scanned = self.cursor.scan_space(&*self.stored, |key_space, key, value| {
            put_pair((key_space, key, value), &mut chunk);
            let size = key.len() + value.len();
            bytes += size;

            // A pair ends the chunk with a probability that is proportional to its size.
            if bytes >= bytes_min && (key_hash(key) % bytes_min < size || bytes >= 8 * bytes_min) {
                return ControlFlow::Break(ChunkEnd::After);
            }
            ControlFlow::Continue(())
        });
        scanned.map(|_| chunk.finish())
    }
}

/// The multiplication removes the patterns that a CRC has on consecutive keys.
fn key_hash(key: &[u8]) -> usize {
    (u64::from(crc32c::crc32c(key)).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize
}

impl Iterator for BaseExport {
    type Item = Result<Vec<u8>, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.cursor.is_finished() {
            let chunk = self.read();
            if !chunk.as_ref().is_ok_and(Vec::is_empty) {
                return Some(chunk);
            }
        }
        None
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
        let applied = read_applied(&*stored).map_err(fatal)?;
        Ok(BaseExport {
            applied,
            view,
            stored,
            chunk_bytes: chunk_bytes.max(2),
            cursor: ExportCursor::default(),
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

        // The new log starts here, so the requirement can be revoked.
        let requirement = Key::SelfContainedEntries.encode();
        if self.uses_object_storage() {
            batch.put(space(KeySpace::Meta), &requirement, &[]);
        } else {
            batch.delete(space(KeySpace::Meta), &requirement);
        }

        self.engine().write(&batch, Durability::Synced).map_err(fatal)?;
        Ok(applied)
    }
}
