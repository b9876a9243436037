//! Internal authentication of replica set members: the `__system` user and the keys from the key
//! file.
//!
//! Used when one member sends commands to another as a client, and by operators who have the key
//! file but no user account. Raft traffic uses separate connections.

use crate::{AccessRights, Privileges, RoleName, UserName};
use quire_errors::{CommandError, Result};
use quire_sasl::{ScramCredentials, ScramMechanism, Zeroizing};
use std::sync::{Arc, OnceLock};

const NAME: &str = "__system";
const DATABASE: &str = "local";

/// The SCRAM iteration count that MongoDB uses for internal authentication.
const ITERATIONS: u32 = 15_000;

/// The keys of a key file. A member authenticates itself with the first key and accepts any of
/// them. The type does not implement `Debug`, to keep the keys out of logs.
#[derive(Default)]
pub struct MemberKeys {
    keys: Vec<Zeroizing<String>>,
    /// SCRAM credentials per mechanism, derived on first use because that is slow.
    credentials: [OnceLock<Vec<ScramCredentials>>; 2],
}

impl MemberKeys {
    pub fn new(keys: &[Zeroizing<String>]) -> MemberKeys {
        MemberKeys { keys: keys.to_vec(), credentials: Default::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub fn name() -> UserName {
        UserName::new(NAME, DATABASE)
    }

    pub fn is_name(user: &UserName) -> bool {
        user.user == NAME && user.database == DATABASE
    }

    /// Returns the rights of the internal user: all privileges.
    pub fn rights() -> Arc<AccessRights> {
        let role = RoleName::new(NAME, "admin");
        Arc::new(AccessRights {
            privileges: Privileges::all(),
            all_roles: [role.clone()].into(),
            roles: vec![role],
            ..AccessRights::default()
        })
    }

    /// Returns SCRAM credentials for each key in the key file. All use the same salt, since the
    /// SCRAM exchange sends only one salt to the client.
    pub fn credentials(
        &self,
        mechanism: ScramMechanism,
        salt: &[u8],
    ) -> Result<Vec<ScramCredentials>> {
        let slot = match mechanism {
            ScramMechanism::Sha1 => 0,
            ScramMechanism::Sha256 => 1,
        };
        let Some(cached) = self.credentials.get(slot) else { return Ok(Vec::new()) };
        if let Some(known) = cached.get() {
            return Ok(known.clone());
        }
        let of_key = |key: &Zeroizing<String>| {
            ScramCredentials::from_password(mechanism, (NAME, key), salt, ITERATIONS)
        };
        let made: std::result::Result<Vec<_>, _> = self.keys.iter().map(of_key).collect();
        let made = made.map_err(|fault| CommandError::internal(fault.to_string()))?;
        Ok(cached.get_or_init(|| made).clone())
    }
}
