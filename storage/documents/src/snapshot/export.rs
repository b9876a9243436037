//! Exports the state as Raft snapshot chunks.
//!
//! All chunks come from one engine snapshot, so they reflect a single log position. Between chunks
//! only a resume key is held, not an open iterator.

use super::chunk::{Content, PAIR_OVERHEAD_BYTES, SnapshotChunk, Totals, put_pair};
use super::cursor::{ChunkEnd, ExportCursor};
use crate::Documents;
use crate::engine_keys::space;
use crate::machine::{fatal, retryable_error};
use crate::open::read_applied;
use crate::snapshot_mark::read_mark;
use quire_engine::{EngineError, Read};
use quire_keys::{Key, KeySpace};
use quire_log::{AppliedPosition, Completeness, Fatal, SnapshotExport};
use quire_records::codec::BinaryWriter;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

const READAHEAD_CHUNKS: usize = 16;

impl Documents {
    pub(crate) fn start_export(&self) -> Result<SnapshotExporter, Fatal> {
        let reader = self.engine().snapshot();
        // Check the engine snapshot, not the live store, which may start installing a Raft snapshot
        // at any time.
        if read_mark(reader.as_ref()).map_err(fatal)? == Completeness::Partial {
            return Err(retryable_error(
                "cannot export a Raft snapshot while this member is installing another snapshot"
                    .to_owned(),
            ));
        }
        let applied = read_applied(reader.as_ref()).map_err(fatal)?;
        let (cursor, totals) = (ExportCursor::default(), Totals::default());
        Ok(SnapshotExporter {
            reader,
            applied,
            cursor,
            number: 0,
            totals,
            ended: false,
            background: None,
            received: None,
        })
    }
}

impl Documents {
    /// Starts exporting a Raft snapshot for an arbiter. It holds only the log position, the
    /// configuration, and a marker saying that it has no data.
    pub(crate) fn start_position_export(&self) -> Result<PositionExporter, Fatal> {
        let reader = self.engine().snapshot();
        if read_mark(reader.as_ref()).map_err(fatal)? == Completeness::Partial {
            return Err(retryable_error(
                "cannot export a Raft snapshot while this member is installing another snapshot"
                    .to_owned(),
            ));
        }
        let applied = read_applied(reader.as_ref()).map_err(fatal)?;
        let key = Key::Configuration.encode();
        let configuration = reader.get(space(KeySpace::Meta), &key).map_err(fatal)?;
        let mut body = Body::default();
        if let Some(payload) = &configuration {
            body.put(KeySpace::Meta, &key, payload);
        }
        body.put(KeySpace::Meta, &Key::NoData.encode(), &[]);
        let totals = Totals::default();
        Ok(PositionExporter { applied, body: Some(body), number: 0, totals, ended: false })
    }
}

/// Exports a snapshot without data, for an arbiter.
pub(crate) struct PositionExporter {
    applied: AppliedPosition,
    body: Option<Body>,
    number: u64,
    totals: Totals,
    ended: bool,
}

impl SnapshotExport for PositionExporter {
    fn applied(&self) -> AppliedPosition {
        self.applied
    }

    fn next_chunk(&mut self, _: usize) -> Result<Option<Vec<u8>>, Fatal> {
        if self.ended {
            return Ok(None);
        }
        let (applied, number) = (self.applied, self.number);
        self.number = self.number.saturating_add(1);
        let Some(body) = self.body.take() else {
            self.ended = true;
            let content = Content::End(self.totals);
            return Ok(Some(SnapshotChunk { applied, number, content }.encode()));
        };
        let pairs = body.pairs;
        let body = body.out.finish();
        self.totals = self.totals.with(pairs, &body);
        Ok(Some(SnapshotChunk { applied, number, content: Content::Pairs(&body) }.encode()))
    }
}

