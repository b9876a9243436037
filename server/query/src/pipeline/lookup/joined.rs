//! What belongs to a document, and what is known of that while it is looked for.

use super::places::TablePlaces;
use super::table::JoinTable;
use crate::document::row::Flow;
use crate::pipeline::foreign::ForeignCursor;
use crate::pipeline::parsed::Pipeline;
use quire_bson::{DocBuf, RawDoc};
use quire_errors::Result;

/// All that belongs to a document.
pub(super) enum Joined {
    InTable(TablePlaces),
    Array(DocBuf),
    /// They come out of the inner pipeline, and are kept nowhere.
    Coming(ForeignCursor),
}

impl Joined {
    /// Gives the documents from a position on, until whoever takes them has enough.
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

    /// What it takes in memory besides the table.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Joined::InTable(_) | Joined::Coming(_) => 0,
            Joined::Array(array) => array.as_bytes().len(),
        }
    }
}

/// What is known of the documents that belong to one.
pub(super) enum Matching {
    /// They are at these places of the table, and there is no inner pipeline.
    InTable(TablePlaces),
    /// They are these, but for what the inner pipeline says.
    These(DocBuf),
    /// These stages find them.
    Searched(Pipeline),
    /// They are read beside the rows.
    Merged,
    /// No key leads to them.
    Unknown,
}
