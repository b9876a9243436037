//! The `getDefaultRWConcern` and `setDefaultRWConcern` commands: the default read concern and write
//! concern.

use quire_bson::{DateTime, Document, RawDoc, doc};
use quire_compat::emulated_version::Behaviour;
use quire_errors::{CommandError, Result};
use quire_replset::write_concern::{W, WriteConcern};
use quire_replset::{ReplicaSet, status};
use quire_request::command::{
    Audit, Authorization, DataUse, PrivilegeAction, ReadConcernLevel, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_transactions::concerns::{self, Defaults, Provenance, ReadConcern};
use std::sync::Arc;

pub const GET: Command = Command::new(
    "getDefaultRWConcern",
    "Returns the default read concern and write concern",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::GetDefaultRWConcern]),
    Audit::None,
    DataUse::None,
    Handler::Sync(get),
)
.in_admin()
.available_with(Behaviour::DefaultConcerns);

pub const SET: Command = Command::new(
    "setDefaultRWConcern",
    "Sets the default read concern and write concern",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::SetDefaultRWConcern]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(set(context))),
)
.in_admin()
.available_with(Behaviour::DefaultConcerns);

fn set_of<'a>(context: &Context<'a>) -> Result<&'a ReplicaSet> {
    let name = context.operation.command.name;
    context.server.replica_set().map(Arc::as_ref).ok_or_else(|| {
        CommandError::location(51300, format!("'{name}' is not supported on standalone nodes."))
    })
}

fn get(context: &Context<'_>) -> Result<Reply> {
    let set = set_of(context)?;
    let mut args = context.arguments()?;
    let in_memory = args.flag("inMemory")?;
    args.finish()?;
    let defaults = Defaults::stored(context.server.groups())?;
    let mut describe = describe(context, set, &defaults)?;
    if in_memory {
        describe.insert("inMemory", true);
    }
    Ok(Reply::of(&describe))
}

/// Builds the reply with the effective default read and write concerns, and whether each was set
/// explicitly or is implicit.
fn describe(context: &Context<'_>, set: &ReplicaSet, defaults: &Defaults) -> Result<Document> {
    let detail = set.local_status().bound_config.ok_or_else(status::not_initialized)?;
    let write = match &defaults.write {
        Some(write) => (write.clone(), Provenance::Global),
        None => (
            concerns::implicit_write_concern(
                context.server.info().emulated_version,
                &detail.config,
            ),
            Provenance::Implicit,
        ),
    };
    let read = match defaults.read {
        Some(level) => (level, Provenance::Global),
        None => (ReadConcernLevel::default(), Provenance::Implicit),
    };
    let mut describe = doc! {
        "defaultReadConcern": { "level": read.0.name() },
        "defaultWriteConcern": write.0.to_document(),
    };
    describe.extend(defaults.updated.clone().unwrap_or_default());
    describe.insert("defaultWriteConcernSource", write.1.source());
    describe.insert("defaultReadConcernSource", read.1.source());
    let now = DateTime::from_millis(context.server.now_millis());
    describe.insert("localUpdateWallClockTime", now);
    Ok(describe)
}

async fn set(context: &Context<'_>) -> Result<Reply> {
    let set = set_of(context)?;
    let mut args = context.arguments()?;
    let write = args.optional_doc("defaultWriteConcern")?;
    let read = args.optional_doc("defaultReadConcern")?;
    args.finish()?;
    if write.is_none() && read.is_none() {
        return Err(CommandError::bad_value(
            "At least one of the \"defaultReadConcern\" or \"defaultWriteConcern\" fields must be \
             present",
        ));
    }
    let mut defaults = Defaults::stored(context.server.groups())?;
    if let Some(write) = write {
        defaults.write = write_concern(write, &defaults)?;
    }
    if let Some(read) = read {
        defaults.read = read_level(read)?;
    }
    defaults.updated = Some(doc! {
        "updateOpTime": set.operation_time(),
        "updateWallClockTime": DateTime::from_millis(context.server.now_millis()),
    });
    context.store_setting(&concerns::DEFAULTS, defaults.to_bson().as_raw()).await?;
    describe(context, set, &defaults).map(|describe| Reply::of(&describe))
}

/// Parses a new default write concern. An empty document means "no default", and is allowed only if
/// no default has been set before.
fn write_concern(concern: RawDoc<'_>, before: &Defaults) -> Result<Option<WriteConcern>> {
    if concern.is_empty() {
        if before.write.is_none() {
            return Ok(None);
        }
        return Err(CommandError::illegal_operation(
            "The global default write concern cannot be unset once it is set.",
        ));
    }
    let concern = WriteConcern::parse(concern)?;
    match concern.w {
        Some(W::Count(0)) => Err(CommandError::bad_value(
            "Unacknowledged write concern is not allowed as the default write concern",
        )),
        None => Err(CommandError::bad_value("The default write concern must specify 'w'")),
        Some(_) => Ok(Some(concern)),
    }
}

fn read_level(concern: RawDoc<'_>) -> Result<Option<ReadConcernLevel>> {
    if concern.is_empty() {
        return Ok(None);
    }
    let concern = ReadConcern::parse(concern)?;
    let level = concern.level.unwrap_or_default();
    if concern.needs_waiting() || level == ReadConcernLevel::Snapshot {
        return Err(CommandError::bad_value(format!(
            "level: '{}' is not suitable for the default read concern",
            level.name()
        )));
    }
    Ok(Some(level))
}
