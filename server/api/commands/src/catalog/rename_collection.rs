//! The `renameCollection` command.
//!
//! Data is keyed by collection id, so even a rename across databases copies nothing.

use super::target;
use quire_bson::RawValue;
use quire_documents::{Catalog, Collection, CollectionId, Effect, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{Sequencer, check_case, check_creatable};
use quire_request::arguments::is_true;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "renameCollection",
    "Renames a collection",
    Authorization::ByRequest(
        Resource::Named,
        &[PrivilegeAction::RenameCollectionSameDB],
        required_privileges,
    ),
    Audit::RenameCollection,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let to = request.body().get("to").and_then(RawValue::as_str);
    let from = request.named().as_str().and_then(|from| from.split_once('.'));
    // An invalid namespace is rejected later, when the command runs.
    let Some((from, to)) = from.zip(to.and_then(|to| to.split_once('.'))) else { return Ok(()) };
    let (source, target) =
        (AccessTarget::collection(from.0, from.1), AccessTarget::collection(to.0, to.1));
    if request.body().get("dropTarget").is_some_and(is_true) {
        privileges.add(target.clone(), &[PrivilegeAction::DropCollection]);
    }
    if !is_plain_rename(from, to, |target, action| request.may(target, &[action])) {
        privileges.add(source, MOVE_FROM);
        privileges.add(target, MOVE_TO);
    }
    Ok(())
}

/// Privileges needed on the source. With `MOVE_TO` on the target, they suffice for any rename,
/// which amounts to a copy and a drop.
const MOVE_FROM: &[PrivilegeAction] = &[PrivilegeAction::Find, PrivilegeAction::DropCollection];
const MOVE_TO: &[PrivilegeAction] = &[PrivilegeAction::CreateIndex, PrivilegeAction::Insert];

/// Returns whether `renameCollectionSameDB` authorises the rename: both names are non-system
/// collections in one database, and the user gains no read access through the new name.
fn is_plain_rename(
    from: (&str, &str),
    to: (&str, &str),
    may: impl Fn(&AccessTarget, PrivilegeAction) -> bool,
) -> bool {
    let reads =
        |(database, name)| may(&AccessTarget::collection(database, name), PrivilegeAction::Find);
    from.0 == to.0
        && ![from.1, to.1].iter().any(|name| name.starts_with("system."))
        && (reads(from) || !reads(to))
        && may(&AccessTarget::database(from.0), PrivilegeAction::RenameCollectionSameDB)
}

fn open_catalog<'a>(
    context: &Context<'a>,
    from: &Namespace,
    to: &Namespace,
    drop_target: DropTarget,
) -> Result<&'a Sequencer> {
    if drop_target != DropTarget::No {
        context.require_on(to, &[PrivilegeAction::DropCollection])?;
    }
    let names = ((from.database(), from.collection()), (to.database(), to.collection()));
    if is_plain_rename(names.0, names.1, |target, action| context.allows(target, &[action])) {
        return context
            .database_writer(from.database(), &[PrivilegeAction::RenameCollectionSameDB]);
    }
    context.catalog_writer(to, MOVE_TO)?;
    context.catalog_writer(from, MOVE_FROM)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DropTarget {
    No,
    Yes,
    If([u8; 16]),
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let RawValue::String(from) = context.target() else {
        return Err(context.arguments()?.wrong_target(context.target(), "string"));
    };
    let mut arguments = context.arguments()?;
    let to = arguments.str("to")?;
    let drop_target = match arguments.take("dropTarget") {
        None | Some(RawValue::Null) => DropTarget::No,
        Some(RawValue::Boolean(flag)) if flag => DropTarget::Yes,
        Some(RawValue::Boolean(_)) => DropTarget::No,
        Some(RawValue::Binary { subtype: 4, bytes }) if bytes.len() == 16 => {
            bytes.try_into().map_or(DropTarget::No, DropTarget::If)
        }
        Some(other) => {
            return Err(arguments.wrong_type("dropTarget", other, "[bool, binData]"));
        }
    };
    arguments.optional_bool("stayTemp")?;
    arguments.finish()?;
    let (from, to) = (parse("source", from)?, parse("target", to)?);
    check_names(&from, &to)?;
    let is_unreplicated =
        |name: &Namespace| context.server.groups().is_unreplicated(name.database());
    if is_unreplicated(&from) != is_unreplicated(&to) {
        return Err(CommandError::illegal_operation(
            "Cannot rename collections between a replicated and an unreplicated database",
        ));
    }
    open_catalog(context, &from, &to, drop_target)?
        .change_catalog_within(context.concerns.deadline(), |catalog| {
            Ok((vec![rename(catalog, &from, &to, drop_target)?], ()))
        })
        .await?;
    Ok(Reply::ok())
}

fn parse(which: &str, name: &str) -> Result<Namespace> {
    if name.contains('$') {
        return Err(CommandError::illegal_operation(format!(
            "The {which} namespace must not contain '$': {name}"
        )));
    }
    Namespace::parse(name)
        .map_err(|_| CommandError::invalid_namespace(format!("Invalid {which} namespace: {name}")))
}

fn check_names(from: &Namespace, to: &Namespace) -> Result<()> {
    if from == to {
        return Err(CommandError::illegal_operation("Can't rename a collection to itself"));
    }
    if from.is_system() != to.is_system() || from.collection() == "system.views" {
        return Err(CommandError::illegal_operation(
            "Cannot rename to or from a system collection",
        ));
    }
    if to.database() == "local" && to.collection().starts_with("oplog.") {
        return Err(CommandError::illegal_operation("Can't rename a collection into an oplog"));
    }
    check_creatable(to)
}

fn rename(
    catalog: &Catalog,
    from: &Namespace,
    to: &Namespace,
    drop_target: DropTarget,
) -> Result<Effect> {
    let source = catalog.find(from).ok_or_else(|| {
        CommandError::new(
            Code::NamespaceNotFound,
            format!("Source collection {from} does not exist"),
        )
    })?;
    if source.is_view() {
        return Err(CommandError::new(
            Code::CommandNotSupportedOnView,
            format!("cannot rename view: {from}"),
        ));
    }
    target::reject_time_series(from, Some(source))?;
    check_case(catalog, to.database())?;
    let target = catalog.find(to).map(|target| target_to_drop(target, drop_target)).transpose()?;
    Ok(Effect::RenameCollection { id: source.id, to: to.clone(), drop_target: target })
}

fn target_to_drop(target: &Arc<Collection>, drop_target: DropTarget) -> Result<CollectionId> {
    let exists = |message: String| Err(CommandError::new(Code::NamespaceExists, message));
    // In MongoDB a time series is a view, and a rename never replaces a view.
    if target.is_view() || target.time_series().is_some() {
        return exists(format!("a view already exists with that name: {}", target.namespace));
    }
    match drop_target {
        DropTarget::Yes => Ok(target.id),
        DropTarget::If(uuid) if uuid == target.uuid => Ok(target.id),
        DropTarget::If(_) => exists("target namespace exists with a different UUID".to_owned()),
        DropTarget::No => exists("target namespace exists".to_owned()),
    }
}
