//! Access control as one server has it.

use super::attempts::LoginAttempts;
use super::provider_keys::ProviderKeys;
use super::rights::{KnownRights, any_exist};
use parking_lot::Mutex;
use quire_access::{MemberKeys, UserName, UserRecord};
use quire_compat::parameters::Parameters;
use quire_documents::Documents;
use quire_errors::Result;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether clients have to say who they are, and what is known of those who did.
#[derive(Default)]
pub struct AccessControl {
    /// Whether anybody is refused anything.
    is_enforced: bool,
    pub(super) members: MemberKeys,
    pub(super) expected: ExpectedUser,
    pub(super) rights: KnownRights,
    pub(super) attempts: LoginAttempts,
    /// Those that the parameters name, which are settled at the start.
    provider_keys: OnceLock<ProviderKeys>,
    /// There is a user or a role, or there was one since the start.
    has_users: AtomicBool,
}

/// Who may log in before his document is there: see `first_user`.
#[derive(Default)]
pub(super) struct ExpectedUser {
    /// Forgotten when it has served, so that he does not come back when his document is removed.
    pub(super) record: Mutex<Option<UserRecord>>,
    /// This member has led the set while there was no user. So it makes him, also if he has made others by then.
    pub(super) is_made_here: AtomicBool,
}

impl ExpectedUser {
    /// Whether the user of his name is he. One that comes from another member may have another password by now.
    pub(super) fn is_made_here(&self) -> bool {
        self.is_made_here.load(Ordering::SeqCst)
    }
}

impl AccessControl {
    /// Whoever has one of the keys is a member. While a set goes over to access control, users can log in
    /// and nobody has to: then it is not enforced.
    pub fn new(is_enforced: bool, members: MemberKeys) -> AccessControl {
        AccessControl { is_enforced, members, ..AccessControl::default() }
    }

    pub fn is_enforced(&self) -> bool {
        self.is_enforced
    }

    /// Who vouches for whom, and by which keys.
    pub(crate) fn provider_keys(&self, parameters: &Parameters) -> &ProviderKeys {
        self.provider_keys.get_or_init(|| ProviderKeys::new(parameters.identity_providers()))
    }

    /// Whether this is the name of other members, which only they have who know a key.
    pub(super) fn is_member(&self, user: &UserName) -> bool {
        !self.members.is_empty() && MemberKeys::is_name(user)
    }

    /// Whether the first user is still to be made.
    pub(super) fn awaits_first_user(&self, documents: &Documents) -> Result<bool> {
        if self.has_users.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let exist = any_exist(documents)?;
        self.has_users.fetch_or(exist, Ordering::Relaxed);
        Ok(!exist)
    }
}
