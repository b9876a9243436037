//! `fsync` and `fsyncUnlock`: what is written becomes durable, and writes stop for a backup.
//!
//! Every acknowledged write is durable already, in the log. `fsync` makes the data itself durable, so
//! that files copied while writes are held need no log to be replayed.

use quire_context::{Command, Context, Handler, Server};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, race};
use quire_request::arguments::is_true;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use std::time::Duration;

pub const FSYNC: Command = Command::new(
    "fsync",
    "makes everything durable, and holds writes when asked to",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Fsync]),
    DataUse::None,
    Handler::Later(|context| Box::pin(fsync(context))),
)
.in_admin();

pub const UNLOCK: Command = Command::new(
    "fsyncUnlock",
    "lets held writes go on",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Unlock]),
    DataUse::None,
    Handler::Now(unlock),
)
.in_admin();

/// How long running writes may take before a lock gives up; MongoDB's default.
const PATIENCE: Duration = Duration::from_secs(90);

async fn fsync(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    // Anything but a false value locks, and MongoDB looks at no other field.
    let lock = args.take("lock").is_some_and(is_true);
    let patience = args.optional_count("fsyncLockAcquisitionTimeoutMillis")?;
    let patience = patience.map_or(PATIENCE, Duration::from_millis);
    if !lock {
        make_durable(context)?;
        return Ok(Reply::with(|b| {
            b.append_i32("numFiles", 1);
        }));
    }
    let hold = Hold::take(context);
    let caught_up = async {
        for group in context.server.groups().all() {
            group.sequencer.caught_up().await;
        }
    };
    if let Either::Second(()) = race(caught_up, context.server.host().sleep(patience)).await {
        return Err(CommandError::new(Code::LockTimeout, "Fsync lock timed out"));
    }
    make_durable(context)?;
    let count = hold.keep();
    tracing::warn!(
        target: "COMMAND",
        id = 20461,
        lockCount = count,
        "Writes are held until fsyncUnlock"
    );
    Ok(Reply::with(|b| {
        b.append_str("info", "now locked against writes, use db.fsyncUnlock() to unlock");
        b.append_i64("lockCount", i64::from(count));
        b.append_str("seeAlso", "http://dochub.mongodb.org/core/fsynccommand");
    }))
}

/// A hold on all writes that ends with the command, unless it is kept.
pub(crate) struct Hold<'a> {
    context: &'a Context<'a>,
    count: u32,
    kept: bool,
}

impl<'a> Hold<'a> {
    pub(crate) fn take(context: &'a Context<'a>) -> Hold<'a> {
        Hold { context, count: context.server.groups().hold_writes(), kept: false }
    }

    fn keep(mut self) -> u32 {
        self.kept = true;
        self.count
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        if !self.kept {
            release(self.context.server);
        }
    }
}

/// Takes one hold back from every log. Gives how many are left; `None` when there was none.
fn release(server: &Server) -> Option<u32> {
    let left: Vec<_> =
        server.groups().all().map(|group| group.sequencer.release_writes()).collect();
    // The set's is the first.
    left.into_iter().next().flatten()
}

fn make_durable(context: &Context<'_>) -> Result<()> {
    let durable = context.server.groups().all().try_for_each(|group| group.replica().checkpoint());
    durable.map_err(|fatal| {
        CommandError::new(Code::OperationFailed, format!("fsync failed: {}", fatal.reason))
    })
}

fn unlock(context: &Context<'_>) -> Result<Reply> {
    let Some(left) = release(context.server) else {
        return Err(CommandError::new(
            Code::IllegalOperation,
            "fsyncUnlock called when not locked",
        ));
    };
    Ok(Reply::with(|b| {
        b.append_str("info", "fsyncUnlock completed");
        b.append_i64("lockCount", i64::from(left));
    }))
}
