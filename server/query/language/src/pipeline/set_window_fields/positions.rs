//! The `$documentNumber`, `$rank` and `$denseRank` window functions.

use super::function::{WindowItem, WindowState};
use crate::expression::Value;
use quire_bson::Bson;
use quire_errors::Result;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Numbering {
    /// `$documentNumber`: every document gets its own number.
    Each,
    /// `$rank`: ties share a rank and leave a gap after it.
    Ranks,
    /// `$denseRank`: ties share a rank without gaps.
    DenseRanks,
}

pub(super) struct DocumentPosition {
    numbering: Numbering,
    number: i64,
    /// Number of documents that share the current rank.
    equals: i64,
    /// The previous document's sort key.
    last: Option<Vec<u8>>,
}

impl DocumentPosition {
    pub(super) fn new(numbering: Numbering) -> DocumentPosition {
        DocumentPosition { numbering, number: 0, equals: 1, last: None }
    }
}

impl WindowState for DocumentPosition {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        if self.numbering != Numbering::Each && self.last.as_ref() == Some(&item.key) {
            self.equals += 1;
            return Ok(());
        }
        self.number += if self.numbering == Numbering::Ranks { self.equals } else { 1 };
        self.equals = 1;
        self.last = Some(item.key);
        Ok(())
    }

    fn remove_first(&mut self) {}

    fn result(&mut self) -> Result<Value> {
        Ok(Some(i32::try_from(self.number).map_or(Bson::Int64(self.number), Bson::Int32)))
    }
}
