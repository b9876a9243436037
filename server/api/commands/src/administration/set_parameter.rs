//! `setParameter`: changes server parameters at runtime.

use quire_bson::Bson;
use quire_compat::parameters::{Levels, tls_mode};
use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::generic_arguments::is_generic;
use quire_request::reply::Reply;
use quire_request::tls::tls_not_enabled;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "setParameter",
    "Sets server parameters",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::SetParameter]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let accepted = accept(context)?;
    let mut first_was = None;
    for (n, (name, value)) in accepted.into_iter().enumerate() {
        let was = set(context, name, value)?;
        if n == 0 {
            first_was = was;
        }
    }
    Ok(Reply::with(|b| {
        if let Some(was) = &first_was {
            b.append_bson("was", was);
        }
    }))
}

/// Validates all parameter values before any is set, so that a command with an invalid value
/// changes nothing.
fn accept<'a>(context: &Context<'a>) -> Result<Vec<(&'a str, Bson)>> {
    let mut accepted: Vec<(&str, Bson)> = Vec::new();
    for element in context.body().iter().skip(1) {
        let name = element.key();
        if is_generic(name) {
            continue;
        }
        if accepted.iter().any(|(seen, _)| *seen == name) {
            return Err(CommandError::invalid_options(format!(
                "attempted to set parameter [{name}] twice in the same setParameter command"
            )));
        }
        accepted.push((name, context.server.parameters().accept(name, element.value())?));
    }
    if accepted.is_empty() {
        return Err(CommandError::invalid_options(
            "no option found to set, use help:true to see options ",
        ));
    }
    // Parameters are set in name order, and the reply's `was` field holds the old value of the
    // first parameter.
    accepted.sort_by_key(|(name, _)| *name);
    Ok(accepted)
}

fn set(context: &Context<'_>, name: &str, value: Bson) -> Result<Option<Bson>> {
    let server = context.server;
    let text = value.to_string();
    let levels = Levels::of(name, &value);
    if let Some(mode) = tls_mode(name, &value) {
        let tls = server.host().tls().ok_or_else(tls_not_enabled)?;
        tls.set_mode(&mode).map_err(CommandError::bad_value)?;
    }
    let (was, warning) = server.parameters().set(name, value);
    if let Some(levels) = levels {
        for (path, level) in levels.iter() {
            match level {
                Some(level) if path.is_empty() => server.host().set_log_verbosity(level),
                _ => server.host().set_component_verbosity(path, level),
            }
        }
    }
    let old = was.as_ref().map(Bson::to_string);
    tracing::info!(
        target: "COMMAND",
        id = 23435,
        parameterName = name,
        oldValue = old,
        newValue = text,
        "Successfully set parameter to new value"
    );
    if let Some(warning) = warning {
        tracing::warn!(target: "COMMAND", id = 7_100_045, "{warning}");
    }
    Ok(was)
}
