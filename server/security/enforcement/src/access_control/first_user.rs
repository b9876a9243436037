//! The initial user, which is configured at startup and can log in before its user document exists.
//!
//! Only a primary can write that document, but with MongoDB's Docker image this user initiates the
//! replica set. A joining member accepts the login until it has replicated the stored users.

use super::rights::{Effort, read_user, rights};
use super::sasl::salt;
use crate::SecurityState;
use quire_errors::{CommandError, Result};
use quire_log::{Completeness, StateMachine};
use quire_privileges::{
    AccessRights, LoginRights, Restrictions, RoleName, SharedRights, UserName, UserRecord,
};
use quire_sasl::{ScramCredentials, ScramMechanism};
use std::sync::Arc;
use std::sync::atomic::Ordering;

const DATABASE: &str = "admin";

/// Lets the initial user (given at startup) log in with the `root` role until its user document has
/// been written.
pub fn expect_first_user(security: &SecurityState, name: &str, password: &str) -> Result<()> {
    let mut credentials = Vec::new();
    for mechanism in ScramMechanism::ALL {
        let (salt, iterations) =
            (salt(security, mechanism), security.parameters.scram_iterations(mechanism));
        let made = ScramCredentials::from_password(mechanism, (name, password), &salt, iterations);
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

/// Returns whether the initial user's document has yet to be written; once false, it stays false.
/// Also records whether this member must write it.
pub fn needs_first_user(security: &SecurityState) -> Result<bool> {
    let (documents, expected) = (&security.groups.metadata().documents, &security.access.expected);
    // Check whether this member is primary before looking for users. A primary has applied all
    // committed writes, so the lookup then cannot miss a user.
    let leads = security.groups.accepts_writes();
    if security.access.awaits_first_user(documents)? {
        expected.is_created_here.fetch_or(leads, Ordering::SeqCst);
        return Ok(true);
    }
    let mut record = expected.record.lock();
    if let Some(UserRecord { name, .. }) = &*record
        && (!expected.is_created_here() || read_user(documents, name)?.is_some())
    {
        *record = None;
    }
    Ok(record.is_some())
}

/// Returns the initial user's in-memory record, if `name` matches and the user is not stored yet.
/// Returns `None` during initial sync.
pub(super) fn expected_record(
    security: &SecurityState,
    name: &UserName,
) -> Result<Option<UserRecord>> {
    let Some(record) = security.access.expected.record.lock().clone() else { return Ok(None) };
    let is_initial_user = record.name == *name
        && security.groups.metadata().documents.completeness() == Completeness::Complete
        && needs_first_user(security)?;
    Ok(is_initial_user.then_some(record))
}

/// Returns a user's current rights, or `None` for an unknown user.
/// The initial user's privileges come from memory until its user document exists.
pub(super) fn current_rights(
    security: &SecurityState,
    name: &UserName,
    granted: Option<&[RoleName]>,
    effort: Effort,
) -> Result<Option<LoginRights>> {
    let documents = &security.groups.metadata().documents;
    // Read the version first, so that a concurrent change to users or roles triggers another
    // lookup.
    let version = documents.user_data_version();
    let Some(record) = expected_record(security, name)? else {
        return security.access.rights.lookup(documents, name, granted, effort);
    };
    let expected = AccessRights { is_expected: true, ..rights(&documents.view(), record, effort)? };
    Ok(Some(LoginRights { validated_at: version, shared: SharedRights::fixed(Arc::new(expected)) }))
}
