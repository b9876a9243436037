//! Authorisation of requests against their client's privileges.

use super::first_user::{current_rights, needs_first_user};
use super::login_attempt::peer_addresses;
use super::rights::Effort;
use crate::SecurityState;
use quire_bson::{DocBuf, shell_text};
use quire_errors::{Code, CommandError, Result};
use quire_log::{Completeness, StateMachine};
use quire_memory::Tenant;
use quire_privileges::{
    AccessRights, AccessTarget, ActionSet, EXTERNAL, PrivilegeAction, Privileges,
    RequiredPrivileges, ResourcePattern, UserName,
};
use quire_protocol::Request;
use quire_replset::MemberState;
use quire_request::client::Client;
use quire_request::command::{AccessRequest, Authorization};
use quire_request::operations::Operation;
use quire_request::redaction;
use std::sync::Arc;

/// Maximum length of the rejected command quoted in an error.
const QUOTED_BYTES_MAX: usize = 1_000;

/// Rejects a request that requires privileges that its user lacks. Otherwise stores the user's
/// rights in the operation, for the later namespace checks. Every command passes through here.
pub fn authorize(security: &SecurityState, operation: &Operation, request: &Request) -> Result<()> {
    let (client, command) = (&operation.client, operation.command);
    if !security.access.is_enforced() || matches!(command.authorization, Authorization::Anyone) {
        return Ok(());
    }
    if client.login.current().is_some_and(|user| user.has_expired(security.host.now_millis())) {
        let message = format!(
            "Command {} requires reauthentication since the current authorization session has expired. \
             Please re-auth.",
            command.name
        );
        return Err(CommandError::new(Code::ReauthenticationRequired, message));
    }
    let Some(rights) = revalidate_login(security, client)? else {
        let message = format!("Command {} requires authentication", command.name);
        return Err(CommandError::new(Code::Unauthorized, message));
    };
    if rights.is_expected {
        // Decide whether the initial user must be stored before that user can create other users.
        needs_first_user(security)?;
    }
    let login = client.login.current();
    let user = login.as_ref().map(|login| &login.name);
    let mut required = RequiredPrivileges::default();
    let access_request = AccessRequest { request, rights: &rights, user };
    command.authorization.add_required(&access_request, &mut required)?;
    if !required.are_met_by(&rights.privileges) {
        return Err(unauthorized_error(request));
    }
    *operation.used_privileges.lock() = required;
    let _ = operation.rights.set(rights);
    Ok(())
}

/// Returns the tenant whose share of memory and CPUs a client's request to `database` uses. It
/// depends on the user's cached rights.
pub fn tenant_of(security: &SecurityState, client: &Client, database: &str) -> Tenant {
    if !security.access.is_enforced() {
        return Tenant::of_database(database);
    }
    let Some(user) = client.login.current() else { return client.anonymous_tenant() };

    tenant_of_user(security, &user.name, &user.cached_rights(), database)
}

pub(super) fn tenant_of_user(
    security: &SecurityState,
    user: &UserName,
    rights: &AccessRights,
    database: &str,
) -> Tenant {
    let exists =
        || security.groups.all().any(|group| group.documents.catalog().has_database(database));
    // An operator's commands in `admin` must not depend on the share of an application's database.
    let has_share = match database {
        "admin" => rights.privileges.covers_any_in(database),
        _ => rights.privileges.is_user_of(database, exists),
    };
    if has_share {
        return Tenant::of_database(database);
    }

    // Neither another database's name nor a new user may give a tenant a second share.
    let mut named = rights.privileges.iter().filter_map(|privilege| privilege.resource.database());
    let own_database = named.find(|name| !matches!(*name, "config" | "local"));
    match own_database {
        Some(name) => Tenant::of_database(name),
        None if user.database == "admin" => Tenant::WITHOUT_DATABASE,
        None => Tenant::of_database(&user.database),
    }
}

pub fn unauthorized_error(request: &Request) -> CommandError {
    let quoted = redaction::command(request.body(), QUOTED_BYTES_MAX);
    let quoted = shell_text(DocBuf::from(&quoted).as_raw());
    let database = request.database();
    let message = format!("not authorized on {database} to execute command {quoted}");
    CommandError::new(Code::Unauthorized, message)
}

/// Returns the client's current rights, or `None` if it must authenticate first. A user who was
/// dropped or no longer meets the authentication restrictions is logged out.
///
/// Call it only at the start of a command. An authorised command must keep its user, which determines the owner of
/// its cursor, its audit record and its identity on another member.
pub fn revalidate_login(
    security: &SecurityState,
    client: &Client,
) -> Result<Option<Arc<AccessRights>>> {
    if let Some(rights) = rights_of(security, client)? {
        return Ok(Some(rights));
    }
    let Some(user) = client.login.current() else { return Ok(None) };

    tracing::info!(
        target: "ACCESS",
        id = 20245,
        ctx = client.name(),
        user = %user.name,
        "Removed deleted user from session cache of user information"
    );
    client.login.log_out();
    unauthenticated_rights(security, client)
}

