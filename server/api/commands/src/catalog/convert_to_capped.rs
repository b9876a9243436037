//! `convertToCapped`: converts a collection to a capped collection.
//!
//! Writers wait during the conversion; readers see the old collection until it completes.

use super::{capped_copy, target};
use quire_errors::{CommandError, Result};
use quire_execution::check_writable;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, virtual_collections};

pub const COMMAND: Command = Command::new(
    "convertToCapped",
    "Converts a collection to a capped collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::ConvertToCapped]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.lookup_namespace()?;
    let missing = || format!("source collection {namespace} does not exist");
    target::reject_time_series(&namespace, None)?;
    // `convertToCapped` ignores every field except `size`, as in MongoDB.
    let size = capped_copy::take_size(&mut context.arguments()?)?;
    if virtual_collections::exists(context, &namespace) {
        return Err(CommandError::bad_value(format!(
            "{namespace} cannot be converted to a capped collection because the server generates \
             its contents"
        )));
    }
    let sequencer = context.catalog_writer(&namespace, &[PrivilegeAction::ConvertToCapped])?;
    let catalog = sequencer.documents().catalog();
    target::reject_time_series(&namespace, catalog.find(&namespace).map(|there| &**there))?;
    let collection = target::existing(&catalog, &namespace, missing)?;
    check_writable(&namespace)?;
    let _hold = sequencer.hold_collection(collection.id).await;
    capped_copy::copy(
        context,
        (collection, PrivilegeAction::ConvertToCapped),
        size,
        &namespace,
        |_| Ok(()),
    )
    .await?;
    Ok(Reply::ok())
}
