//! Logical sessions and what they own: cursors, multi-document transactions and retryable writes.
//! Also read and write concerns, and the error labels by which drivers decide to retry.

pub mod checkouts;
pub mod concerns;
pub mod cursor_memory;
pub mod cursors;
pub mod error_labels;
pub mod retryable_writes;
pub mod sessions;
mod state;
pub mod transactions;

pub use state::{SessionContext, TransactionManager};
