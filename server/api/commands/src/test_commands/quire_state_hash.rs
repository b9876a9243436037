//! The `quireStateHash` test command: hashes this member's whole replicated state.

use super::quire_snapshot::OVER_ALL_DATABASES;
use quire_backup::BackupError;
use quire_bson::{RawValue, hex_text};
use quire_errors::{CommandError, Result};
use quire_execution::local_failure;
use quire_request::command::{Audit, DataUse};
use quire_request::host::BlockingWork;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "quireStateHash",
    "Returns the hash that quired restore --stateHash prints for the current cluster time",
    OVER_ALL_DATABASES,
    Audit::None,
    DataUse::Inspects,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

async fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let (view, operation) = (context.group().documents.view(), context.operation.clone());
    let at = view.applied().map_err(local_failure)?.timestamp;
    let check = move |_| operation.check().map_err(|_| BackupError::Interrupted);
    let compute_hash = move || view.interruptible_state_hash(check);
    let hash = context.server.host().run_blocking(BlockingWork::Long, compute_hash).await?;
    context.operation.check()?;
    let hash = hash.map_err(|error| CommandError::internal(error.to_string()))?;
    Ok(Reply::with(|b| {
        b.append_str("hash", &hex_text(&hash));
        b.append("at", RawValue::Timestamp { time: at.seconds(), increment: at.increment() });
    }))
}
