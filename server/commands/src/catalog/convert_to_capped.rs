//! `convertToCapped`: a collection becomes a capped one.
//!
//! Its writers wait meanwhile; readers see the old one until the new one is whole.

use super::{capped_copy, target};
use quire_context::{Command, Context, Handler, computed};
use quire_errors::{CommandError, Result};
use quire_execution::check_writable;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "convertToCapped",
    "makes a collection a capped one",
    Authorization::On(Resource::Collection, &[PrivilegeAction::ConvertToCapped]),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(run(context))),
)
.on_collection();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.sought_namespace()?;
    let missing = || format!("source collection {namespace} does not exist");
    target::refuse_series(&namespace, None)?;
    // MongoDB looks at no other field.
    let size = capped_copy::take_size(&mut context.arguments()?)?;
    if computed::exists(context, &namespace) {
        return Err(CommandError::bad_value(format!("{namespace} cannot be made a capped one")));
    }
    let sequencer = context.catalog_writer(&namespace, &[PrivilegeAction::ConvertToCapped])?;
    let catalog = sequencer.documents().catalog();
    target::refuse_series(&namespace, catalog.find(&namespace).map(|there| &**there))?;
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
