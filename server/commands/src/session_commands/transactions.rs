//! `commitTransaction` and `abortTransaction`: a transaction ends.

use quire_errors::Result;
use quire_service::command::{Authorization, Command, DataUse, Handler, own_things};
use quire_service::reply::Reply;
use quire_service::server::Context;
use quire_service::stable_api::Api;
use quire_service::{transactions, write_block};

pub const COMMIT: Command = Command::new(
    "commitTransaction",
    "lets everything that a transaction has written take effect",
    Authorization::OfParts(own_things),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(commit(context))),
)
.in_admin()
.admitted_ahead()
.in_api(Api::V1);

pub const ABORT: Command = Command::new(
    "abortTransaction",
    "forgets everything that a transaction has written",
    Authorization::OfParts(own_things),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(abort(context))),
)
.in_admin()
.admitted_ahead()
.in_api(Api::V1);

async fn commit(context: &Context<'_>) -> Result<Reply> {
    check_arguments(context)?;
    transactions::commit(context, write_block::check).await?;
    Ok(Reply::ok())
}

async fn abort(context: &Context<'_>) -> Result<Reply> {
    check_arguments(context)?;
    transactions::abort(context).await?;
    Ok(Reply::ok())
}

fn check_arguments(context: &Context<'_>) -> Result<()> {
    let mut arguments = context.arguments()?;
    // Clients of a sharded cluster tell by it where the transaction is.
    arguments.ignore("recoveryToken");
    arguments.finish()
}
