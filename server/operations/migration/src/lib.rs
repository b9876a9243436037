//! Live migration from MongoDB to Quire, and back. See `docs/src/design/0014-migration.md`.
//!
//! A migration is a replicated state machine. The operator's commands only change its stored state.
//! Quire's primary runs the job for the current state, and cancels that job whenever the state or
//! the primary changes. A job must therefore be safe to cancel at every `await`: the next job
//! recovers from a cancellation exactly as it would from a crash.
//!
//! | Term | Meaning |
//! |---|---|
//! | source | the MongoDB deployment that is migrated |
//! | follower | the task that copies the source's data and applies its changes (not a Raft role) |
//! | cut-over | blocking the source's writes, so that Quire can take over without losing any |
//! | way back | replication from Quire to MongoDB after the cut-over, so that it can be undone |
//! | definition | the options and indexes of a collection or view |
//! | principal | a user or a role |
//!
//! Start reading at `job`, which lists the phases. `follower`, `cutover` and `reverse` each explain
//! one protocol.

mod background_task;
mod changes;
mod check;
pub mod control;
mod cutover;
mod definition;
mod document;
mod error;
mod filter;
mod follower;
mod job;
mod local_primary;
mod multiset;
mod principals;
mod privileges;
mod remote;
mod reverse;
mod search_indexes;
mod source_uri;
mod state;
mod time_series;
mod verify;

pub use background_task::start_task;
pub use check::Validator;
pub use definition::Definition;
pub use error::is_transient;
pub use filter::NamespaceFilter;
pub use local_primary::Executor;
pub use remote::Remote;
pub use source_uri::start_key_maintenance;
pub use state::CutoverOptions;
pub use verify::QuerySample;
