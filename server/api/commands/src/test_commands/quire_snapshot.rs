//! The `quireSnapshot` and `quireDropSnapshot` test commands: copy-on-write named snapshots of all
//! databases.

use quire_documents::check_database;
use quire_errors::{CommandError, Result};
use quire_execution::{NamedSnapshotSize, drop_snapshot, save_snapshot};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const SAVE: Command = Command::new(
    "quireSnapshot",
    "Saves a named snapshot of all databases, for quireRestore and quireFork",
    OVER_ALL_DATABASES,
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(save(context))),
)
.in_admin()
.for_tests();

pub const DROP: Command = Command::new(
    "quireDropSnapshot",
    "Drops a named snapshot",
    OVER_ALL_DATABASES,
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(drop_saved(context))),
)
.in_admin()
.for_tests();

/// The privileges required on all databases, because snapshots, restores and database forks can
/// read and overwrite any user's data.
const ACTIONS: &[PrivilegeAction] = &[
    PrivilegeAction::CreateCollection,
    PrivilegeAction::DropCollection,
    PrivilegeAction::Find,
    PrivilegeAction::Insert,
    PrivilegeAction::Remove,
];

pub(super) const OVER_ALL_DATABASES: Authorization =
    Authorization::ByRequest(Resource::Named, ACTIONS, over_all_databases);

fn over_all_databases(_: &AccessRequest<'_>, privileges: &mut RequiredPrivileges) -> Result<()> {
    privileges.add(AccessTarget::AnyNormal, ACTIONS);
    Ok(())
}

async fn save(context: &Context<'_>) -> Result<Reply> {
    let name = name(context)?;
    context.arguments()?.finish()?;
    Ok(size_reply(save_snapshot(&context.group().sequencer, name).await?))
}

async fn drop_saved(context: &Context<'_>) -> Result<Reply> {
    let name = name(context)?;
    context.arguments()?.finish()?;
    drop_snapshot(&context.group().sequencer, name).await?;
    Ok(Reply::ok())
}

/// Returns the snapshot name from the command's first field. Snapshot names follow the rules for
/// database names.
pub(super) fn name<'a>(context: &Context<'a>) -> Result<&'a str> {
    let target = context.target();
    let Some(name) = target.as_str() else {
        return Err(context.arguments()?.wrong_target(target, "string"));
    };
    let wrong = |_| {
        CommandError::bad_value(format!(
            "Invalid snapshot name '{name}': it must be a valid database name"
        ))
    };
    check_database(name).map_err(wrong)?;
    Ok(name)
}

pub(super) fn size_reply(NamedSnapshotSize { collections, documents }: NamedSnapshotSize) -> Reply {
    Reply::with(|b| {
        b.append_i64("collections", i64::try_from(collections).unwrap_or(i64::MAX));
        b.append_i64("documents", i64::try_from(documents).unwrap_or(i64::MAX));
    })
}
