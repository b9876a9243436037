//! Enforces write blocks whenever a command opens a collection for writing.
//!
//! Under the user write block (`setUserWriteBlockMode`), the databases `admin`, `config` and `local`
//! stay writable, and TTL indexes keep deleting documents. A migration's block also covers `admin`
//! and TTL indexes.

use crate::context::Context;
use crate::server::Server;
use quire_bson::{DocBuf, RawValue, doc};
use quire_errors::{Code, CommandError, Result};
use quire_groups::GroupRouter;
use quire_groups::shared_settings::{MIGRATION, SharedSetting};
use quire_request::operations::Operation;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const SETTING: SharedSetting<'static> =
    SharedSetting { collection: "user_writes_critical_sections", id: "global" };

const BLOCKS: &str = "blockUserWrites";

/// While this document exists, MongoDB is the system of record.
pub const MIGRATION_BLOCK: SharedSetting<'static> =
    SharedSetting { collection: MIGRATION, id: "writeBlock" };

/// Turns the user write block on or off. After turning it on, waits until no user write is in
/// progress.
pub async fn set(context: &Context<'_>, blocks: bool) -> Result<()> {
    context.store_setting(&SETTING, DocBuf::from(&doc! { BLOCKS: blocks }).as_raw()).await?;
    if blocks {
        let writes_user_data =
            |operation: &Operation| operation.writes_user_data.load(Ordering::SeqCst);
        drain(context.server, writes_user_data).await;
    }
    Ok(())
}

/// Waits until running commits and the selected operations have been applied.
pub async fn drain(server: &Server, selects: fn(&Operation) -> bool) {
    let is_admitted = |it: &Arc<Operation>| selects(it) || it.command.name == "commitTransaction";

    for operation in server.operations().list().into_iter().filter(is_admitted) {
        server.operations().wait_until_executed(operation.id).await;
    }
    // Wait for all proposed writes to be applied: an operation that timed out may have left an
    // entry in the Raft log.
    server.groups().replicated().sequencer.caught_up().await;
}

pub(crate) fn admit(context: &Context<'_>, database: &str) -> Result<()> {
    match database {
        "config" | "local" => Ok(()),
        "admin" if context.client.is_migration => Ok(()),
        "admin" => check_migration(context.server.groups()),
        _ => admit_user_write(context),
    }
}

/// Fails while user writes are blocked. An operation that has already passed this check may finish;
/// `setUserWriteBlockMode` waits for such operations when it enables the block.
pub fn admit_user_write(context: &Context<'_>) -> Result<()> {
    if context.client.is_migration {
        return Ok(());
    }
    // Mark the operation as writing before checking whether writes are blocked, so that a
    // concurrent `setUserWriteBlockMode` either waits for this write or rejects it.
    let admitted = &context.operation.writes_user_data;
    if admitted.swap(true, Ordering::SeqCst) {
        return Ok(());
    }
    check(context.server.groups()).inspect_err(|_| admitted.store(false, Ordering::SeqCst))
}

/// Fails while user writes are blocked. A standalone server ignores `setUserWriteBlockMode`,
/// because it has no way to lift that block.
pub fn check(groups: &GroupRouter) -> Result<()> {
    check_migration(groups)?;
    if groups.replica_set().is_none() {
        return Ok(());
    }
    let blocks = SETTING.read_with(groups, |doc| doc.get(BLOCKS).and_then(RawValue::as_bool))?;
    match blocks.flatten() {
        Some(true) => Err(CommandError::new(Code::UserWritesBlocked, "User writes blocked")),
        _ => Ok(()),
    }
}

pub(crate) fn check_migration(groups: &GroupRouter) -> Result<()> {
    match MIGRATION_BLOCK.read_with(groups, |_| ())? {
        None => Ok(()),
        Some(()) => Err(CommandError::new(
            Code::UserWritesBlocked,
            "User writes blocked: a migration is in progress, and writes must go to MongoDB. See \
             'quired migrate status'",
        )),
    }
}
