//! The `replSetTest` command, with which test suites wait for a member state.

use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, race};
use quire_replset::MemberState;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::time::Duration;

pub const COMMAND: Command = Command::new(
    "replSetTest",
    "Waits for this member to reach a state (for tests)",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Internal]),
    Audit::None,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

async fn run(context: &Context<'_>) -> Result<Reply> {
    context.replica_set()?;
    let mut args = context.arguments()?;
    let wanted = args.optional_i64("waitForMemberState")?;
    let timeout =
        args.optional_count("timeoutMillis")?.map_or(DEFAULT_TIMEOUT, Duration::from_millis);
    args.finish()?;
    let Some(wanted) = wanted else { return Ok(Reply::ok()) };
    let state = i32::try_from(wanted).ok().and_then(MemberState::from_number);
    let Some(state) = state else {
        return Err(CommandError::bad_value(format!("Unrecognized numerical state: {wanted}")));
    };
    let timer = context.server.host().sleep(timeout);
    match race(wait_for(context, state), timer).await {
        Either::First(reached) => reached.map(|()| Reply::ok()),
        Either::Second(()) => Err(CommandError::new(
            Code::ExceededTimeLimit,
            format!("Timed out waiting for state change to {state}"),
        )),
    }
}

async fn wait_for(context: &Context<'_>, state: MemberState) -> Result<()> {
    let set = context.replica_set()?;
    let changed = &context.server.topology().changed;
    loop {
        let seen = changed.generation();
        if set.local_status().state == state {
            return Ok(());
        }
        changed.changed_since(seen).await;
    }
}
