//! Bounds the memory of the errors that one batch of writes collects.
//!
//! An error can quote stored data, so each small statement of an unordered batch can produce megabytes.

use crate::CommandError;

/// A reply cannot hold more than 16 MiB of error details.
const DETAIL_BYTES_MAX: usize = 16 << 20;

/// Counts the messages and extra fields of the errors collected so far.
#[derive(Debug, Default)]
pub struct ErrorDetailBudget {
    spent: usize,
}

impl ErrorDetailBudget {
    /// Returns `error` unchanged while the budget lasts, and afterwards only its code and labels.
    pub fn limit(&mut self, error: CommandError) -> CommandError {
        if self.spent >= DETAIL_BYTES_MAX {
            return error.with_message("").with_extra(Vec::new());
        }
        self.spent += error.message().len() + error.extra().len();
        error
    }
}