/// An engine snapshot and the progress of its export.
pub(crate) struct SnapshotExporter {
    reader: Arc<dyn Read>,
    applied: AppliedPosition,
    cursor: ExportCursor,
    number: u64,
    totals: Totals,
    ended: bool,
    /// Set once a thread has taken over the export, because the storage is slow.
    background: Option<Receiver<ChunkResult>>,
    received: Option<ChunkResult>,
}

type ChunkResult = Result<Option<Vec<u8>>, Fatal>;

#[derive(Default)]
struct Body {
    out: BinaryWriter,
    bytes: usize,
    pairs: u64,
}

impl Body {
    fn put(&mut self, key_space: KeySpace, key: &[u8], value: &[u8]) {
        put_pair((key_space, key, value), &mut self.out);
        self.bytes = self.bytes.saturating_add(size(key, value));
        self.pairs = self.pairs.saturating_add(1);
    }

    /// Returns whether adding a pair would exceed the size limit. The first pair always fits.
    fn is_full(&self, key: &[u8], value: &[u8], bytes_max: usize) -> bool {
        self.pairs > 0 && self.bytes.saturating_add(size(key, value)) > bytes_max
    }
}

fn size(key: &[u8], value: &[u8]) -> usize {
    key.len().saturating_add(value.len()).saturating_add(PAIR_OVERHEAD_BYTES)
}

impl SnapshotExporter {
    /// Reads key-value pairs into a chunk body, advancing `cursor`, until the body is full or all
    /// data has been exported.
    fn read(&self, cursor: &mut ExportCursor, bytes_max: usize) -> Result<Body, EngineError> {
        let mut body = Body::default();
        loop {
            let flow = cursor.scan_space(&*self.reader, |key_space, key, value| {
                if body.is_full(key, value, bytes_max) {
                    return ControlFlow::Break(ChunkEnd::Before);
                }
                body.put(key_space, key, value);
                ControlFlow::Continue(())
            })?;
            if flow.is_break() {
                return Ok(body);
            }
        }
    }
}

impl SnapshotExport for SnapshotExporter {
    fn applied(&self) -> AppliedPosition {
        self.applied
    }

    fn is_ready(&mut self, bytes_max: usize) -> bool {
        if self.background.is_none() && self.reader.prefetcher().is_some() {
            let (reader, cursor) = (self.reader.clone(), self.cursor.clone());
            let mut own =
                SnapshotExporter { reader, cursor, background: None, received: None, ..*self };
            let (chunks, receiver) = sync_channel(READAHEAD_CHUNKS);
            let read = move || while chunks.send(own.next_chunk(bytes_max)).is_ok() {};
            self.background = std::thread::Builder::new()
                .name("snapshot-read".to_owned())
                .spawn(read)
                .ok()
                .map(|_| receiver);
        }
        match self.background.as_ref().filter(|_| self.received.is_none()).map(Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => return false,
            Some(chunk) => self.received = chunk.ok(),
            None => {}
        }
        true
    }

    fn next_chunk(&mut self, bytes_max: usize) -> ChunkResult {
        if let Some(chunks) = &self.background {
            let chunk = self.received.take().or_else(|| chunks.recv().ok());
            return chunk
                .ok_or_else(|| retryable_error("the snapshot's reader has stopped".to_owned()))?;
        }
        if self.ended {
            return Ok(None);
        }
        // Advance only after the reads succeed, so that a failed call can be retried.
        let mut cursor = self.cursor.clone();
        let body = self.read(&mut cursor, bytes_max).map_err(fatal)?;
        let pairs = body.pairs;
        let body = body.out.finish();
        let content = if pairs == 0 { Content::End(self.totals) } else { Content::Pairs(&body) };
        let chunk = SnapshotChunk { applied: self.applied, number: self.number, content }.encode();
        self.ended = pairs == 0;
        self.totals = self.totals.with(pairs, &body);
        self.number = self.number.saturating_add(1);
        self.cursor = cursor;
        Ok(Some(chunk))
    }
}
