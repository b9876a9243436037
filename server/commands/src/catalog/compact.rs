//! `compact`: disk space that a collection does not need any more is given back.
//!
//! The store does that all the time in the background; this does it at once, on a thread of its own.

use super::{sizes, target};
use crate::own_thread::on_a_thread;
use quire_bson::FieldReader;
use quire_context::{Command, Context, Handler};
use quire_errors::{Code, CommandError, Result};
use quire_execution::local_failure;
use quire_request::arguments::number;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "compact",
    "gives back disk space that a collection does not need",
    Authorization::On(Resource::Collection, &[PrivilegeAction::Compact]),
    DataUse::Inspects,
    Handler::Later(|context| Box::pin(run(context))),
)
.on_collection();

const MIB: f64 = 1024.0 * 1024.0;

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.sought_namespace()?;
    let mut arguments = context.arguments()?;
    let dry_run = arguments.optional_bool("dryRun")?.unwrap_or(false);
    // Reads and writes go on meanwhile, so there is nothing that had to be forced.
    arguments.optional_bool("force")?;
    let target = free_space_target(&mut arguments)?;
    arguments.finish()?;
    if dry_run {
        return Err(CommandError::new(
            Code::CommandNotSupported,
            "how much would be given back is known only when it is",
        ));
    }
    let missing = || format!("collection does not exist: {namespace}");
    let collection =
        target::existing(&context.group().documents.catalog(), &namespace, missing)?.clone();
    let before = context.group().documents.occupied_bytes(&collection);
    let mut freed = 0;
    // Where there is less than is to be gained, that cannot be.
    if target.is_none_or(|target| before as f64 >= target * MIB) {
        let (documents, compacted) = (context.group().documents.clone(), collection.clone());
        on_a_thread("compact", move || documents.compact(&compacted))
            .await?
            .map_err(local_failure)?;
        freed = before.saturating_sub(context.group().documents.occupied_bytes(&collection));
    }
    Ok(Reply::with(|reply| sizes::append_count(reply, "bytesFreed", freed)))
}

/// The megabytes that have to be gained for it to be worth while.
pub fn free_space_target(arguments: &mut FieldReader<'_>) -> Result<Option<f64>> {
    let target = arguments.take("freeSpaceTargetMB");
    if let Some(wrong) = target.filter(|target| !target.is_number()) {
        return Err(arguments.wrong_type(
            "freeSpaceTargetMB",
            wrong,
            "[long, int, decimal, double]",
        ));
    }
    let target = target.and_then(number);
    if target.is_some_and(|target| target < 1.0) {
        return Err(CommandError::bad_value("BSON field 'freeSpaceTargetMB' value must be >= 1"));
    }
    Ok(target)
}
