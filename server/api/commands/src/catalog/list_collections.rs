//! The `listCollections` command.

use super::listing;
use crate::first_batch;
use quire_bson::{DocBuf, RawValue};
use quire_compat::stable_api::Api;
use quire_documents::Catalog;
use quire_errors::Result;
use quire_query::filter::Filter;
use quire_query::interruption::yield_point;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_security::access_control::enforced_rights;
use quire_server_state::{Command, Context, Handler, virtual_collections};

pub const COMMAND: Command = Command::new(
    "listCollections",
    "Lists the collections and views of a database",
    Authorization::ByRequest(
        Resource::Database,
        &[PrivilegeAction::ListCollections],
        required_privileges,
    ),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(run),
)
.in_api(Api::V1);

/// `listCollections` requires its own privilege, except that with `authorizedCollections` and
/// `nameOnly` any privilege in the database is enough.
fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let only_names = request.has_flag("authorizedCollections") && request.has_flag("nameOnly");
    if !(only_names && request.rights.privileges.covers_any_in(request.database())) {
        let database = AccessTarget::database(request.database());
        privileges.add(database, &[PrivilegeAction::ListCollections]);
    }
    Ok(())
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let filter = arguments.optional_doc("filter")?;
    let name_only = arguments.optional_bool("nameOnly")?.unwrap_or(false);
    let only_authorized = arguments.optional_bool("authorizedCollections")?.unwrap_or(false);
    let batch_size = first_batch::batch_size(&mut arguments, "listCollections.cursor")?;
    arguments.finish()?;
    let filter = match filter {
        Some(filter) => {
            Filter::parse(filter, &context.constants(None, quire_query::ValueOrder::BYTES)?)?
        }
        None => Filter::everything(),
    };
    let catalog = context.group().documents.catalog();
    let mut documents: Vec<DocBuf> = Vec::new();
    let limits =
        enforced_rights(context.server.security(), context.client)?.filter(|_| only_authorized);
    let is_authorized = |shown: &DocBuf| {
        let name = shown.as_raw().get("name").and_then(RawValue::as_str).unwrap_or_default();
        let target = AccessTarget::collection(context.database(), name);
        limits.as_ref().is_none_or(|limits| limits.privileges.covers(&target))
    };
    for shown in
        entries(context, &catalog, context.database(), name_only).into_iter().filter(is_authorized)
    {
        if filter.matches(shown.as_raw())? {
            documents.push(shown);
        }
    }
    let namespace = format!("{}.$cmd.listCollections", context.database());
    first_batch::cursor_reply(context, namespace, documents, batch_size)
}

/// Returns the `listCollections` entries of a database. Includes virtual collections only if it is
/// the request's own database.
pub(super) fn entries(
    context: &Context<'_>,
    catalog: &Catalog,
    database: &str,
    name_only: bool,
) -> Vec<DocBuf> {
    let emulated_version = context.server.info().emulated_version;
    let mut entries = Vec::new();
    for collection in catalog.collections_of(database) {
        yield_point();
        entries.push(listing::collection(emulated_version, collection, name_only));
        entries.extend(listing::buckets(collection, name_only));
    }
    if database == context.database() {
        entries.extend(virtual_collections::listed(context, name_only));
    }
    entries
}