/// Returns the client's current rights, or `None` if it has no valid login. Never changes its user.
pub(super) fn rights_of(
    security: &SecurityState,
    client: &Client,
) -> Result<Option<Arc<AccessRights>>> {
    let documents = &security.groups.metadata().documents;
    let Some(user) = client.login.current() else {
        return unauthenticated_rights(security, client);
    };

    // Read the current version last. If another connection has replaced the rights, it is then newer
    // than `validated_at`, and this connection checks the new restrictions.
    let (validated_at, before) = {
        let rights = user.rights.lock();
        (rights.validated_at, rights.shared.get())
    };
    if validated_at >= documents.user_data_version() {
        return Ok(Some(before));
    }
    // During a resynchronisation the users are missing, but have not been dropped.
    let keeps_cached_rights = || {
        documents.completeness() == Completeness::Partial && before.admit(peer_addresses(client))
    };
    if keeps_cached_rights() {
        return Ok(Some(before));
    }
    let found = current_rights(security, &user.name, user.granted.as_deref(), Effort::Unlimited)?;
    let is_still_valid = |now: &AccessRights| {
        let is_same = match before.is_expected {
            true => now.is_expected || security.access.expected.is_created_here(),
            false => now.are_of_same_user(&before),
        };
        is_same && now.admit(peer_addresses(client))
    };
    if let Some(rights) = found {
        let now = rights.shared.get();
        if is_still_valid(&now) {
            *user.rights.lock() = rights;
            return Ok(Some(now));
        }
    }
    Ok(keeps_cached_rights().then_some(before))
}

/// Localhost exception: while no user exists, a local client may create the first user and initiate
/// the replica set. It is disabled during initial sync, when the users are not yet known. It
/// excludes the HTTP port, where a local address is often that of a reverse proxy.
fn unauthenticated_rights(
    security: &SecurityState,
    client: &Client,
) -> Result<Option<Arc<AccessRights>>> {
    use PrivilegeAction::{
        CreateUser, GetCmdLineOpts, GetParameter, GrantRole, ReplSetConfigure, ReplSetGetStatus,
        ServerStatus, Shutdown,
    };
    let is_local = client.remote.is_none_or(|remote| remote.ip().to_canonical().is_loopback());
    let is_first = is_local
        && !client.is_tunnelled
        && security.parameters.allows_localhost_exception()
        && security.groups.metadata().documents.completeness() == Completeness::Complete
        && security.access.awaits_first_user(&security.groups.metadata().documents)?;
    if !is_first {
        return Ok(None);
    }
    let mut privileges = Privileges::default();
    let database = |name: &str| ResourcePattern::Database(name.to_owned());
    privileges.grant(database("admin"), ActionSet::of(&[CreateUser, GrantRole]));
    privileges.grant(database(EXTERNAL), ActionSet::of(&[CreateUser]));
    let set_up = ActionSet::of(&[ReplSetConfigure, ReplSetGetStatus]);
    privileges.grant(ResourcePattern::Cluster, set_up);
    let set = security.groups.replica_set();
    if set.is_some_and(|set| set.local_status().state == MemberState::Arbiter) {
        // An arbiter stores no data and so never has users. The localhost exception therefore also
        // lets clients monitor it and shut it down.
        let actions = ActionSet::of(&[GetCmdLineOpts, GetParameter, ServerStatus, Shutdown]);
        privileges.grant(ResourcePattern::Cluster, actions);
    }
    Ok(Some(Arc::new(AccessRights::of(privileges))))
}

/// Returns whether the client is also allowed `actions` on `target`, for commands whose behaviour
/// depends on extra privileges.
pub fn is_allowed(
    security: &SecurityState,
    client: &Client,
    target: &AccessTarget,
    actions: &[PrivilegeAction],
) -> Result<bool> {
    if !security.access.is_enforced() {
        return Ok(true);
    }
    let rights = rights_of(security, client)?;
    let actions = ActionSet::of(actions);
    Ok(rights.is_some_and(|rights| rights.privileges.allow(target, actions)))
}

/// Returns whether the client still has the privileges that its command required when it started.
pub fn is_still_allowed(
    security: &SecurityState,
    client: &Client,
    required: &RequiredPrivileges,
) -> Result<bool> {
    if !security.access.is_enforced() {
        return Ok(true);
    }
    let rights = rights_of(security, client)?;
    Ok(rights.is_some_and(|rights| required.are_met_by(&rights.privileges)))
}

/// Returns the client's access rights, or `None` if access control is not enforced. Commands use
/// them to filter their output.
pub fn enforced_rights(
    security: &SecurityState,
    client: &Client,
) -> Result<Option<Arc<AccessRights>>> {
    if !security.access.is_enforced() {
        return Ok(None);
    }
    let rights = rights_of(security, client)?;
    Ok(Some(rights.unwrap_or_default()))
}
