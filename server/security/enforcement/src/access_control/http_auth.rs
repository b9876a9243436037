//! HTTP Basic authentication (RFC 7617) for the metrics endpoint.
//!
//! Access requires the `serverStatus` privilege. Credentials are sent with each request, and
//! failures are throttled and logged like any other failed login.

use super::first_user::current_rights;
use super::login_attempt::{LoginAttempt, report_failure};
use super::sasl::{credentials, mechanisms_of};
use crate::SecurityState;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{AccessRights, AccessTarget, ActionSet, PrivilegeAction, UserName};
use quire_request::client::Client;
use quire_request::host::BlockingWork;
use quire_sasl::{ScramMechanism, Zeroizing};
use std::net::SocketAddr;
use std::sync::Arc;

const BASIC_SCHEME: &str = "Basic";

/// Returns whether the `Authorization` header of a request permits reading the metrics. Fails if the server
/// cannot decide that, as when it is overloaded.
pub async fn authorize_http_request(
    security: &Arc<SecurityState>,
    remote: Option<SocketAddr>,
    authorization: Option<&str>,
) -> Result<bool> {
    if !security.access.is_enforced() {
        return Ok(true);
    }
    let Some((user, password)) = authorization.and_then(parse_basic_auth) else { return Ok(false) };

    let client = Arc::new(Client::new(0, remote));
    security.wait_for_audit_capacity(&client, || client.anonymous_tenant()).await;
    let is_allowed = may_read_metrics(security, &client, user, password).await;
    security.wait_for_audit_events(&client).await;
    is_allowed
}

async fn may_read_metrics(
    security: &Arc<SecurityState>,
    client: &Arc<Client>,
    user: UserName,
    password: Zeroizing<String>,
) -> Result<bool> {
    let rights = match authenticate(security, client, user.clone(), password).await {
        Err(error) if error.code() == Code::AuthenticationFailed => return Ok(false),
        outcome => outcome?,
    };

    let status = ActionSet::of(&[PrivilegeAction::ServerStatus]);
    let is_allowed = rights.privileges.allow(&AccessTarget::Cluster, status);
    if !is_allowed {
        let denial =
            CommandError::new(Code::Unauthorized, "the user lacks the serverStatus privilege");
        report_failure(security, client, &user, BASIC_SCHEME, &denial);
    }
    Ok(is_allowed)
}

async fn authenticate(
    security: &Arc<SecurityState>,
    client: &Arc<Client>,
    user: UserName,
    password: Zeroizing<String>,
) -> Result<Arc<AccessRights>> {
    let attempt = LoginAttempt::begin(security, client, user.clone(), BASIC_SCHEME).await?;

    // Reading the user and deriving the key must not block the thread of the health checks.
    let verify = {
        let security = security.clone();
        let user = user.clone();
        move || is_password_of(&security, &user, &password)
    };
    if !security.host.run_blocking(BlockingWork::Short, verify).await?? {
        return Err(attempt.reject("wrong password"));
    }

    let look_up = |effort| {
        security
            .login_operations
            .run(client, &user, || current_rights(security, &user, None, effort))
    };
    let rights = attempt.accept_with(&user, look_up).await?;
    Ok(rights.shared.get())
}

/// Parses a Basic `Authorization` header into a user of `admin` and a password.
fn parse_basic_auth(authorization: &str) -> Option<(UserName, Zeroizing<String>)> {
    let (scheme, encoded) = authorization.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case(BASIC_SCHEME) {
        return None;
    }
    let decoded = Zeroizing::new(STANDARD.decode(encoded.trim()).ok()?);
    let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some((UserName::new(user, "admin"), Zeroizing::new(password.to_owned())))
}

fn is_password_of(security: &SecurityState, user: &UserName, password: &str) -> Result<bool> {
    let offered = mechanisms_of(security, user)?;
    let mut known = ScramMechanism::ALL.into_iter();
    let stored = match known.find(|mechanism| offered.contains(&mechanism.name())) {
        Some(mechanism) => credentials(security, mechanism, user)?,
        None => Vec::new(),
    };
    Ok(stored.iter().any(|stored| stored.matches_password(&user.user, password)))
}
