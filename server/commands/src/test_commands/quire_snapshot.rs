//! `quireSnapshot` and `quireDropSnapshot`: saving all databases as they are, however large.

use quire_context::{Command, Context, Handler};
use quire_documents::check_database;
use quire_errors::{CommandError, Result};
use quire_execution::{StateSize, forget_state, save_state};
use quire_request::command::{
    AccessRequest, AccessTarget, Authorization, DataUse, Demands, PrivilegeAction, Resource,
};
use quire_request::reply::Reply;

pub const SAVE: Command = Command::new(
    "quireSnapshot",
    "saves all databases as they are, for quireRestore and quireFork",
    OVER_ALL_DATABASES,
    DataUse::AltersWithoutConcern,
    Handler::Later(|context| Box::pin(save(context))),
)
.in_admin()
.for_tests();

pub const DROP: Command = Command::new(
    "quireDropSnapshot",
    "forgets what quireSnapshot has saved",
    OVER_ALL_DATABASES,
    DataUse::AltersWithoutConcern,
    Handler::Later(|context| Box::pin(drop_saved(context))),
)
.in_admin()
.for_tests();

/// What whoever saves, restores or forks could do to the documents of others without that.
const ACTIONS: &[PrivilegeAction] = &[
    PrivilegeAction::CreateCollection,
    PrivilegeAction::DropCollection,
    PrivilegeAction::Find,
    PrivilegeAction::Insert,
    PrivilegeAction::Remove,
];

pub(super) const OVER_ALL_DATABASES: Authorization =
    Authorization::ByRequest(Resource::Named, ACTIONS, over_all_databases);

fn over_all_databases(_: &AccessRequest<'_>, demands: &mut Demands) -> Result<()> {
    demands.add(AccessTarget::AnyNormal, ACTIONS);
    Ok(())
}

async fn save(context: &Context<'_>) -> Result<Reply> {
    let name = name(context)?;
    context.arguments()?.finish()?;
    Ok(sized(save_state(&context.group().sequencer, name).await?))
}

async fn drop_saved(context: &Context<'_>) -> Result<Reply> {
    let name = name(context)?;
    context.arguments()?.finish()?;
    forget_state(&context.group().sequencer, name).await?;
    Ok(Reply::ok())
}

/// The name of a snapshot, which the first field has. It may be what a database may be called.
pub(super) fn name<'a>(context: &Context<'a>) -> Result<&'a str> {
    let target = context.target();
    let Some(name) = target.as_str() else {
        return Err(context.arguments()?.wrong_target(target, "string"));
    };
    let wrong = |_| CommandError::bad_value(format!("'{name}' is no name for a snapshot"));
    check_database(name).map_err(wrong)?;
    Ok(name)
}

/// A reply that tells what a snapshot has.
pub(super) fn sized(StateSize { collections, documents }: StateSize) -> Reply {
    Reply::with(|b| {
        b.append_i64("collections", i64::try_from(collections).unwrap_or(i64::MAX));
        b.append_i64("documents", i64::try_from(documents).unwrap_or(i64::MAX));
    })
}
