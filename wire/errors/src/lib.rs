//! MongoDB error codes and [`CommandError`], the error returned to clients.
//!
//! This crate depends on neither networking, commands nor storage, so every layer can use it.

mod code;
mod command_error;
mod detail_budget;

pub use code::Code;
pub use command_error::{CommandError, Result};
pub use detail_budget::ErrorDetailBudget;
