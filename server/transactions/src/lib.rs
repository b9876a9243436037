//! Logical sessions, multi-document transactions, retryable writes, read and write concerns, and the
//! error labels by which drivers decide to retry.

pub mod checkouts;
pub mod concerns;
pub mod labels;
pub mod retrying;
pub mod sessions;
mod state;
pub mod transactions;

pub use state::{SessionContext, TransactionManager};
