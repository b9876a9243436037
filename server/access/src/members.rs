//! The name by which members of a set know each other, and the keys that prove it.
//!
//! To each other's log members speak over links of their own. This is for what one asks of another as a client
//! would, and for operators who have the key and no user.

use crate::{AccessRights, Privileges, RoleName, UserName};
use quire_auth::{ScramCredentials, ScramMechanism, Zeroizing};
use quire_errors::{CommandError, Result};
use std::sync::{Arc, OnceLock};

const NAME: &str = "__system";
const DATABASE: &str = "local";

/// As MongoDB's members have it.
const ITERATIONS: u32 = 15_000;

/// The keys of a key file: the first one proves, all of them are believed. Not `Debug`: they are to be in no
/// log.
#[derive(Default)]
pub struct MemberKeys {
    keys: Vec<Zeroizing<String>>,
    /// Made when somebody asks for them first, since it takes a while.
    credentials: [OnceLock<Vec<ScramCredentials>>; 2],
}

impl MemberKeys {
    pub fn new(keys: &[Zeroizing<String>]) -> MemberKeys {
        MemberKeys { keys: keys.to_vec(), credentials: Default::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The name of every member.
    pub fn name() -> UserName {
        UserName::new(NAME, DATABASE)
    }

    /// Whether this is that name. Requests ask it, so nothing is made to compare with.
    pub fn is_name(user: &UserName) -> bool {
        user.user == NAME && user.database == DATABASE
    }

    /// Everything, in the name of the set.
    pub fn rights() -> Arc<AccessRights> {
        let role = RoleName::new(NAME, "admin");
        Arc::new(AccessRights {
            privileges: Privileges::all(),
            all_roles: [role.clone()].into(),
            roles: vec![role],
            ..AccessRights::default()
        })
    }

    /// The credentials of each key. They have one salt, since a client is told only one.
    pub fn credentials(
        &self,
        mechanism: ScramMechanism,
        salt: &[u8],
    ) -> Result<Vec<ScramCredentials>> {
        let place = match mechanism {
            ScramMechanism::Sha1 => 0,
            ScramMechanism::Sha256 => 1,
        };
        let Some(kept) = self.credentials.get(place) else { return Ok(Vec::new()) };
        if let Some(known) = kept.get() {
            return Ok(known.clone());
        }
        let of_key = |key: &Zeroizing<String>| {
            ScramCredentials::of_password(mechanism, (NAME, key), salt, ITERATIONS)
        };
        let made: std::result::Result<Vec<_>, _> = self.keys.iter().map(of_key).collect();
        let made = made.map_err(|fault| CommandError::internal(fault.to_string()))?;
        Ok(kept.get_or_init(|| made).clone())
    }
}
