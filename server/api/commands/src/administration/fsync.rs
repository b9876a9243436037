//! `fsync` and `fsyncUnlock`: flush data to disk and block writes for a backup.
//!
//! Acknowledged writes are already durable in the log. `fsync` also flushes the data files, so that
//! a copy taken under the lock needs no log replay. With a bucket, it skips the flush while compactions are behind.

use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, race};
use quire_request::arguments::is_true;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::host::BlockingWork;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, Server};
use std::time::Duration;

pub const FSYNC: Command = Command::new(
    "fsync",
    "Flushes data to disk and optionally blocks writes",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Fsync]),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(fsync(context))),
)
.in_admin();

pub const UNLOCK: Command = Command::new(
    "fsyncUnlock",
    "Releases one fsync lock",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Unlock]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(unlock),
)
.in_admin();

/// How long `fsync` with `lock: true` waits for running writes by default before it fails. The
/// value is MongoDB's.
const DEFAULT_LOCK_TIMEOUT: Duration = Duration::from_secs(90);

async fn fsync(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    // As in MongoDB, `lock` may be any truthy value, and unknown fields are ignored.
    let lock = args.take("lock").is_some_and(is_true);
    let timeout = args.optional_count("fsyncLockAcquisitionTimeoutMillis")?;
    let timeout = timeout.map_or(DEFAULT_LOCK_TIMEOUT, Duration::from_millis);
    if !lock {
        make_durable(context).await?;
        return Ok(Reply::with(|b| {
            b.append_i32("numFiles", 1);
        }));
    }
    let guard = FsyncLockGuard::take(context);
    let caught_up = async {
        for group in context.server.groups().all() {
            group.sequencer.caught_up().await;
        }
    };
    if let Either::Second(()) = race(caught_up, context.server.host().sleep(timeout)).await {
        return Err(CommandError::new(Code::LockTimeout, "Fsync lock timed out"));
    }
    make_durable(context).await?;
    let count = guard.keep();
    tracing::warn!(
        target: "COMMAND",
        id = 20461,
        lockCount = count,
        "Writes are blocked until fsyncUnlock"
    );
    Ok(Reply::with(|b| {
        b.append_str("info", "now locked against writes, use db.fsyncUnlock() to unlock");
        b.append_i64("lockCount", i64::from(count));
        b.append_str("seeAlso", "http://dochub.mongodb.org/core/fsynccommand");
    }))
}

/// Holds the fsync lock and releases it on drop, unless `keep` was called.
pub(crate) struct FsyncLockGuard<'a> {
    context: &'a Context<'a>,
    count: u32,
    is_retained: bool,
}

impl<'a> FsyncLockGuard<'a> {
    pub(crate) fn take(context: &'a Context<'a>) -> FsyncLockGuard<'a> {
        FsyncLockGuard { context, count: context.server.groups().fsync_lock(), is_retained: false }
    }

    fn keep(mut self) -> u32 {
        self.is_retained = true;
        self.count
    }
}

impl Drop for FsyncLockGuard<'_> {
    fn drop(&mut self) {
        if !self.is_retained {
            release(self.context.server);
        }
    }
}

/// Releases one fsync lock on every Raft group. Returns the remaining count, or `None` if no lock
/// was held.
fn release(server: &Server) -> Option<u32> {
    let left: Vec<_> = server.groups().all().map(|group| group.sequencer.fsync_unlock()).collect();
    // Report the remaining lock count of the replicated Raft group, which is first in the list.
    left.into_iter().next().flatten()
}

async fn make_durable(context: &Context<'_>) -> Result<()> {
    let server = context.server.clone();
    let flush = move || server.groups().all().try_for_each(|group| group.replica().checkpoint());
    let durable = context.server.host().run_blocking(BlockingWork::Long, flush).await?;
    durable.map_err(|fatal| {
        CommandError::new(Code::OperationFailed, format!("fsync failed: {}", fatal.reason))
    })
}

fn unlock(context: &Context<'_>) -> Result<Reply> {
    let Some(left) = release(context.server) else {
        return Err(CommandError::illegal_operation("fsyncUnlock called when not locked"));
    };
    Ok(Reply::with(|b| {
        b.append_str("info", "fsyncUnlock completed");
        b.append_i64("lockCount", i64::from(left));
    }))
}
