//! HTTP Basic authentication (RFC 7617) for the metrics endpoint.
//!
//! Access requires the `serverStatus` privilege. Credentials are sent with each request, and
//! failures are delayed and logged like any other failed login.

use super::sasl::{credentials, mechanisms_of, reject_login, resolve_rights};
use crate::SecurityState;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_errors::Result;
use quire_privileges::{AccessTarget, ActionSet, PrivilegeAction, UserName};
use quire_request::client::Client;
use quire_sasl::{ScramMechanism, Zeroizing};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const BASIC_SCHEME: &str = "Basic";

/// Checks the `Authorization` header of a status or metrics request. Deriving the key from the
/// password blocks for milliseconds. The error value is how long the caller must delay the
/// rejection.
pub fn authorize_http_request(
    security: &SecurityState,
    remote: Option<SocketAddr>,
    authorization: Option<&str>,
) -> std::result::Result<(), Duration> {
    if !security.access.is_enforced() {
        return Ok(());
    }
    let (user, password) = authorization.and_then(parse_basic_auth).ok_or(Duration::ZERO)?;
    let client = Client::new(0, remote);
    if !is_password_of(security, &user, &password).map_err(|_| Duration::ZERO)? {
        reject_login((security, &client), &user, BASIC_SCHEME, "wrong password");
        let address = remote.map(|remote| remote.ip());
        return Err(security.access.attempts.failed(address, &user, Instant::now()));
    }
    let status = ActionSet::of(&[PrivilegeAction::ServerStatus]);
    match resolve_rights(security, &client, (&user, None), BASIC_SCHEME) {
        Ok((_, rights)) if rights.privileges.allow(&AccessTarget::Cluster, status) => Ok(()),
        _ => Err(Duration::ZERO),
    }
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
