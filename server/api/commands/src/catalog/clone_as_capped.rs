//! `cloneCollectionAsCapped`: copies a collection into a new capped collection.

use super::{capped_copy, target};
use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};
use quire_execution::check_creatable;
use quire_execution::writes::reject_view;
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::namespaces::namespace;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "cloneCollectionAsCapped",
    "Copies a collection into a new capped collection",
    Authorization::ByRequest(Resource::Collection, &[PrivilegeAction::Find], required_privileges),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection();

fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    use PrivilegeAction::{ConvertToCapped, CreateIndex, Find, Insert};
    required.add(access.target(), &[Find]);
    if let Some(to) = access.body().get("toCollection").and_then(RawValue::as_str) {
        required.add(access.collection(to), &[ConvertToCapped, CreateIndex, Insert]);
    }
    Ok(())
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let name = context.target();
    let from = name
        .as_str()
        .ok_or_else(|| arguments.wrong_type("cloneCollectionAsCapped", name, "string"))?;
    let to = match arguments.take("toCollection") {
        Some(RawValue::String(to)) => to,
        other => {
            let other = other.unwrap_or(RawValue::Undefined);
            return Err(arguments.wrong_type("toCollection", other, "string"));
        }
    };
    let from = namespace(context.database(), from)?;
    let to = namespace(context.database(), to)?;
    let size = capped_copy::take_size(&mut arguments)?;
    let catalog = context.group().documents.catalog();
    target::reject_time_series(&from, catalog.find(&from).map(|from| &**from))?;
    let missing = || format!("source collection {from} does not exist");
    let collection = target::existing(&catalog, &from, missing)?;
    // `system.profile` is allowed as the target, because cloning into it is how users resize it.
    check_creatable(&to)?;
    let reject_existing = |there: Option<&quire_documents::Collection>| match there {
        None => Ok(()),
        Some(there) => {
            reject_view(there)?;
            Err(CommandError::new(
                Code::NamespaceExists,
                format!(
                    "cloneCollectionAsCapped failed - destination collection {to} already exists"
                ),
            ))
        }
    };
    context.require_on(&to, &[PrivilegeAction::CreateIndex, PrivilegeAction::Insert])?;
    capped_copy::copy(context, (collection, PrivilegeAction::Find), size, &to, reject_existing)
        .await?;
    Ok(Reply::ok())
}
