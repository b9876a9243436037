//! The `waitForFailPoint` test command.

use super::configure_fail_point::name;
use quire_compat::emulated_version::Behaviour;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "waitForFailPoint",
    "Waits until a fail point has been entered a number of times",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests()
.available_with(Behaviour::WaitForFailPoint);

/// Waits until the fail point has been entered `timesEntered` times since server startup. This is
/// the same counter that `configureFailPoint` returns as `count`. `maxTimeMS` limits the wait.
async fn run(context: &Context<'_>) -> Result<Reply> {
    let point = context.server.failpoints().find(name(context)?)?;
    let mut args = context.arguments()?;
    let times = match args.optional_count("timesEntered")? {
        Some(times) => times,
        None => return Err(args.missing("timesEntered")),
    };
    args.finish()?;
    point.wait_until_entered(times).await;
    Ok(Reply::ok())
}
