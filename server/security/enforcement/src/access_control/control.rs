//! The server-wide access control state.

use super::login_queue::LoginQueue;
use super::pre_auth::ConnectionLogLimiter;
use super::provider_keys::ProviderKeys;
use super::rights::{RightsCache, any_exist};
use parking_lot::Mutex;
use quire_compat::parameters::Parameters;
use quire_documents::Documents;
use quire_errors::Result;
use quire_privileges::{MemberKeys, UserName, UserRecord};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether authentication is required, and the cached state of users, keys and failed logins.
#[derive(Default)]
pub struct AccessControl {
    is_enforced: bool,
    pub(super) members: MemberKeys,
    pub(super) expected: ExpectedUser,
    pub(super) rights: RightsCache,
    pub(super) logins: Mutex<LoginQueue>,
    pub(super) connection_log: ConnectionLogLimiter,
    /// The signing keys of the OIDC identity providers, which are fixed at startup.
    provider_keys: OnceLock<ProviderKeys>,
    /// True once any user or role has existed since startup.
    has_users: AtomicBool,
}

/// The initial user, who may log in before the user document exists; see `first_user`.
#[derive(Default)]
pub(super) struct ExpectedUser {
    /// The initial user's in-memory record. It must be cleared once unneeded, or it would outlive a
    /// `dropUser`.
    pub(super) record: Mutex<Option<UserRecord>>,
    /// True if this member was primary while no user existed. The member must then store the
    /// initial user, even if other users now exist.
    pub(super) is_created_here: AtomicBool,
}

impl ExpectedUser {
    /// Returns whether this member must store the initial user given at startup.
    pub(super) fn is_created_here(&self) -> bool {
        self.is_created_here.load(Ordering::SeqCst)
    }
}

impl AccessControl {
    pub(crate) fn shrink_rights_cache(&self) {
        self.rights.shrink();
    }

    /// `is_enforced` is false during `transitionToAuth`, when logins work but are optional.
    pub fn new(is_enforced: bool, members: MemberKeys) -> AccessControl {
        AccessControl { is_enforced, members, ..AccessControl::default() }
    }

    pub fn is_enforced(&self) -> bool {
        self.is_enforced
    }

    /// Returns the OIDC identity providers and their signing keys.
    pub(crate) fn provider_keys(&self, parameters: &Parameters) -> &ProviderKeys {
        self.provider_keys.get_or_init(|| ProviderKeys::new(parameters.identity_providers()))
    }

    /// Returns whether `user` is the internal `__system` user and a key file is configured.
    pub(super) fn is_member(&self, user: &UserName) -> bool {
        !self.members.is_empty() && MemberKeys::is_name(user)
    }

    pub(super) fn awaits_first_user(&self, documents: &Documents) -> Result<bool> {
        if self.has_users.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let exist = any_exist(documents)?;
        self.has_users.fetch_or(exist, Ordering::Relaxed);
        Ok(!exist)
    }
}
