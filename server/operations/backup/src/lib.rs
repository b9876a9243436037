//! Continuous backup and point-in-time restore.
//!
//! As in PostgreSQL, a backup consists of *base backups*, which are snapshots of all data, and an
//! *archive* of the log. A restore loads a base backup, and replays the log up to the requested
//! time.
//!
//! A [`Repository`] holds base backups and the archived Raft log in a bucket. A member's
//! [`BackupService`] writes it, and [`RestorePlan`] and [`verify()`] read it. Their functions
//! block, and none starts a timer: [`BackupTasks`] or the simulator decides when to call them.
//!
//! `docs/src/design/0012-backup.md` explains the design.

mod error;
mod integrity;
mod manifest;
mod parallel;
mod queryable;
mod repository;
mod restore;
mod scratch_directory;
mod service;
mod tasks;
mod time;
mod verify;

pub use error::{BackupError, BackupResult, OwnershipConflict};
pub use manifest::{BackupSummary, BaseSummary, RestorableRange, Verification};
pub use queryable::QueryableBackup;
pub use repository::{BackupKey, Repository};
pub use restore::{RestorePlan, RestoreProgress};
pub use service::{
    BackupOptions, BackupService, BackupSource, BackupState, BackupStatus, Leadership,
    ScratchPermit, TemporaryRestore,
};
pub use tasks::BackupTasks;
pub use time::{RestorePoint, RestoreTarget, format_millis};
pub use verify::{ScratchSpace, ScratchStore, VerifyReport, verify};
