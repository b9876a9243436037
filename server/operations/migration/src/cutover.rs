//! The cut-over: stops writes on MongoDB, and applies the last of them to Quire.
//!
//! | Mechanism | MongoDB | Effect on a write | Weakness |
//! |---|---|---|---|
//! | write block (`setUserWriteBlockMode`) | 6.0 and later | fails | privileged users bypass it |
//! | fsync lock | before 6.0, or `--lock` | waits | an election releases it |
//!
//! **Invariant:** when the cut-over succeeds, Quire has every write that MongoDB has acknowledged.
//!
//! 1. Catch up while MongoDB still accepts writes. This only shortens the outage.
//! 2. Block MongoDB's writes.
//! 3. Apply its changes up to a *barrier*: an oplog timestamp that no acknowledged write exceeds.
//! 4. Copy any collections that those changes invalidated, and the users and roles.
//! 5. Apply the changes up to a second barrier. A change between the barriers, or a lost fsync
//!    lock, shows that MongoDB is not reliably blocked, and the cut-over fails.
//!
//! Every step can be repeated, so after a crash the new primary starts again at step 1.

use crate::changes::{OplogReadConcern, latest_oplog_time, to_log_timestamp};
use crate::document::documents_in;
use crate::error::{fatal, ignore_codes};
use crate::follower::SourceFollower;
use crate::local_primary::LocalPrimary;
use crate::privileges::SourcePrivileges;
use crate::remote::{APP_NAME, Remote};
use crate::state::{CutoverOptions, MigrationState, Phase};
use quire_bson::{DocBuf, Document, RawValue, Timestamp, doc};
use quire_errors::{Code, Result};
use std::time::{Duration, Instant};

/// The lag target before a cut-over: writes are blocked once catching up takes less than this.
pub(crate) const CATCH_UP_TIME_TARGET: Duration = Duration::from_millis(500);

/// The number of attempts to catch up, after which a cut-over blocks writes whatever the lag.
pub(crate) const CATCH_UP_ROUNDS_MAX: usize = 5;

/// How long a cut-over may take before it is aborted and writes are unblocked.
const TIMEOUT_MILLIS: i64 = 30_000;

const UNBLOCK_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the wall clock time by which a cut-over that starts now must be complete.
pub(crate) fn new_deadline_millis(local: &LocalPrimary) -> i64 {
    local.server.now_millis().saturating_add(TIMEOUT_MILLIS)
}

/// Checks that MongoDB's writes can be blocked reliably. Returns the requested options, with the
/// fsync lock turned on if MongoDB is too old to have a write block.
pub(crate) async fn prepare(
    local: &LocalPrimary,
    state: &MigrationState,
    requested: CutoverOptions,
) -> Result<CutoverOptions> {
    let source = local.connect(&state.source_uri(&local.server)?).await?;
    let deployment = source.deployment().await?;
    let lock = requested.lock || !deployment.has_write_block();
    let options = CutoverOptions { lock, ..requested };

    if lock && deployment.is_sharded() {
        return Err(fatal("--lock is not supported for a sharded cluster"));
    }
    if lock && is_locked(&source).await? {
        return Err(fatal("another client holds MongoDB's fsync lock"));
    }

    // If MongoDB runs without authentication, there are no privileges to check.
    let Some(auth_info) = source.auth_info().await? else { return Ok(options) };
    let privileges = SourcePrivileges::from_auth_info(&auth_info);
    let mut missing = Vec::from_iter(privileges.missing_for_cutover(deployment, lock));
    if options.keeps_way_back {
        let catalog = local.catalog();
        let databases = catalog
            .collections()
            .filter(|collection| state.filter.selects(&collection.namespace))
            .map(|collection| collection.namespace.database());
        missing.extend(privileges.missing_for_way_back(deployment, databases.collect()));
    }
    if !missing.is_empty() {
        return Err(fatal(format!("missing privileges in MongoDB: {}", missing.join("; "))));
    }

    if !lock && !options.force {
        check_no_client_bypasses_block(&source).await?;
    }
    Ok(options)
}

