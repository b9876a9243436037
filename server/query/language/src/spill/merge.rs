//! Sorted runs in a spill file, and their k-way merge.
//!
//! The merge is stable: on equal keys, the earlier run comes first.

use super::records::{RecordReader, RecordWriter};
use super::{SpillFile, SpillStore};
use crate::document::row::{Flow, PipelineRow};
use crate::limits::interruption::checkpoint;
use quire_errors::{Code, CommandError, Result};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::ops::Range;

/// Total read buffer size for all runs during a merge.
const MERGING_BYTES_MAX: usize = 16 << 20;
const AHEAD_BYTES_MIN: usize = 4 << 10;
const AHEAD_BYTES_MAX: usize = 256 << 10;

/// Maximum number of sorted runs that an external sort can merge. With full-size runs this allows
/// several hundred gigabytes.
const RUNS_MAX: usize = MERGING_BYTES_MAX / AHEAD_BYTES_MIN;

pub(crate) type TakeKeyed<'a> = dyn FnMut(&[u8], PipelineRow<'_>) -> Result<Flow> + 'a;

/// Writes consecutive sorted runs to one file.
pub(crate) struct RunWriter {
    records: RecordWriter,
    runs: Vec<Range<u64>>,
}

impl RunWriter {
    pub(crate) fn new(store: &dyn SpillStore) -> Result<RunWriter> {
        Ok(RunWriter { records: RecordWriter::new(store.create()?), runs: Vec::new() })
    }

    /// Starts a run. The caller must add its rows in sorted order.
    pub(crate) fn begin(&mut self) -> Result<()> {
        if self.runs.len() >= RUNS_MAX {
            return Err(CommandError::new(
                Code::ExceededMemoryLimit,
                "sort exceeded the maximum number of spilled runs (sorted temporary files) that \
                 can be merged in the available memory",
            ));
        }
        let start = self.records.position();
        self.runs.push(start..start);
        Ok(())
    }

    pub(crate) fn put(&mut self, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
        self.records.put(key, row)
    }

    /// Ends the run and returns its size in bytes.
    pub(crate) fn end(&mut self) -> Result<u64> {
        self.records.flush()?;
        let Some(run) = self.runs.last_mut() else { return Ok(0) };
        run.end = self.records.position();
        Ok(run.end.saturating_sub(run.start))
    }

    pub(crate) fn merge(self) -> Result<Merge> {
        Merge::begin(self.records.finish()?, self.runs)
    }
}

/// The next key of a sorted run.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    key: Vec<u8>,
    run: usize,
}

pub(crate) struct Merge {
    file: Box<dyn SpillFile>,
    runs: Vec<RecordReader>,
    /// A min-heap of the next key of each unfinished run.
    heads: BinaryHeap<Reverse<Head>>,
    /// Read-ahead size per run.
    ahead: usize,
}

impl Merge {
    fn begin(file: Box<dyn SpillFile>, runs: Vec<Range<u64>>) -> Result<Merge> {
        let share = MERGING_BYTES_MAX / runs.len().max(1);
        let ahead = share.clamp(AHEAD_BYTES_MIN, AHEAD_BYTES_MAX);
        let mut runs: Vec<_> = runs.into_iter().map(RecordReader::new).collect();
        let mut heads = BinaryHeap::with_capacity(runs.len());
        for (run, reader) in runs.iter_mut().enumerate() {
            if reader.load(file.as_ref(), ahead)? {
                heads.push(Reverse(Head { key: reader.key().to_vec(), run }));
            }
        }
        Ok(Merge { file, runs, heads, ahead })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.runs.len().saturating_mul(self.ahead)
    }

    /// Passes merged rows to `take` in sorted order, until it asks to stop or the row limit is
    /// reached.
    pub(crate) fn produce(
        &mut self,
        left: &mut Option<u64>,
        take: &mut TakeKeyed<'_>,
    ) -> Result<Flow> {
        while *left != Some(0)
            && let Some(mut first) = self.heads.peek_mut()
        {
            checkpoint()?;
            let Some(reader) = self.runs.get_mut(first.0.run) else { return Ok(Flow::More) };
            reader.load(self.file.as_ref(), self.ahead)?;
            let flow = take(reader.key(), reader.row())?;
            *left = left.map(|left| left.saturating_sub(1));
            reader.advance();
            reader.release_consumed(self.file.as_mut());
            if reader.load(self.file.as_ref(), self.ahead)? {
                first.0.key.clear();
                first.0.key.extend_from_slice(reader.key());
            } else {
                reader.rest();
                PeekMut::pop(first);
            }
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        Ok(Flow::More)
    }

    /// Releases the read buffers while the cursor is idle, keeping only the offsets.
    pub(crate) fn on_idle(&mut self) {
        self.runs.iter_mut().for_each(RecordReader::rest);
    }
}
