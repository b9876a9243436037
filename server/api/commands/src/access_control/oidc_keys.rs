//! `oidcListKeys` and `oidcRefreshKeys`: list and refresh the signing keys (JWKS) of OIDC identity
//! providers.

use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const LIST: Command = Command::new(
    "oidcListKeys",
    "Lists the cached signing keys of the OIDC identity providers",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::OidcListKeys]),
    Audit::None,
    DataUse::None,
    Handler::Sync(list),
)
.in_admin();

pub const REFRESH: Command = Command::new(
    "oidcRefreshKeys",
    "Refreshes the signing keys of the OIDC identity providers",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::OidcRefreshKeys]),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(refresh(context))),
)
.in_admin();

fn list(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let server = context.server;
    Ok(Reply::with(|reply| {
        reply.append_with("keySets", |sets| {
            for (issuer, keys) in server.security().provider_keys().known() {
                sets.append_with(issuer, |set| {
                    set.append_array("keys", |list| {
                        for fields in keys.fields() {
                            list.push_with(|key| {
                                for (name, value) in fields {
                                    key.append_str(name, &value);
                                }
                            });
                        }
                    });
                });
            }
        });
    }))
}

async fn refresh(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let server = context.server;
    let known = server.security().provider_keys();
    let failed = known.refresh(server.host().as_ref()).await;
    if failed.is_empty() {
        return Ok(Reply::ok());
    }
    let failures: Vec<String> =
        failed.iter().map(|(issuer, why)| format!("{issuer} ({why})")).collect();
    let message = format!("failed to refresh OIDC keys from {}", failures.join(", "));
    Err(CommandError::new(Code::OperationFailed, message))
}