/// Fails if a user who is connected to MongoDB can bypass its write block, as the roles `root` and
/// `restore` can. That user's writes after the cut-over would never reach Quire.
async fn check_no_client_bypasses_block(source: &Remote) -> Result<()> {
    let group_by_user = doc! { "$group": { "_id": { "$arrayElemAt": ["$effectiveUsers", 0] } } };

    for group in client_operations(source, doc! {}, group_by_user).await? {
        let Some(RawValue::Document(name)) = group.as_raw().get("_id") else { continue };
        let command = doc! { "usersInfo": name.to_document(), "showPrivileges": true };
        let reply = source.run("admin", command).await?;

        for user in documents_in(&reply, "users") {
            if SourcePrivileges::from_user_info(user).can_bypass_write_block() {
                return Err(fatal(format!(
                    "the user {} is connected to MongoDB and can bypass its write block; \
                     disconnect it, use --lock, or use --force if it does not write",
                    user.get_str("_id").unwrap_or_default()
                )));
            }
        }
    }
    Ok(())
}

/// Blocks MongoDB's writes, and waits until Quire has applied all earlier ones. Returns the instant
/// at which blocking began. After an error, MongoDB may still be blocked.
pub(crate) async fn block_and_drain(follower: &mut SourceFollower<'_>) -> Result<Instant> {
    debug_assert_eq!(follower.state.phase, Phase::CuttingOver);
    let source = follower.source;
    let uses_lock = follower.state.cutover.lock;

    // Do as much as possible while applications can still write to MongoDB.
    follower.catch_up().await?;
    follower.copy_all_search_indexes().await?;
    reduce_lag(follower).await?;

    let blocked_at = Instant::now();
    block_writes(follower).await?;

    // Apply the writes that MongoDB accepted before it was blocked.
    let first_barrier = barrier_time(source, uses_lock).await?;
    follower.advance_to(first_barrier).await?;
    let changes_at_first_barrier = follower.progress.changes;
    follower.complete_copy().await?;
    follower.synchronise_principals().await?;

    // Confirm that MongoDB has stayed blocked. A privileged client can bypass the write block, and
    // an election releases the fsync lock.
    let second_barrier = barrier_time(source, uses_lock).await?;
    follower.advance_to(second_barrier).await?;
    let has_new_changes = follower.progress.changes != changes_at_first_barrier;
    if has_new_changes || (uses_lock && !is_locked(source).await?) {
        return Err(fatal(
            "MongoDB accepted writes after it was blocked; stop the clients that bypass the block, \
             or use --lock",
        ));
    }

    // Advance Quire's cluster time past MongoDB's, because causally consistent sessions that move
    // to Quire ask to read after the last timestamp that they saw in MongoDB.
    follower.local.sequencer().advance_past(to_log_timestamp(second_barrier));
    follower.commit().await?;
    Ok(blocked_at)
}

/// Catches up with MongoDB repeatedly, until doing so is quick or the attempts are used up.
async fn reduce_lag(follower: &mut SourceFollower<'_>) -> Result<()> {
    for _ in 0..CATCH_UP_ROUNDS_MAX {
        let started = Instant::now();
        follower.complete_copy().await?;
        follower.catch_up().await?;
        if started.elapsed() < CATCH_UP_TIME_TARGET {
            break;
        }
    }
    Ok(())
}

async fn block_writes(follower: &mut SourceFollower<'_>) -> Result<()> {
    let source = follower.source;
    if follower.deployment.has_write_block() {
        set_write_block(source, true).await?;
    }

    if follower.state.cutover.lock {
        // An interrupted attempt at this cut-over may already have taken the fsync lock.
        if !is_locked(source).await? {
            source.run("admin", doc! { "fsync": 1, "lock": true }).await?;
        }
        if let Some(reader) = &mut follower.reader {
            reader.include_uncommitted(source).await?;
        }
    }
    Ok(())
}

