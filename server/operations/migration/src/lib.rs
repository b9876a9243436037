//! Live migration from MongoDB, and the way back. See `docs/src/design/0014-migration.md`.
//!
//! A migration is a replicated state machine. Commands ([`control`]) only change its stored state.
//! The primary runs the job for the current state, and cancels it whenever the state or the
//! primary changes. Every job must therefore be safe to cancel at any point, as it is after a crash.

mod background_task;
mod changes;
mod check;
pub mod control;
mod cutover;
mod definition;
mod error;
mod filter;
mod follower;
mod job;
mod local_primary;
mod principals;
mod remote;
mod reverse;
mod search_indexes;
mod state;
mod time_series;
mod verify;

pub use background_task::run_migrations;
pub use check::Validator;
pub use definition::Definition;
pub use error::is_transient;
pub use filter::NamespaceFilter;
pub use local_primary::Executor;
pub use remote::Remote;
pub use state::CutoverOptions;
pub use verify::QuerySample;
