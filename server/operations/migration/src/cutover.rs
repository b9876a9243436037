//! Stops the source's writes, and applies the last of them.

use crate::changes::{latest_entry, log_time};
use crate::check::{allows, missing_for_cutover, missing_for_way_back};
use crate::error::{except, fatal};
use crate::follower::SourceFollower;
use crate::local_primary::LocalPrimary;
use crate::remote::{APP_NAME, DeploymentKind, Remote, documents_in};
use crate::state::{CutoverOptions, MigrationState};
use quire_bson::{DocBuf, Document, RawValue, doc};
use quire_errors::{Code, Result};
use std::time::{Duration, Instant};

/// Writes are blocked only once the follower can catch up this quickly.
pub(crate) const CATCH_UP_TIME_MAX: Duration = Duration::from_millis(500);
pub(crate) const CATCH_UP_ROUNDS: usize = 5;

/// The longest time for which a cut-over may block writes before it is undone.
pub(crate) const TIMEOUT_MILLIS: i64 = 30_000;

/// Checks that the source can be blocked reliably, and returns the options to use for it.
pub(crate) async fn prepare(
    local: &LocalPrimary,
    state: &MigrationState,
    mut options: CutoverOptions,
) -> Result<CutoverOptions> {
    let source = Remote::connect(&state.source_uri).await?;
    let deployment = source.deployment().await?;
    options.lock |= deployment.version < (6, 0);
    if options.lock && deployment.topology == DeploymentKind::Sharded {
        return Err(fatal("--lock is not supported for a sharded cluster"));
    }
    if options.lock && is_locked(&source).await? {
        return Err(fatal("another client holds MongoDB's fsync lock"));
    }
    let Some(login) = source.login().await? else { return Ok(options) };
    let mut missing = Vec::from_iter(missing_for_cutover(&login, deployment, options.lock));
    if options.keeps_way_back {
        let catalog = local.catalog();
        let selected =
            catalog.collections().map(|it| &it.namespace).filter(|it| state.filter.selects(it));
        missing.extend(missing_for_way_back(
            &login,
            deployment,
            selected.map(|it| it.database()).collect(),
        ));
    }
    if !missing.is_empty() {
        return Err(fatal(format!("missing privileges in MongoDB: {}", missing.join("; "))));
    }
    if !options.lock && !options.force {
        reject_exempt_clients(&source).await?;
    }
    Ok(options)
}

async fn other_operations(
    source: &Remote,
    mut filter: Document,
    last_stage: Document,
) -> Result<Vec<DocBuf>> {
    filter.extend(doc! { "client": { "$exists": true }, "appName": { "$ne": APP_NAME }, "effectiveUsers.user": { "$ne": "__system" } });
    let all =
        doc! { "$currentOp": { "allUsers": true, "idleConnections": true, "localOps": true } };
    source.all("admin", doc! { "aggregate": 1, "pipeline": [all, { "$match": filter }, last_stage], "cursor": {} }).await
}

/// The roles `root` and `restore` bypass the write block, so their writes would be lost.
async fn reject_exempt_clients(source: &Remote) -> Result<()> {
    let by_user = doc! { "$group": { "_id": { "$arrayElemAt": ["$effectiveUsers", 0] } } };
    for group in other_operations(source, doc! {}, by_user).await? {
        let Some(RawValue::Document(user)) = group.as_raw().get("_id") else { continue };
        let info = source
            .run("admin", doc! { "usersInfo": user.to_document(), "showPrivileges": true })
            .await?;
        let is_exempt = |it: &&Document| {
            allows(documents_in(it, "inheritedPrivileges"), None, "bypassWriteBlockingMode")
        };
        if let Some(user) = documents_in(&info, "users").find(is_exempt) {
            return Err(fatal(format!(
                "the user {} is connected to MongoDB and can bypass its write block; disconnect it, \
                 use --lock, or use --force if it does not write",
                user.get_str("_id").unwrap_or_default()
            )));
        }
    }
    Ok(())
}