/// Returns an oplog timestamp at or after every write that MongoDB has acknowledged.
async fn barrier_time(source: &Remote, uses_lock: bool) -> Result<Timestamp> {
    if uses_lock {
        // The fsync lock would also block a no-op write, so read the end of the oplog instead.
        latest_oplog_time(source, OplogReadConcern::Local).await
    } else {
        source.append_oplog_note().await
    }
}

/// Lets MongoDB's clients write again, by releasing the cut-over's fsync lock and write block.
pub(crate) async fn unblock(source: &Remote, state: &MigrationState) -> Result<()> {
    debug_assert!(matches!(state.phase, Phase::Aborting | Phase::Unblocking));

    // A cancelled cut-over's request to block writes may still be running in MongoDB. Wait for it,
    // or it could take effect after we have unblocked MongoDB.
    while is_block_request_running(source).await? && !is_locked(source).await? {
        tokio::time::sleep(UNBLOCK_POLL_INTERVAL).await;
    }

    if state.cutover.lock {
        unlock(source).await?;
    }
    if source.deployment().await?.has_write_block() {
        set_write_block(source, false).await?;
    }
    Ok(())
}

/// Returns whether MongoDB is still executing our request for the write block or the fsync lock.
async fn is_block_request_running(source: &Remote) -> Result<bool> {
    let command = doc! {
        "currentOp": 1,
        "appName": APP_NAME,
        "$or": [{ "command.global": true }, { "command.lock": true }],
    };
    let reply = source.run("admin", command).await?;
    Ok(documents_in(&reply, "inprog").next().is_some())
}

/// Kills the client writes that are waiting for MongoDB's fsync lock, then releases the lock. Those
/// writes would otherwise succeed in MongoDB and never reach Quire.
pub(crate) async fn discard_writes_and_unlock(source: &Remote) -> Result<()> {
    let possible_writes = doc! {
        "active": true,
        "op": { "$in": ["insert", "update", "remove", "command"] },
        "command.hello": null,
        "command.isMaster": null,
        "command.ismaster": null,
        "clientMetadata.driver.name": {
            "$not": { "$regex": "^(NetworkInterface|MongoDB Internal)" },
        },
    };
    let only_id = doc! { "$project": { "opid": 1 } };
    for operation in client_operations(source, possible_writes, only_id).await? {
        let id = operation.as_raw().get("opid").map(RawValue::to_bson);
        source.run("admin", doc! { "killOp": 1, "op": id }).await?;
    }

    unlock(source).await
}

/// Lists MongoDB's operations and idle connections that match `filter`, and passes them through the
/// aggregation stage `last_stage`. Omits those of the migration and of MongoDB's own members.
async fn client_operations(
    source: &Remote,
    mut filter: Document,
    last_stage: Document,
) -> Result<Vec<DocBuf>> {
    filter.extend(doc! {
        "client": { "$exists": true },
        "appName": { "$ne": APP_NAME },
        "effectiveUsers.user": { "$ne": "__system" },
    });
    let pipeline = vec![
        doc! { "$currentOp": { "allUsers": true, "idleConnections": true, "localOps": true } },
        doc! { "$match": filter },
        last_stage,
    ];

    source.fetch_all("admin", doc! { "aggregate": 1, "pipeline": pipeline, "cursor": {} }).await
}

async fn set_write_block(source: &Remote, enabled: bool) -> Result<()> {
    source.run("admin", doc! { "setUserWriteBlockMode": 1, "global": enabled }).await?;
    Ok(())
}

/// Returns whether any client holds MongoDB's fsync lock.
async fn is_locked(source: &Remote) -> Result<bool> {
    let reply = source.run("admin", doc! { "currentOp": 1, "opid": 0 }).await?;
    Ok(reply.contains_key("fsyncLock"))
}

/// Releases MongoDB's fsync lock completely. The lock is reentrant, so this may take several calls.
async fn unlock(source: &Remote) -> Result<()> {
    while is_locked(source).await? {
        let outcome = source.run("admin", doc! { "fsyncUnlock": 1 }).await;
        ignore_codes(&[Code::IllegalOperation], outcome)?;
    }
    Ok(())
}
