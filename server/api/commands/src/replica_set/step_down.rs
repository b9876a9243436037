//! The `replSetStepDown` command.

use quire_compat::emulated_version::Behaviour;
use quire_errors::{CommandError, Result};
use quire_replset::set::StepDownOptions;
use quire_request::arguments::integer;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetStepDown",
    "Steps down the primary so that another member can be elected",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetStateChange]),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

const STEP_DOWN_SECONDS: u32 = 60;
const CATCH_UP_SECONDS: u32 = 10;

async fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    set.step_down(parse(context)?).await?;
    if hang(context).await || context.server.info().emulated_version.has(Behaviour::CloseOnStepDown)
    {
        context.operation.hang_up();
        context.server.host().close_connections(&|client| !client.is_internal());
    }
    Ok(Reply::ok())
}

/// Waits while the step-down fail point is enabled. Returns whether it was enabled.
async fn hang(context: &Context<'_>) -> bool {
    let point = &context.server.failpoints().stepdown_hang;
    if point.enter().is_none() {
        return false;
    }
    tracing::info!(
        target: "REPL",
        id = 7_100_071,
        ctx = context.client.name(),
        "Step-down is blocked until its fail point is disabled"
    );
    point.until_off().await;
    true
}

fn parse(context: &Context<'_>) -> Result<StepDownOptions> {
    let mut args = context.arguments()?;
    let force = args.flag("force")?;
    let catch_up = args.optional_i64("secondaryCatchUpPeriodSecs")?;
    args.finish()?;
    let seconds = match integer(context.target()).unwrap_or(0) {
        ..0 => return Err(CommandError::bad_value("stepdown period must be a positive integer")),
        0 => STEP_DOWN_SECONDS,
        seconds => u32::try_from(seconds).unwrap_or(u32::MAX),
    };
    let catch_up_seconds = match catch_up {
        Some(..0) => {
            return Err(CommandError::bad_value(
                "secondaryCatchUpPeriodSecs period must be a positive or absent",
            ));
        }
        Some(seconds) => u32::try_from(seconds).unwrap_or(u32::MAX),
        // A forced step-down does not wait for secondaries to catch up.
        None if force => 0,
        None => CATCH_UP_SECONDS,
    };
    if seconds < catch_up_seconds {
        return Err(CommandError::bad_value(
            "stepdown period must be longer than secondaryCatchUpPeriodSecs",
        ));
    }
    Ok(StepDownOptions { seconds, catch_up_seconds, force })
}
