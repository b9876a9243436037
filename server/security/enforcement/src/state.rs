//! The state that authentication, authorization and auditing share.

use crate::access_control::{AccessControl, LoginOperations, ProviderKeys};
use crate::audit::AuditLog;
use quire_bson::ObjectId;
use quire_compat::parameters::Parameters;
use quire_groups::GroupRouter;
use quire_request::host::Host;
use std::sync::Arc;

pub struct SecurityState {
    pub(crate) access: AccessControl,
    pub(crate) audit_log: Option<AuditLog>,
    pub(crate) groups: Arc<GroupRouter>,
    pub(crate) parameters: Arc<Parameters>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) login_operations: LoginOperations,
    /// Identifies this process in audit records.
    pub(crate) process: ObjectId,
}

impl SecurityState {
    pub fn new(
        access: AccessControl,
        audit_log: Option<AuditLog>,
        groups: Arc<GroupRouter>,
        parameters: Arc<Parameters>,
        host: Arc<dyn Host>,
        login_operations: LoginOperations,
        process: ObjectId,
    ) -> SecurityState {
        SecurityState { access, audit_log, groups, parameters, host, login_operations, process }
    }

    pub fn is_enforced(&self) -> bool {
        self.access.is_enforced()
    }

    /// Frees the cached privileges of users that have no connection.
    pub fn shrink_rights_cache(&self) {
        self.access.shrink_rights_cache();
    }

    /// The signing keys of the OIDC identity providers.
    pub fn provider_keys(&self) -> &ProviderKeys {
        self.access.provider_keys(&self.parameters)
    }

    pub fn audit_log(&self) -> Option<&AuditLog> {
        self.audit_log.as_ref()
    }
}
