//! The commands of the continuous backup, and its `serverStatus` section.

mod quire_backup;
mod quire_recover;
pub(crate) mod status;

use ::quire_backup::{BackupError, BackupService, RestorePoint};
use quire_bson::{DocBuilder, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::PrivilegeAction;
use quire_server_state::{Command, Context};
use std::sync::Arc;
use std::time::Duration;

pub const COMMANDS: &[&Command] = &[&quire_backup::COMMAND, &quire_recover::COMMAND];

/// The privilege action that the backup commands require. MongoDB has no action for backups, so
/// this is the one cluster action that its `backup` role grants and its monitoring roles do not.
const BACKUP_ACTION: PrivilegeAction = PrivilegeAction::AppendOplogNote;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the server's backup service. Fails if backup is not enabled.
fn service<'a>(context: &Context<'a>) -> Result<&'a Arc<BackupService>> {
    context.server.backup().ok_or_else(|| {
        CommandError::illegal_operation("backup is not enabled; start the server with --backupUrl")
    })
}

/// Calls `poll` repeatedly until it returns a value. Fails if the command is killed or times out.
async fn wait_for<T>(context: &Context<'_>, poll: impl Fn() -> Option<T>) -> Result<T> {
    loop {
        context.operation.check()?;
        if let Some(value) = poll() {
            return Ok(value);
        }
        context.server.host().sleep(POLL_INTERVAL).await;
    }
}

/// Converts a backup error into a command error with the closest MongoDB error code.
fn command_error(error: BackupError) -> CommandError {
    let code = match error {
        BackupError::NotRestorable(_) | BackupError::NoBackup => Code::BadValue,
        BackupError::Damaged { .. } => Code::DataCorruptionDetected,
        BackupError::Interrupted => Code::Interrupted,
        _ => Code::OperationFailed,
    };
    CommandError::new(code, error.to_string())
}

/// Appends a point in time to a reply, as the date `<prefix>Time` and the timestamp
/// `<prefix>ClusterTime`.
fn append_point(reply: &mut DocBuilder, prefix: &str, point: RestorePoint) {
    let cluster_time = quire_log::Timestamp(point.cluster_time);
    let timestamp =
        RawValue::Timestamp { time: cluster_time.seconds(), increment: cluster_time.increment() };

    reply.append(&format!("{prefix}Time"), RawValue::DateTime(point.millis));
    reply.append(&format!("{prefix}ClusterTime"), timestamp);
}
