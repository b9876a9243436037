//! `quireFinalizeUpgrade`: raises the format version to the newest one of this release.

use quire_documents::{Effect, FormatVersion};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "quireFinalizeUpgrade",
    "Starts using this release's newest data format, which older releases cannot read",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::SetFeatureCompatibilityVersion]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let is_confirmed = arguments.flag("confirm")?;
    arguments.finish()?;
    let (group, newest) = (context.server.groups().replicated(), FormatVersion::newest());
    if group.documents.format_version() < newest {
        if !is_confirmed {
            return Err(CommandError::illegal_operation(
                "finalising an upgrade cannot be undone; repeat the command with confirm: true",
            ));
        }
        let set = context.server.replica_set().filter(|it| !it.is_standalone());
        if let Some(hosts) = set.map(|it| it.members_without(newest)).filter(|it| !it.is_empty()) {
            let message = format!(
                "these members are unreachable or do not support format version {}: {}; upgrade or remove them",
                newest.0,
                hosts.join(", ")
            );
            return Err(CommandError::new(Code::IncompatibleServerVersion, message));
        }
        group.sequencer.append(vec![Effect::RaiseFormat(newest)]).await?;
    }
    Ok(Reply::with(|b| _ = b.append_i32("formatVersion", newest.0.into())))
}