/// Returns once Quire has every write of the blocked source, with the time at which blocking began.
pub(crate) async fn drain(follower: &mut SourceFollower<'_>) -> Result<Instant> {
    let source = follower.source;
    follower.catch_up().await?;
    for collection in follower.local.catalog().collections() {
        if !follower.copy_search_indexes(&collection.namespace).await? {
            break;
        }
    }
    for _ in 0..CATCH_UP_ROUNDS {
        let started = Instant::now();
        follower.complete_copy().await?;
        follower.catch_up().await?;
        if started.elapsed() < CATCH_UP_TIME_MAX {
            break;
        }
    }
    let blocked = Instant::now();
    if follower.deployment.version >= (6, 0) {
        set_write_block(source, true).await?;
    }
    let locks = follower.state.cutover.lock;
    if locks && !is_locked(source).await? {
        source.run("admin", doc! { "fsync": 1, "lock": true }).await?;
    }
    if locks && let Some(reader) = &mut follower.reader {
        reader.include_unconfirmed(source).await?;
    }
    let barrier = async || {
        if locks { latest_entry(source, "local").await } else { source.write_note().await }
    };
    follower.advance_to(Some(barrier().await?)).await?;
    let changes = follower.progress.changes;
    follower.complete_copy().await?;
    follower.synchronise_principals().await?;
    let end = barrier().await?;
    follower.advance_to(Some(end)).await?;
    // The fsync lock does not survive an election.
    if follower.progress.changes != changes || locks && !is_locked(source).await? {
        return Err(fatal(
            "MongoDB accepted writes after it was blocked; stop the clients that bypass the block, or use --lock",
        ));
    }
    // Causally consistent sessions may bring the source's cluster time along.
    follower.local.sequencer().advance_past(log_time(end));
    follower.commit().await?;
    Ok(blocked)
}

async fn set_write_block(source: &Remote, blocks: bool) -> Result<()> {
    source.run("admin", doc! { "setUserWriteBlockMode": 1, "global": blocks }).await.map(drop)
}

async fn is_locked(source: &Remote) -> Result<bool> {
    Ok(source.run("admin", doc! { "currentOp": 1, "opid": 0 }).await?.contains_key("fsyncLock"))
}

/// Lets the source's clients write again.
pub(crate) async fn unblock(source: &Remote, state: &MigrationState) -> Result<()> {
    // A request of the cancelled cut-over may still be waiting for a lock.
    let blocking = doc! { "currentOp": 1, "appName": APP_NAME, "$or": [{ "command.global": true }, { "command.lock": true }] };
    while documents_in(&source.run("admin", blocking.clone()).await?, "inprog").next().is_some()
        && !is_locked(source).await?
    {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    if state.cutover.lock {
        unlock(source).await?;
    }
    if source.deployment().await?.version >= (6, 0) {
        set_write_block(source, false).await?;
    }
    Ok(())
}

/// Releases the fsync lock without executing the writes that are waiting for it.
pub(crate) async fn discard_writes_and_unlock(source: &Remote) -> Result<()> {
    let filter = doc! {
        "active": true, "op": { "$in": ["insert", "update", "remove", "command"] },
        "command.hello": null, "command.isMaster": null, "command.ismaster": null,
        "clientMetadata.driver.name": { "$not": { "$regex": "^(NetworkInterface|MongoDB Internal)" } },
    };
    for operation in other_operations(source, filter, doc! { "$project": { "opid": 1 } }).await? {
        let id = operation.as_raw().get("opid").map(RawValue::to_bson);
        source.run("admin", doc! { "killOp": 1, "op": id }).await?;
    }
    unlock(source).await
}

async fn unlock(source: &Remote) -> Result<()> {
    while is_locked(source).await? {
        except(&[Code::IllegalOperation], source.run("admin", doc! { "fsyncUnlock": 1 }).await)?;
    }
    Ok(())
}
