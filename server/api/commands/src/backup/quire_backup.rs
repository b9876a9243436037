//! `quireBackup`: takes a base backup now, and waits until it is complete.
//!
//! With `takeOver: true`, it first claims a backup destination that belongs to another cluster.

use super::{BACKUP_ACTION, append_point, command_error, service, wait_for};
use quire_backup::BackupError;
use quire_errors::Result;
use quire_privileges::AccessTarget;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::time::{Duration, Instant};

pub const COMMAND: Command = Command::new(
    "quireBackup",
    "Takes a base backup now",
    Authorization::On(Resource::Cluster, &[BACKUP_ACTION]),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

/// How long the command retries while this server may not write the backup. After a crash, the
/// server must wait until the previous process's lease on the backup has expired.
const LEASE_TIMEOUT: Duration = Duration::from_secs(30);

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let takes_over = arguments.flag("takeOver")?;
    arguments.finish()?;

    // A takeover stops another cluster's backup, so it requires an administrative privilege.
    if takes_over {
        context.require(AccessTarget::Cluster, &[PrivilegeAction::ReplSetConfigure])?;
    }

    let service = service(context)?;
    let started = Instant::now();
    loop {
        let outcome = service.request_base(takes_over);
        match wait_for(context, || outcome.get().cloned()).await? {
            Ok(point) => return Ok(Reply::with(|reply| append_point(reply, "backup", point))),
            Err(BackupError::NotWriter) if started.elapsed() < LEASE_TIMEOUT => {}
            Err(error) => return Err(command_error(error)),
        }
    }
}
