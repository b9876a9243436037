//! X.509 certificate authentication (`MONGODB-X509`).
//!
//! Maps a client certificate to a user. The TLS handshake has already verified the certificate
//! chain and the client's possession of the key.

use super::sasl::{log_in, reject_login, resolve_rights};
use crate::SecurityState;
use quire_errors::Result;
use quire_privileges::{EXTERNAL, LoggedIn, MemberKeys, UserName};
use quire_request::client::Client;
use quire_sasl::X509;
use std::sync::Arc;

/// Logs in the subject of the connection's certificate. If the client names a user in `claimed`, it
/// must match the subject.
pub fn log_in_with_certificate(
    security: &SecurityState,
    client: &Client,
    claimed: Option<&str>,
    is_speculative: bool,
) -> Result<UserName> {
    let reject = |why| {
        let user = UserName::new(claimed.unwrap_or_default(), EXTERNAL);
        reject_login((security, client), &user, X509, why)
    };
    let certificate = client.certificate.get();
    if certificate.is_some_and(|certificate| certificate.is_member) {
        let (name, rights) = (MemberKeys::name(), (u64::MAX, MemberKeys::rights()));
        let member = LoggedIn::new(name.clone(), X509, None, rights);
        log_in(security, client, Arc::new(member), is_speculative)?;
        return Ok(name);
    }
    if !security.parameters.offers_mechanism(X509) {
        return Err(reject("MONGODB-X509 is not enabled in authenticationMechanisms"));
    }
    let Some(certificate) = certificate else {
        return Err(reject("the client did not present a certificate"));
    };
    if claimed.is_some_and(|claimed| claimed != certificate.subject) {
        return Err(reject("There is no x.509 client certificate matching the user."));
    }
    let name = UserName::new(&*certificate.subject, EXTERNAL);
    let roles = certificate.roles.clone();
    let rights = resolve_rights(security, client, (&name, roles.as_deref()), X509)?;
    let user = LoggedIn::new(name.clone(), X509, roles, rights);
    log_in(security, client, Arc::new(user), is_speculative)?;
    Ok(name)
}
