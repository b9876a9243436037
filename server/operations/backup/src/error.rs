//! The errors of backup and restore.

use quire_documents::EngineError;
use quire_log::{Fatal, LogError};
use quire_object_store::BucketError;

pub type BackupResult<T> = Result<T, BackupError>;

#[derive(Clone, Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot access the backup destination: {0}")]
    Bucket(#[from] BucketError),
    #[error("the destination contains no complete backup")]
    NoBackup,
    #[error("backup object '{object}' is {problem}{}", remedy(object))]
    Damaged { object: String, problem: String },
    #[error("{0}")]
    Key(&'static str),
    #[error("the backup has {0} format {1}, which this version of Quire cannot read")]
    UnsupportedFormat(&'static str, u32),
    #[error(
        "the backup destination belongs to another cluster ({0}), so this server is not backed \
         up; set a different --backupUrl, or run {{quireBackup: 1, takeOver: true}} to stop the \
         other cluster's backup"
    )]
    Conflict(OwnershipConflict),
    #[error("this member is not currently the writer of the backup; retry on the primary")]
    NotWriter,
    #[error("{0}")]
    NotRestorable(String),
    /// A failure of this process or its disk, which says nothing about the backup.
    #[error("{0}")]
    Local(String),
    #[error("the operation was interrupted")]
    Interrupted,
}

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
    pub(crate) fn corrupt(object: &str, why: impl std::fmt::Display) -> BackupError {
        BackupError::Damaged { object: object.to_owned(), problem: format!("corrupt: {why}") }
    }

    pub(crate) fn missing(object: &str) -> BackupError {
        BackupError::Damaged { object: object.to_owned(), problem: "missing".to_owned() }
    }

    pub fn local(error: impl std::fmt::Display) -> BackupError {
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
