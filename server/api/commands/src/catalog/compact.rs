//! `compact`: reclaims a collection's unused disk space.
//!
//! The storage engine compacts continuously in the background; this command runs a compaction now,
//! on a dedicated thread.

use super::{sizes, target};
use quire_bson::FieldReader;
use quire_errors::{Code, CommandError, Result};
use quire_execution::local_failure;
use quire_request::arguments::number;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::host::BlockingWork;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "compact",
    "Reclaims a collection's unused disk space",
    Authorization::On(Resource::Collection, &[PrivilegeAction::Compact]),
    Audit::Command,
    DataUse::Inspects,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection();

const MIB: f64 = 1024.0 * 1024.0;

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.lookup_namespace()?;
    let mut arguments = context.arguments()?;
    let dry_run = arguments.optional_bool("dryRun")?.unwrap_or(false);
    // `force` has no effect: compaction does not block reads or writes.
    arguments.optional_bool("force")?;
    let target = free_space_target(&mut arguments)?;
    arguments.finish()?;
    if dry_run {
        return Err(CommandError::new(
            Code::CommandNotSupported,
            "compact does not support dryRun: reclaimable space cannot be estimated",
        ));
    }
    let missing = || format!("collection does not exist: {namespace}");
    let collection =
        target::existing(&context.group().documents.catalog(), &namespace, missing)?.clone();
    // Blob files are shared by all collections, so only the change in their size is meaningful.
    let occupied = || {
        let documents = &context.group().documents;
        documents.occupied_bytes(&collection).saturating_add(documents.engine_stats().blob_bytes)
    };
    let before = occupied();
    let mut freed = 0;
    // Skip a collection smaller than `freeSpaceTargetMB`, since compacting it cannot free that much
    // space.
    if target.is_none_or(|target| before as f64 >= target * MIB) {
        let (documents, compacted) = (context.group().documents.clone(), collection.clone());
        let compact = move || documents.compact(&compacted);
        let outcome = context.server.host().run_blocking(BlockingWork::Long, compact).await?;
        outcome.map_err(local_failure)?;
        freed = before.saturating_sub(occupied());
    }
    Ok(Reply::with(|reply| sizes::append_count(reply, "bytesFreed", freed)))
}

/// Parses `freeSpaceTargetMB`, the minimum reclaimable space that justifies compaction.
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
