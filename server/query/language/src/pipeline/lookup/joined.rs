//! The foreign documents that match one `$lookup` input row.

use super::key_index::JoinPositions;
use super::table::JoinTable;
use crate::document::row::Flow;
use crate::pipeline::foreign::ForeignCursor;
use crate::pipeline::parsed::Pipeline;
use quire_bson::{DocBuf, RawDoc};
use quire_errors::Result;

pub(super) enum RowMatches {
    InTable(JoinPositions),
    Array(DocBuf),
    /// The matches are streamed from the sub-pipeline and not stored.
    Streamed(ForeignCursor),
}

impl RowMatches {
    /// Calls the callback on each match from the given position, until it asks to stop.
    pub(super) fn for_each_match(
        &self,
        table: Option<&JoinTable>,
        from: usize,
        take: &mut dyn FnMut(RawDoc<'_>) -> Result<Flow>,
    ) -> Result<Flow> {
        match (self, table) {
            (RowMatches::InTable(positions), Some(table)) => {
                for position in positions.iter().skip(from) {
                    let mut flow = Ok(Flow::More);
                    table.visit_document(*position, &mut |document| flow = take(document))?;
                    if !matches!(flow, Ok(Flow::More)) {
                        return flow;
                    }
                }
            }
            (RowMatches::Array(array), _) => {
                let documents = array.as_raw().iter().skip(from);
                for document in documents.filter_map(|item| item.value().as_document()) {
                    let flow = take(document)?;
                    if flow != Flow::More {
                        return Ok(flow);
                    }
                }
            }
            (RowMatches::InTable(_), None) | (RowMatches::Streamed(_), _) => {}
        }
        Ok(Flow::More)
    }

    /// Returns the memory used, excluding the join table.
    pub(super) fn bytes(&self) -> usize {
        match self {
            RowMatches::InTable(_) | RowMatches::Streamed(_) => 0,
            RowMatches::Array(array) => array.as_bytes().len(),
        }
    }
}

/// The result of looking up one row's matches by join key.
pub(super) enum KeyLookupResult {
    /// The positions of the matches in the join table. Used only if there is no sub-pipeline.
    InTable(JoinPositions),
    /// The candidate matches, to which the sub-pipeline must still be applied.
    Candidates(DocBuf),
    /// The matches must be fetched by running this pipeline on the foreign collection.
    Query(Pipeline),
    /// A merge join is producing the matches.
    Merged,
    /// There is no usable join key.
    NoKey,
}
