//! Who a connection is.

use crate::{AccessRights, MemberKeys, RoleName, UserName, digest_of};
use parking_lot::Mutex;
use quire_auth::ScramAnswered;
use std::fmt;
use std::sync::Arc;

/// Whom a certificate names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PresentedCertificate {
    /// The name of a user of `$external`: `CN=client,OU=Drivers,O=MDB`.
    pub subject: String,
    /// What the authority lets him do, without a user's document; `None` when it says nothing of that.
    pub roles: Option<Vec<RoleName>>,
    /// It is that of another member, who may do everything.
    pub is_member: bool,
}

/// Somebody who has proven who he is.
pub struct LoggedIn {
    pub name: UserName,
    pub mechanism: &'static str,
    /// By which sessions and cursors know him.
    pub digest: [u8; 32],
    /// The roles that his certificate or token names; who has none there has those of his document.
    pub granted: Option<Vec<RoleName>>,
    /// What he may do, as it was looked up last, and the version of the documents that said so.
    pub rights: Mutex<(u64, Arc<AccessRights>)>,
    /// Milliseconds since 1970 from which on he has to prove it anew, for whom somebody vouches for a time.
    expires: Option<i64>,
}

impl LoggedIn {
    /// His roles as queries see them, and as they were looked up last.
    pub fn role_documents(&self) -> Arc<[quire_bson::Bson]> {
        self.rights.lock().1.role_documents.clone()
    }

    pub fn new(
        name: UserName,
        mechanism: &'static str,
        granted: Option<Vec<RoleName>>,
        rights: (u64, Arc<AccessRights>),
    ) -> LoggedIn {
        let digest = digest_of(&name.user, &name.database);
        LoggedIn { name, mechanism, digest, granted, rights: Mutex::new(rights), expires: None }
    }

    /// The same until this moment, in milliseconds since 1970.
    pub fn until(self, expires: i64) -> LoggedIn {
        LoggedIn { expires: Some(expires), ..self }
    }

    /// Whether he has to prove anew who he is.
    pub fn has_expired(&self, now: i64) -> bool {
        self.expires.is_some_and(|expires| now >= expires)
    }

    /// The roles that he was given, as they were known last.
    pub fn roles(&self) -> Vec<RoleName> {
        self.rights.lock().1.roles.clone()
    }
}

impl fmt::Debug for LoggedIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)
    }
}

/// A conversation that has begun.
pub struct SaslConversation {
    pub user: UserName,
    pub mechanism: &'static str,
    pub step: SaslStep,
    /// The client needs no empty message at the end.
    pub skips_last: bool,
    /// It began within the handshake.
    pub is_speculative: bool,
}

pub enum SaslStep {
    /// The client has to prove that it knows the password.
    Proof(ScramAnswered),
    /// It has, and only has to say that it has heard so.
    Last(Arc<LoggedIn>),
    /// It gets a token, and has to show it.
    Token,
}

/// How far a connection has come.
#[derive(Default)]
pub struct LoginState {
    current: Mutex<Option<Arc<LoggedIn>>>,
    pub conversation: Mutex<Option<Box<SaslConversation>>>,
}

impl LoginState {
    pub fn current(&self) -> Option<Arc<LoggedIn>> {
        self.current.lock().clone()
    }

    /// By which sessions and cursors know who this is; nobody has none.
    pub fn digest(&self) -> Option<[u8; 32]> {
        self.current.lock().as_ref().map(|user| user.digest)
    }

    pub fn enter(&self, user: Arc<LoggedIn>) {
        *self.current.lock() = Some(user);
    }

    /// This is the server itself, which may do everything.
    pub fn enter_as_server(&self) {
        let rights = (u64::MAX, MemberKeys::rights());
        self.enter(Arc::new(LoggedIn::new(MemberKeys::name(), "", None, rights)));
    }

    /// Forgets who it was, and gives that.
    pub fn leave(&self) -> Option<Arc<LoggedIn>> {
        *self.conversation.lock() = None;
        self.current.lock().take()
    }
}

impl fmt::Debug for LoginState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LoginState").field(&*self.current.lock()).finish()
    }
}
