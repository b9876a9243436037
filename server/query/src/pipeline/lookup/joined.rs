//! The foreign documents that match one `$lookup` input row.

use super::places::TablePlaces;
use super::table::JoinTable;
use crate::document::row::Flow;
use crate::pipeline::foreign::ForeignCursor;
use crate::pipeline::parsed::Pipeline;
use quire_bson::{DocBuf, RawDoc};
use quire_errors::Result;

/// The complete matches for one input row.
pub(super) enum Joined {
    InTable(TablePlaces),
    Array(DocBuf),
    /// The matches are streamed from the sub-pipeline and not stored.
    Coming(ForeignCursor),
}

impl Joined {
    /// Passes the matches to `take`, starting at index `from`, until it asks to stop.
    pub(super) fn give(
        &self,
        table: Option<&JoinTable>,
        from: usize,
        take: &mut dyn FnMut(RawDoc<'_>) -> Result<Flow>,
    ) -> Result<Flow> {
        match (self, table) {
            (Joined::InTable(places), Some(table)) => {
                for place in places.iter().skip(from) {
                    let mut flow = Ok(Flow::More);
                    table.show(*place, &mut |document| flow = take(document))?;
                    if !matches!(flow, Ok(Flow::More)) {
                        return flow;
                    }
                }
            }
            (Joined::Array(array), _) => {
                let documents = array.as_raw().iter().skip(from);
                for document in documents.filter_map(|item| item.value().as_document()) {
                    let flow = take(document)?;
                    if flow != Flow::More {
                        return Ok(flow);
                    }
                }
            }
            (Joined::InTable(_), None) | (Joined::Coming(_), _) => {}
        }
        Ok(Flow::More)
    }

    /// Returns the memory used, excluding the join table.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Joined::InTable(_) | Joined::Coming(_) => 0,
            Joined::Array(array) => array.as_bytes().len(),
        }
    }
}

/// The result of looking up one row's matches by join key.
pub(super) enum Matching {
    /// The matches are at these positions in the join table, and there is no sub-pipeline.
    InTable(TablePlaces),
    /// The candidate matches, to which the sub-pipeline must still be applied.
    These(DocBuf),
    /// A query that finds the matches.
    Searched(Pipeline),
    /// A merge join is producing the matches.
    Merged,
    /// There is no usable join key.
    Unknown,
}
