//! X.509 certificate authentication (`MONGODB-X509`).
//!
//! Maps a client certificate to a user. The TLS handshake has already verified the certificate
//! chain and the client's possession of the key.

use super::login_attempt::LoginAttempt;
use super::sasl::log_in;
use crate::SecurityState;
use quire_errors::Result;
use quire_privileges::{EXTERNAL, LoggedIn, MemberKeys, UserName};
use quire_request::client::Client;
use quire_sasl::X509;
use std::sync::Arc;

/// Logs in the subject of the connection's certificate. If the client names a user in `claimed`, it
/// must match the subject.
pub async fn log_in_with_certificate(
    security: &SecurityState,
    client: &Client,
    claimed: Option<&str>,
    is_speculative: bool,
) -> Result<UserName> {
    let certificate = client.certificate.get();
    let subject = certificate.map(|certificate| certificate.subject.as_str());
    let claimed_user = UserName::new(claimed.or(subject).unwrap_or_default(), EXTERNAL);
    let attempt = LoginAttempt::begin(security, client, claimed_user, X509).await?;

    if certificate.is_some_and(|certificate| certificate.is_member) {
        let name = MemberKeys::name();
        let member = LoggedIn::new(name.clone(), X509, None, attempt.accept_member());
        log_in(security, client, Arc::new(member), is_speculative)?;
        return Ok(name);
    }
    if !security.parameters.offers_mechanism(X509) {
        return Err(attempt.reject("MONGODB-X509 is not enabled in authenticationMechanisms"));
    }
    let Some(certificate) = certificate else {
        return Err(attempt.reject("the client did not present a certificate"));
    };
    if claimed.is_some_and(|claimed| claimed != certificate.subject) {
        return Err(attempt.reject("There is no x.509 client certificate matching the user."));
    }
    let name = UserName::new(&*certificate.subject, EXTERNAL);
    let roles = certificate.roles.clone();
    let rights = attempt.accept(&name, roles.as_deref()).await?;
    let user = LoggedIn::new(name.clone(), X509, roles, rights);
    log_in(security, client, Arc::new(user), is_speculative)?;
    Ok(name)
}
