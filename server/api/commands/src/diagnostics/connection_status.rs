//! The `connectionStatus` command.

use quire_errors::Result;
use quire_privileges::{append_privileges, append_role_names};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_security::access_control::revalidate_login;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "connectionStatus",
    "Returns the authenticated user and roles of this connection",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
);

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    let privileges = args.flag("showPrivileges")?;
    args.finish()?;
    // Look up the privileges first, since that logs out a user who has been dropped.
    let rights = revalidate_login(context.server.security(), context.client)?;
    let user = context.client.login.current();
    let rights = rights.filter(|_| user.is_some()).unwrap_or_default();
    Ok(Reply::with(|b| {
        b.append_with("authInfo", |info| {
            info.append_array("authenticatedUsers", |list| {
                if let Some(user) = &user {
                    list.push_with(|b| user.name.append(b));
                }
            });
            info.append_array("authenticatedUserRoles", |list| {
                append_role_names(list, &rights.all_roles);
            });
            if privileges {
                info.append_array("authenticatedUserPrivileges", |list| {
                    append_privileges(list, &rights.privileges);
                });
            }
        });
    }))
}
