//! The `sleep` test command: waits, optionally blocking all writes.
//!
//! Quire has no global lock. Both of MongoDB's lock modes (`r` and `w`) block writes here, and
//! neither blocks reads.

use crate::administration::FsyncLockGuard;
use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::time::Duration;

pub const COMMAND: Command = Command::new(
    "sleep",
    "Sleeps for a specified time, optionally blocking writes",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

/// How long `sleep` waits if no duration is specified.
const DEFAULT: Duration = Duration::from_secs(10);

async fn run(context: &Context<'_>) -> Result<Reply> {
    let (duration, blocks_writes) = read(context)?;
    let hold = blocks_writes.then(|| FsyncLockGuard::take(context));
    if hold.is_some() {
        context.group().sequencer.caught_up().await;
    }
    context.server.host().sleep(duration).await;
    Ok(Reply::ok())
}

/// Parses the duration and whether to block writes.
fn read(context: &Context<'_>) -> Result<(Duration, bool)> {
    let mut args = context.arguments()?;
    let (secs, seconds) = (args.optional_count("secs")?, args.optional_count("seconds")?);
    let millis = args.optional_count("millis")?;
    let exclusive = args.optional_flag("w")?;
    let lock = args.optional_str("lock")?;
    // `lockTarget` is ignored: writes to all databases are blocked.
    args.optional_str("lockTarget")?;
    args.finish()?;
    if secs.is_some() && seconds.is_some() {
        return Err(CommandError::location(
            51_153,
            "Only one of 'secs' and 'seconds' may be specified",
        ));
    }
    let blocks_writes = match (exclusive, lock) {
        (Some(_), Some(_)) => {
            return Err(CommandError::location(34_346, "Only one of 'w' and 'lock' may be set."));
        }
        (_, Some("none")) => false,
        (_, Some("r" | "w")) => true,
        (_, Some(_)) => {
            return Err(CommandError::location(34_347, "'lock' must be one of 'r', 'w', 'none'."));
        }
        (exclusive, None) => exclusive == Some(true),
    };
    let secs = secs.or(seconds);
    if secs.is_none() && millis.is_none() {
        return Ok((DEFAULT, blocks_writes));
    }
    let whole = Duration::from_secs(secs.unwrap_or(0));
    Ok((whole.saturating_add(Duration::from_millis(millis.unwrap_or(0))), blocks_writes))
}
