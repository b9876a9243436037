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

/// MongoDB has no action for backups. This is the only cluster action of its `backup` role that
/// monitoring roles lack.
const BACKUP_ACTION: PrivilegeAction = PrivilegeAction::AppendOplogNote;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

fn service<'a>(context: &Context<'a>) -> Result<&'a Arc<BackupService>> {
    context.server.backup().ok_or_else(|| {
        CommandError::illegal_operation("backup is not enabled; start the server with --backupUrl")
    })
}

/// Polls until `outcome` returns a value, or the operation is interrupted.
async fn wait_for<T>(context: &Context<'_>, outcome: impl Fn() -> Option<T>) -> Result<T> {
    loop {
        context.operation.check()?;
        if let Some(value) = outcome() {
            return Ok(value);
        }
        context.server.host().sleep(POLL_INTERVAL).await;
    }
}

fn command_error(error: BackupError) -> CommandError {
    let code = match error {
        BackupError::NotRestorable(_) | BackupError::NoBackup => Code::BadValue,
        BackupError::Damaged { .. } => Code::DataCorruptionDetected,
        BackupError::Interrupted => Code::Interrupted,
        _ => Code::OperationFailed,
    };
    CommandError::new(code, error.to_string())
}

/// Appends the fields `<name>Time` and `<name>ClusterTime`.
fn append_point(b: &mut DocBuilder, name: &str, point: RestorePoint) {
    let at = quire_log::Timestamp(point.cluster_time);
    let at = RawValue::Timestamp { time: at.seconds(), increment: at.increment() };
    b.append(&format!("{name}Time"), RawValue::DateTime(point.millis));
    b.append(&format!("{name}ClusterTime"), at);
}
