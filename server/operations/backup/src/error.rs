//! The errors of backup and restore.

use quire_documents::EngineError;
use quire_log::{Fatal, LogError};
use quire_object_store::BucketError;
use std::fmt::Display;

pub type BackupResult<T> = Result<T, BackupError>;

/// A failure to write, verify or restore a backup.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot access the backup destination: {0}")]
    Bucket(#[from] BucketError),

    #[error("the destination contains no complete backup")]
    NoBackup,

    /// An object that the backup needs is missing or corrupt.
    #[error("backup object '{object}' is {problem}{}", remedy(object))]
    Damaged { object: String, problem: String },

    /// The encryption key is missing, wrong or too short, or was given for an unencrypted backup.
    #[error("{0}")]
    Key(&'static str),

    #[error("the backup has {kind} format {version}, which this version of Quire cannot read")]
    UnsupportedFormat { kind: &'static str, version: u32 },

    #[error(
        "the backup destination belongs to another cluster ({0}), so this server is not backed \
         up; set a different --backupUrl, or run {{quireBackup: 1, takeOver: true}} to stop the \
         other cluster's backup"
    )]
    Conflict(OwnershipConflict),

    /// This member may not write the backup at the moment, which is normal after an election.
    #[error("this member is not currently the writer of the backup; retry on the primary")]
    NotWriter,

    /// The backup does not cover the requested time, or expired during the restore.
    #[error("{0}")]
    NotRestorable(String),

    /// A failure of this process or its disk, which does not indicate a problem with the backup.
    #[error("{0}")]
    Local(String),

    #[error("the operation was interrupted")]
    Interrupted,
}

/// Returns the advice to append to the error message about a damaged object, if there is any.
fn remedy(object: &str) -> &'static str {
    if object == "manifest" { "; replace it with a copy of 'manifest.spare'" } else { "" }
}

/// The evidence that a backup destination belongs to another cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OwnershipConflict {
    #[error("it has different members")]
    DifferentMembers,
    #[error("a server with a copy of the same data is running")]
    RunningCopy,
    #[error("the archive has writes that this server lacks")]
    MissingWrites,
    #[error("its primary has a later election term")]
    LaterTerm,
}

impl BackupError {
    pub(crate) fn corrupt(object: &str, reason: impl Display) -> BackupError {
        BackupError::Damaged { object: object.to_owned(), problem: format!("corrupt: {reason}") }
    }

    pub(crate) fn missing(object: &str) -> BackupError {
        BackupError::Damaged { object: object.to_owned(), problem: "missing".to_owned() }
    }

    /// Wraps a failure of this process or its disk.
    pub fn local(error: impl Display) -> BackupError {
        BackupError::Local(error.to_string())
    }
}

impl From<Fatal> for BackupError {
    fn from(error: Fatal) -> BackupError {
        BackupError::Local(error.reason)
    }
}

impl From<EngineError> for BackupError {
    fn from(error: EngineError) -> BackupError {
        BackupError::local(error)
    }
}

impl From<LogError> for BackupError {
    fn from(error: LogError) -> BackupError {
        BackupError::local(error)
    }
}
