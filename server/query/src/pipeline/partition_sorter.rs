//! Documents in partitions: sorted by what their partitions are told apart by, and in each by a pattern.
//!
//! Owns the keys of both, which come out with the documents: whoever goes through a partition sees by them
//! where the next one begins, and which documents the pattern does not tell apart.

use super::sorter::Sorter;
use crate::context::workspace::Workspace;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::Evaluated;
use crate::expression::value_key::append_evaluated_key;
use crate::sort::SortPattern;
use quire_errors::Result;

const LENGTH_BYTES: usize = 4;

/// By what a document was sorted.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartitionKeys<'a> {
    /// Equal for the documents of one partition.
    pub(super) partition: &'a [u8],
    /// Equal for documents that the pattern does not tell apart.
    pub(super) sort_key: &'a [u8],
}

pub(super) struct PartitionSorter {
    pattern: SortPattern,
    sorter: Sorter,
    /// The key of the document at hand: that of its partition, that by the pattern, and the length of the former.
    /// No value's key is the beginning of another's, so the length never decides about the order.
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

    /// Takes in a document of the partition that a value names.
    pub(super) fn add(&mut self, partition: &Evaluated<'_>, row: PipelineRow<'_>) -> Result<()> {
        self.key.clear();
        append_evaluated_key(&mut self.key, partition, self.pattern.order());
        let length = u32::try_from(self.key.len()).unwrap_or(u32::MAX);
        self.pattern.write_key(row, &mut self.key)?;
        self.key.extend_from_slice(&length.to_le_bytes());
        self.sorter.add(&self.key, row)
    }

    /// No more come. Gives those that follow in order, until whoever takes them has enough.
    pub(super) fn finish(
        &mut self,
        take: &mut dyn FnMut(PartitionKeys<'_>, PipelineRow<'_>) -> Result<Flow>,
    ) -> Result<Flow> {
        self.sorter.finish_keyed(&mut |key: &[u8], row: PipelineRow<'_>| take(split(key), row))
    }

    /// Nobody asks for documents for a while. Gives how many bytes stay in memory.
    pub(super) fn rest(&mut self) -> usize {
        self.sorter.rest()
    }
}

fn split(key: &[u8]) -> PartitionKeys<'_> {
    let (keys, length) =
        key.split_last_chunk::<LENGTH_BYTES>().unwrap_or((key, &[0; LENGTH_BYTES]));
    let length = u32::from_le_bytes(*length) as usize;
    let (partition, sort_key) = keys.split_at_checked(length).unwrap_or((keys, &[]));
    PartitionKeys { partition, sort_key }
}
