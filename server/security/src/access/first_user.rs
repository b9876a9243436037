//! The user that a member was started with, while its set cannot have him yet.
//!
//! Owns that he can log in before his document is there. Only a primary can write that, and whoever sets up
//! MongoDB's image logs in as him to initiate the set. A member that joins a set knows him until its users arrive.

use super::rights::{read_user, rights};
use super::sasl::salt;
use crate::SecurityState;
use quire_access::{AccessRights, Restrictions, RoleName, UserName, UserRecord};
use quire_auth::{ScramCredentials, ScramMechanism};
use quire_errors::{CommandError, Result};
use quire_log::{Completeness, StateMachine};
use std::sync::Arc;
use std::sync::atomic::Ordering;

const DATABASE: &str = "admin";

/// Lets this user log in, as one who may do everything, for as long as [`lacks_first_user`] says so.
pub fn expect_first_user(security: &SecurityState, name: &str, password: &str) -> Result<()> {
    let mut credentials = Vec::new();
    for mechanism in ScramMechanism::ALL {
        let (salt, iterations) =
            (salt(security, mechanism), security.parameters.scram_iterations(mechanism));
        let made = ScramCredentials::of_password(mechanism, (name, password), &salt, iterations);
        credentials.push(made.map_err(|fault| CommandError::bad_value(fault.to_string()))?);
    }
    let record = UserRecord {
        name: UserName::new(name, DATABASE),
        id: None,
        credentials,
        roles: vec![RoleName::new("root", DATABASE)],
        restrictions: Restrictions::default(),
    };
    *security.access.expected.record.lock() = Some(record);
    Ok(())
}

/// Whether the first user's document is still to be written. Once it is not, it never is again. Notes whether this
/// member is the one to write it.
pub fn lacks_first_user(security: &SecurityState) -> Result<bool> {
    let (documents, expected) = (&security.groups.metadata().documents, &security.access.expected);
    // In this order: a primary has applied all users that there are.
    let leads = security.groups.takes_writes();
    if security.access.awaits_first_user(documents)? {
        expected.is_made_here.fetch_or(leads, Ordering::SeqCst);
        return Ok(true);
    }
    let mut record = expected.record.lock();
    if let Some(UserRecord { name, .. }) = &*record
        && (!expected.is_made_here() || read_user(documents, name)?.is_some())
    {
        *record = None;
    }
    Ok(record.is_some())
}

/// What stands for the document of a name, if that is his. While a copy of another member's state arrives
/// nobody knows who is in it.
pub(super) fn expected_record(
    security: &SecurityState,
    name: &UserName,
) -> Result<Option<UserRecord>> {
    let Some(record) = security.access.expected.record.lock().clone() else { return Ok(None) };
    let is_he = record.name == *name
        && security.groups.metadata().documents.completeness() == Completeness::Whole
        && lacks_first_user(security)?;
    Ok(is_he.then_some(record))
}

/// The rights of any user as they are now, and the version that they are of: his, or those that documents give.
pub(super) fn current_rights(
    security: &SecurityState,
    name: &UserName,
    granted: Option<&[RoleName]>,
) -> Result<(u64, Option<Arc<AccessRights>>)> {
    let documents = &security.groups.metadata().documents;
    // Read first: what changes from here on is looked up again.
    let version = documents.server_data_version();
    let Some(record) = expected_record(security, name)? else {
        return security.access.rights.look(documents, name, granted);
    };
    let expected = AccessRights { is_expected: true, ..rights(documents, record)? };
    Ok((version, Some(Arc::new(expected))))
}
