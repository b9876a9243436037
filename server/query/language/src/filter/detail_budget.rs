//! The memory limit for explaining a validation failure.
//!
//! Each failed clause quotes the value that it examined, so an explanation can be as large as the number
//! of clauses times the size of the document.

use crate::expression::size_of_value;
use quire_bson::{Bson, Document};
use quire_errors::{CommandError, Result};
use std::cell::Cell;

/// Memory limit for the explanation of a validation failure. Nested details count once per nesting
/// level.
const BYTES_MAX: usize = 128 << 20;

#[derive(Default)]
pub(crate) struct DetailBudget(Cell<usize>);

impl DetailBudget {
    /// Counts one detail of a validation failure against the memory limit, and returns it. Fails
    /// once the limit is exceeded.
    pub(super) fn spend(&self, part: Document) -> Result<Bson> {
        let part = Bson::Document(part);
        self.0.set(self.0.get().saturating_add(size_of_value(&part)));
        match self.is_exhausted() {
            true => Err(CommandError::internal(
                "the details of the document validation failure exceed the memory limit",
            )),
            false => Ok(part),
        }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.0.get() > BYTES_MAX
    }
}
