//! The `listDatabases` command.

use super::sizes::Sizes;
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_compat::stable_api::Api;
use quire_errors::Result;
use quire_query::filter::Filter;
use quire_query::interruption::checkpoint;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_security::access_control::{enforced_rights, is_allowed};
use quire_server_state::{Command, Context, Handler, Server};
use std::collections::BTreeSet;

pub const COMMAND: Command = Command::new(
    "listDatabases",
    "Lists the databases and their sizes",
    Authorization::ByRequest(
        Resource::Cluster,
        &[PrivilegeAction::ListDatabases],
        required_privileges,
    ),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(run),
)
.in_admin()
.evaluating_filter()
.in_api(Api::V1);

/// Only `authorizedDatabases: false` requires the `listDatabases` privilege. Users without the
/// privilege see only the databases that they can access.
fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    if request.body().get("authorizedDatabases").and_then(RawValue::as_bool) == Some(false) {
        privileges.add(AccessTarget::Cluster, &[PrivilegeAction::ListDatabases]);
    }
    Ok(())
}

/// Databases that are always listed, even when empty, because clients expect them.
const ALWAYS_LISTED: [&str; 3] = ["admin", "config", "local"];

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let filter = arguments.optional_doc("filter")?;
    let name_only = arguments.flag("nameOnly")?;
    let only_authorized = arguments.optional_bool("authorizedDatabases")?;
    arguments.finish()?;
    let filter = match filter {
        Some(filter) => {
            Filter::parse(filter, &context.constants(None, quire_query::ValueOrder::BYTES)?)?
        }
        None => Filter::everything(),
    };
    let sees_all = is_allowed(
        context.server.security(),
        context.client,
        &AccessTarget::Cluster,
        &[PrivilegeAction::ListDatabases],
    )?;
    let limits = enforced_rights(context.server.security(), context.client)?
        .filter(|_| only_authorized.unwrap_or(!sees_all));
    let is_authorized =
        |name: &str| limits.as_ref().is_none_or(|limits| limits.privileges.covers_any_in(name));
    let catalog = context.group().documents.catalog();
    let mut total = 0i64;
    let mut shown = Vec::new();
    let names: BTreeSet<&str> = catalog.databases().chain(ALWAYS_LISTED).collect();
    for name in names {
        checkpoint()?;
        if !is_authorized(name) {
            continue;
        }

        let size = if name_only { None } else { Some(size_on_disk(context.server, name)?) };
        let document =
            describe(name, size, !catalog.has_database(name) && !ALWAYS_LISTED.contains(&name));
        if filter.matches(document.as_raw())? {
            total = total.saturating_add(size.unwrap_or(0));
            shown.push(document);
        }
    }
    Ok(Reply::with(|reply| {
        reply.append_array("databases", |databases| {
            for document in &shown {
                databases.push_doc(document.as_raw());
            }
        });
        if !name_only {
            reply.append_i64("totalSize", total);
            reply.append_i64("totalSizeMb", total / (1024 * 1024));
        }
    }))
}

fn describe(name: &str, size: Option<i64>, empty: bool) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("name", name);
    if let Some(size) = size {
        b.append_i64("sizeOnDisk", size);
        b.append_bool("empty", empty);
    }
    b.finish()
}

/// Returns the estimated on-disk size of a database, in bytes.
fn size_on_disk(server: &Server, database: &str) -> Result<i64> {
    let view = server.groups().of(database).documents.live();
    let mut bytes = 0u64;
    for collection in view.catalog().collections_of(database) {
        let sizes = Sizes::of(server, &view, collection)?;
        bytes = bytes.saturating_add(sizes.stored).saturating_add(sizes.index_bytes());
    }
    Ok(i64::try_from(bytes).unwrap_or(i64::MAX))
}
