//! `quireBackup`: takes a base backup now, and waits for it.

use super::{BACKUP_ACTION, append_point, command_error, service, wait_for};
use quire_backup::BackupError;
use quire_errors::Result;
use quire_privileges::AccessTarget;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::time::{Duration, Instant};

pub const COMMAND: Command = Command::new(
    "quireBackup",
    "Takes a base backup now",
    Authorization::On(Resource::Cluster, &[BACKUP_ACTION]),
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

/// How long to wait for the previous writer's lease, as after a crash.
const LEASE_TIMEOUT: Duration = Duration::from_secs(30);

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let takes_over = arguments.flag("takeOver")?;
    arguments.finish()?;
    if takes_over {
        context.require(AccessTarget::Cluster, &[PrivilegeAction::ReplSetConfigure])?;
    }
    let (service, started) = (service(context)?, Instant::now());
    loop {
        let outcome = service.request_base(takes_over);
        match wait_for(context, || outcome.get().cloned()).await? {
            Ok(point) => return Ok(Reply::with(|b| append_point(b, "backup", point))),
            Err(BackupError::NotWriter) if started.elapsed() < LEASE_TIMEOUT => {}
            Err(error) => return Err(command_error(error)),
        }
    }
}
