//! The `listCommands` command.

use quire_bson::{DocBuilder, RawValue};
use quire_compat::stable_api::ApiVersion;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, CommandProperties, DataUse, DatabaseScope};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "listCommands",
    "Lists all commands with their descriptions",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
);

fn run(context: &Context<'_>) -> Result<Reply> {
    Ok(Reply::with(|b| {
        b.append_with("commands", |b| {
            let parameters = context.server.parameters();
            let all = context.server.commands().all().into_iter();
            let emulated_version = context.server.info().emulated_version;
            for command in all.filter(|command| command.is_offered(emulated_version, parameters)) {
                b.append_with(command.name, |b| describe(b, command));
            }
        });
    }))
}

fn describe(b: &mut DocBuilder, command: &CommandProperties) {
    b.append_str("help", command.help);
    b.append_bool("requiresAuth", !matches!(command.authorization, Authorization::Anyone));
    b.append_bool("secondaryOk", true);
    b.append_bool("adminOnly", command.scope == DatabaseScope::Admin);
    append_versions(b, "apiVersions", command.api.versions);
    append_versions(b, "deprecatedApiVersions", command.api.deprecated_in);
}

fn append_versions(b: &mut DocBuilder, name: &str, versions: &[ApiVersion]) {
    b.append_array(name, |list| {
        for version in versions {
            list.push(RawValue::String(version.name()));
        }
    });
}
