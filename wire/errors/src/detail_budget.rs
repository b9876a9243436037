//! Bounds the memory of the errors that one batch of writes collects.
//!
//! An error can quote stored data, so each small statement of an unordered batch can produce megabytes.

use crate::CommandError;

/// The limit on the total size of error details in one batch, since a reply cannot hold more than
/// 16 MiB.
const DETAIL_BYTES_MAX: usize = 16 << 20;

/// Tracks the size of the messages and extra fields of the errors collected so far.
#[derive(Debug, Default)]
pub struct ErrorDetailBudget {
    spent: usize,
}

impl ErrorDetailBudget {
    /// Returns `error` unchanged until the batch's errors reach 16 MiB; after that, strips
    /// everything but its code and labels.
    pub fn limit(&mut self, error: CommandError) -> CommandError {
        if self.spent >= DETAIL_BYTES_MAX {
            return error.with_message("").with_extra(Vec::new());
        }
        self.spent += error.message().len() + error.extra().len();
        error
    }
}
