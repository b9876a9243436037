//! The authentication state of a connection.

use crate::{AccessRights, LoginRights, MemberKeys, RoleName, UserName, digest_of};
use parking_lot::Mutex;
use quire_sasl::ScramServerChallenge;
use std::fmt;
use std::sync::Arc;

/// The identity in a verified client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PresentedCertificate {
    /// The subject, which is a user name in `$external`: `CN=client,OU=Drivers,O=MDB`.
    pub subject: String,
    /// The roles embedded in the client certificate, if any. A client with such roles needs no
    /// stored user document.
    pub roles: Option<Vec<RoleName>>,
    /// True for the certificate of a replica set member, which has all privileges.
    pub is_member: bool,
}

/// An authenticated user.
pub struct LoggedIn {
    pub name: UserName,
    pub mechanism: &'static str,
    /// The digest of the user name, which identifies the owner of sessions and cursors.
    pub digest: [u8; 32],
    /// The roles granted by a certificate or token. If `None`, the roles come from the user
    /// document.
    pub granted: Option<Vec<RoleName>>,
    pub rights: Mutex<LoginRights>,
    /// When a token-based login expires and needs reauthentication, in milliseconds since the Unix
    /// epoch.
    expires: Option<i64>,
}

impl LoggedIn {
    /// Returns the user's latest known rights, which may be too old to authorise a request.
    pub fn cached_rights(&self) -> Arc<AccessRights> {
        self.rights.lock().shared.get()
    }

    /// Returns the cached roles in the format of `$$USER_ROLES`.
    pub fn role_documents(&self) -> Arc<[quire_bson::Bson]> {
        self.cached_rights().role_documents.clone()
    }

    pub fn new(
        name: UserName,
        mechanism: &'static str,
        granted: Option<Vec<RoleName>>,
        rights: LoginRights,
    ) -> LoggedIn {
        let digest = digest_of(&name.user, &name.database);
        LoggedIn { name, mechanism, digest, granted, rights: Mutex::new(rights), expires: None }
    }

    pub fn with_expiry(self, expires: i64) -> LoggedIn {
        LoggedIn { expires: Some(expires), ..self }
    }

    /// Returns whether the user must reauthenticate.
    pub fn has_expired(&self, now: i64) -> bool {
        self.expires.is_some_and(|expires| now >= expires)
    }
}

impl fmt::Debug for LoggedIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)
    }
}

/// A SASL conversation in progress.
pub struct SaslConversation {
    pub user: UserName,
    pub mechanism: &'static str,
    pub step: SaslStep,
    /// True if the client requested `skipEmptyExchange`.
    pub skips_last: bool,
    /// True if the conversation started in the handshake (speculative authentication).
    pub is_speculative: bool,
}

pub enum SaslStep {
    /// Waiting for the client's SCRAM proof.
    Proof(ScramServerChallenge),
    /// The client's SCRAM proof was verified, and the server is waiting for the client's final
    /// empty message.
    Last(Arc<LoggedIn>),
    /// Waiting for the client's OIDC token.
    Token,
}

/// A connection's authenticated user and any SASL conversation in progress.
#[derive(Default)]
pub struct LoginState {
    current: Mutex<Option<Arc<LoggedIn>>>,
    pub conversation: Mutex<Option<Box<SaslConversation>>>,
}

impl LoginState {
    pub fn current(&self) -> Option<Arc<LoggedIn>> {
        self.current.lock().clone()
    }

    /// Returns the digest that identifies the user as the owner of sessions and cursors, or `None`
    /// if unauthenticated.
    pub fn digest(&self) -> Option<[u8; 32]> {
        self.current.lock().as_ref().map(|user| user.digest)
    }

    pub fn log_in(&self, user: Arc<LoggedIn>) {
        *self.current.lock() = Some(user);
    }

    /// Logs the connection in as the server's internal user, which has all privileges.
    pub fn log_in_as_server(&self) {
        let rights = LoginRights::permanent(MemberKeys::rights());
        self.log_in(Arc::new(LoggedIn::new(MemberKeys::name(), "", None, rights)));
    }

    pub fn log_out(&self) -> Option<Arc<LoggedIn>> {
        self.current.lock().take()
    }
}

impl fmt::Debug for LoginState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LoginState").field(&*self.current.lock()).finish()
    }
}
