//! Logical sessions, multi-document transactions, retryable writes, read and write concerns, and the
//! error labels by which drivers decide to retry.

pub mod checkouts;
pub mod concerns;
pub mod error_labels;
pub mod retryable_writes;
pub mod sessions;
mod state;
pub mod transactions;

pub use state::{SessionContext, TransactionManager};
