//! Commands that one member forwards to another on behalf of a client.
//!
//! The forwarding member names its client's user in MongoDB's generic argument `$audit`. The receiving member runs
//! the command as that user: privileges, `$$USER_ROLES`, sessions and the audit log all refer to the user, not to
//! the member. The argument is ignored unless the connection is authenticated as a member.

use super::first_user::current_rights;
use super::rights::Effort;
use crate::SecurityState;
use quire_bson::{DocBuilder, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{
    LoggedIn, LoginRights, MemberKeys, SharedRights, UserName, append_role_names, role_names,
};
use quire_request::client::Client;
use std::sync::Arc;

pub const IMPERSONATION_ARGUMENT: &str = "$audit";
const USER: &str = "$impersonatedUser";

/// The roles from a certificate or token. The recipient reads those of a stored user itself.
const ROLES: &str = "$impersonatedRoles";

/// The `userId` field, present only for users stored in `admin.system.users`.
const USER_ID: &str = "$impersonatedUserId";

/// Adds the client's authenticated user to a forwarded command. Fails if access control is enforced and there is none,
/// because the command would run with the member's privileges.
pub fn append_impersonation(
    security: &SecurityState,
    client: &Client,
    command: &mut DocBuilder,
) -> Result<()> {
    let Some(user) = client.login.current() else {
        if security.access.is_enforced() {
            return Err(CommandError::new(
                Code::Unauthorized,
                "a forwarded command requires authentication",
            ));
        }
        return Ok(());
    };

    let rights = user.cached_rights();
    command.append_with(IMPERSONATION_ARGUMENT, |audit| {
        audit.append_with(USER, |name| user.name.append(name));

        if let Some(id) = &rights.id {
            audit.append(USER_ID, RawValue::Binary { subtype: 4, bytes: id });
        }
        if let Some(roles) = &user.granted {
            audit.append_array(ROLES, |list| append_role_names(list, roles));
        }
    });
    Ok(())
}

/// Guard that ends impersonation on drop by logging the connection back in as the internal user.
pub struct Impersonation<'a> {
    client: &'a Client,
    member: Arc<LoggedIn>,
    /// Keeps the user's rights in the registry, so that concurrent commands share them.
    _rights: Arc<SharedRights>,
}

impl Drop for Impersonation<'_> {
    fn drop(&mut self) {
        self.client.login.log_in(self.member.clone());
    }
}

/// Makes a connection from another member act as the user named in the forwarded `command`, until
/// the returned guard is dropped.
pub fn impersonate<'a>(
    security: &SecurityState,
    client: &'a Arc<Client>,
    command: RawDoc<'_>,
) -> Result<Option<Impersonation<'a>>> {
    if !client.is_internal() {
        return Ok(None);
    }
    let member = client.login.current().filter(|member| MemberKeys::is_name(&member.name));
    let (Some(member), Some(audit)) = (member, command.get(IMPERSONATION_ARGUMENT)) else {
        return Ok(None);
    };

    let malformed =
        || CommandError::bad_value(format!("$audit has an invalid {USER}, {USER_ID} or {ROLES}"));
    let audit = audit.as_document().ok_or_else(malformed)?;
    let name = user_name(audit).ok_or_else(malformed)?;
    if MemberKeys::is_name(&name) {
        return Ok(None);
    }
    let id = match audit.get(USER_ID) {
        Some(RawValue::Binary { bytes, .. }) => Some(bytes.try_into().map_err(|_| malformed())?),
        Some(_) => return Err(malformed()),
        None => None,
    };
    let granted = match audit.get(ROLES) {
        Some(roles) => Some(role_names(roles.as_array().ok_or_else(malformed)?, &name.database)?),
        None => None,
    };

    // Look up the user's roles locally, since this member may have applied a revocation that the
    // sender has not.
    let lookup = || current_rights(security, &name, granted.as_deref(), Effort::Unlimited);
    let found = security.login_operations.run(client, &name, lookup)?;

    let dropped = || CommandError::new(Code::Unauthorized, format!("User {name} no longer exists"));
    let shared = found.ok_or_else(dropped)?.shared;
    let rights = shared.get();
    if rights.id != id {
        return Err(dropped());
    }

    // Never refresh the user's privileges. A refresh would check the user's address restrictions
    // against the forwarding member's address instead of the client's.
    let user = LoggedIn::new(name, member.mechanism, granted, LoginRights::permanent(rights));
    client.login.log_in(Arc::new(user));
    Ok(Some(Impersonation { client, member, _rights: shared }))
}

fn user_name(audit: RawDoc<'_>) -> Option<UserName> {
    let user = audit.get(USER)?.as_document()?;
    Some(UserName::new(user.get("user")?.as_str()?, user.get("db")?.as_str()?))
}
