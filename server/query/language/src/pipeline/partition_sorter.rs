//! Sorts documents by partition key and then by a sort pattern.
//!
//! Both keys are returned with each document, so the consumer can detect partition boundaries and
//! ties.

use super::sorter::Sorter;
use crate::context::workspace::Workspace;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::Evaluated;
use crate::expression::value_key::append_evaluated_key;
use crate::sort::SortPattern;
use quire_errors::Result;

const LENGTH_BYTES: usize = 4;

/// The encoded keys by which a document was sorted.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartitionKeys<'a> {
    pub(super) partition: &'a [u8],
    /// The encoded values of the sort pattern's fields. Documents that tie have the same key.
    pub(super) sort_key: &'a [u8],
}

pub(super) struct PartitionSorter {
    pattern: SortPattern,
    sorter: Sorter,
    /// Scratch buffer for the combined key: partition key, sort key, and the length of the
    /// partition key. Key encodings are prefix-free, so the length never affects the order.
    key: Vec<u8>,
}

impl PartitionSorter {
    pub(super) fn new(
        stage: &'static str,
        pattern: SortPattern,
        workspace: &Workspace,
    ) -> PartitionSorter {
        PartitionSorter { pattern, sorter: Sorter::new(stage, None, workspace), key: Vec::new() }
    }

    /// Adds a document to the partition identified by `partition`.
    pub(super) fn add(&mut self, partition: &Evaluated<'_>, row: PipelineRow<'_>) -> Result<()> {
        self.key.clear();
        append_evaluated_key(&mut self.key, partition, self.pattern.order());
        let length = u32::try_from(self.key.len()).unwrap_or(u32::MAX);
        self.pattern.write_key(row, &mut self.key)?;
        self.key.extend_from_slice(&length.to_le_bytes());
        self.sorter.add(&self.key, row)
    }

    /// Ends the input and passes the sorted rows to the callback until it asks to stop.
    pub(super) fn finish(
        &mut self,
        take: &mut dyn FnMut(PartitionKeys<'_>, PipelineRow<'_>) -> Result<Flow>,
    ) -> Result<Flow> {
        self.sorter.finish_keyed(&mut |key: &[u8], row: PipelineRow<'_>| take(split(key), row))
    }

    /// Releases reclaimable memory while the cursor is idle. Returns the bytes still held.
    pub(super) fn on_idle(&mut self) -> usize {
        self.sorter.on_idle()
    }
}

fn split(key: &[u8]) -> PartitionKeys<'_> {
    let (keys, length) =
        key.split_last_chunk::<LENGTH_BYTES>().unwrap_or((key, &[0; LENGTH_BYTES]));
    let length = u32::from_le_bytes(*length) as usize;
    let (partition, sort_key) = keys.split_at_checked(length).unwrap_or((keys, &[]));
    PartitionKeys { partition, sort_key }
}
