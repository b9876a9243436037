//! The `listCollections` command.

use super::listed;
use crate::first_batch;
use quire_bson::{DocBuf, RawValue};
use quire_compat::stable_api::Api;
use quire_context::{Command, Context, Handler, computed};
use quire_documents::Catalog;
use quire_errors::Result;
use quire_query::filter::Filter;
use quire_request::command::{
    AccessRequest, AccessTarget, Authorization, DataUse, Demands, PrivilegeAction, Resource,
};
use quire_request::reply::Reply;
use quire_security::access::limits_of;

pub const COMMAND: Command = Command::new(
    "listCollections",
    "Lists the collections and views of a database",
    Authorization::ByRequest(Resource::Database, &[PrivilegeAction::ListCollections], takes),
    DataUse::Lists,
    Handler::Now(run),
)
.in_api(Api::V1);

/// With `authorizedCollections` and `nameOnly`, any privilege in the database is enough.
fn takes(asked: &AccessRequest<'_>, demands: &mut Demands) -> Result<()> {
    let only_names = asked.asks_for("authorizedCollections") && asked.asks_for("nameOnly");
    if !(only_names && asked.rights.privileges.reach_into(asked.database())) {
        let database = AccessTarget::database(asked.database());
        demands.add(database, &[PrivilegeAction::ListCollections]);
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
    let limits = limits_of(context.server.security(), context.client)?.filter(|_| only_authorized);
    let is_reached = |shown: &DocBuf| {
        let name = shown.as_raw().get("name").and_then(RawValue::as_str).unwrap_or_default();
        let target = AccessTarget::collection(context.database(), name);
        limits.as_ref().is_none_or(|limits| limits.privileges.reach(&target))
    };
    for shown in
        entries(context, &catalog, context.database(), name_only).into_iter().filter(is_reached)
    {
        if filter.matches(shown.as_raw())? {
            documents.push(shown);
        }
    }
    let namespace = format!("{}.$cmd.listCollections", context.database());
    first_batch::answer(context, namespace, documents, batch_size)
}

/// Returns the `listCollections` entries of a database. Virtual collections are included only for
/// the request's own database.
pub(super) fn entries(
    context: &Context<'_>,
    catalog: &Catalog,
    database: &str,
    name_only: bool,
) -> Vec<DocBuf> {
    let persona = context.server.facts().persona;
    let mut entries = Vec::new();
    for collection in catalog.collections_of(database) {
        entries.push(listed::collection(persona, collection, name_only));
        entries.extend(listed::buckets(collection, name_only));
    }
    if database == context.database() {
        entries.extend(computed::listed(context, name_only));
    }
    entries
}
