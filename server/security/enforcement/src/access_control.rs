//! Authentication, and the privilege check before a command runs ([`authorize`]).
//!
//! `quire-privileges` defines users, roles and privileges, and `quire-sasl` the authentication
//! protocols.

mod authorization;
mod certificate;
mod cluster_time;
mod control;
mod first_user;
mod http_auth;
mod impersonation;
mod login_attempt;
mod login_operations;
mod login_queue;
mod oidc;
mod ownership;
mod pre_auth;
mod provider_keys;
mod rights;
mod rights_registry;
mod sasl;

pub use authorization::{
    authorize, enforced_rights, is_allowed, is_still_allowed, revalidate_login, tenant_of,
    unauthorized_error,
};
pub use certificate::log_in_with_certificate;
pub use cluster_time::observe_cluster_time;
pub use control::AccessControl;
pub use first_user::{expect_first_user, needs_first_user};
pub use http_auth::authorize_http_request;
pub use impersonation::{IMPERSONATION_ARGUMENT, Impersonation, append_impersonation, impersonate};
pub use login_operations::LoginOperations;
pub use oidc::{await_keys, start_key_refresh};
pub use ownership::{adopt_session, is_owner, own_digest, owner, session_of};
pub use pre_auth::{PreAuthLimits, is_login, may_log_connection, pre_auth_limits};
pub use provider_keys::ProviderKeys;
pub use rights::{read_role, read_user};
pub use sasl::{SaslMessage, SaslReply, abandon_conversation, begin, mechanisms_of, proceed, salt};
