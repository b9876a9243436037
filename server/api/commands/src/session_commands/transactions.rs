//! The `commitTransaction` and `abortTransaction` commands.

use quire_compat::stable_api::Api;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, own_resources};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, write_block};
use quire_transactions::transactions;

pub const COMMIT: Command = Command::new(
    "commitTransaction",
    "Commits a multi-document transaction",
    Authorization::OfNested(own_resources),
    Audit::DocumentWrites,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(commit(context))),
)
.in_admin()
.admitted_ahead()
.in_api(Api::V1);

pub const ABORT: Command = Command::new(
    "abortTransaction",
    "Aborts a multi-document transaction",
    Authorization::OfNested(own_resources),
    Audit::DocumentWrites,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(abort(context))),
)
.in_admin()
.admitted_ahead()
.in_api(Api::V1);

async fn commit(context: &Context<'_>) -> Result<Reply> {
    check_arguments(context)?;
    transactions::commit(&context.session(), write_block::check).await?;
    Ok(Reply::ok())
}

async fn abort(context: &Context<'_>) -> Result<Reply> {
    check_arguments(context)?;
    transactions::abort(&context.session()).await?;
    Ok(Reply::ok())
}

fn check_arguments(context: &Context<'_>) -> Result<()> {
    let mut arguments = context.arguments()?;
    // `recoveryToken` applies only to sharded clusters.
    arguments.ignore("recoveryToken");
    arguments.finish()
}
