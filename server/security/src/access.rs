//! Who is there, and what he may do.
//!
//! Authentication, and the privilege check before a command runs ([`authorize`]). `quire-access` defines users, roles
//! and privileges, and `quire-auth` the authentication protocols.
//!
//! | module | what it owns |
//! |---|---|
//! | `rights` | what a user may do now, as the documents of `admin` say |
//! | `first_user` | who may log in before a new set can have his document |
//! | `attempts` | delaying the replies to repeated failed logins |
//! | `control` | all of that together, as a server has it |
//! | `sasl` | the conversation by which a client logs in |
//! | `tokens` | what is said there of identity providers, and whom their tokens let in |
//! | `provider_keys` | the keys by which providers sign, and when they are asked for them |
//! | `certificate` | letting in who came with a certificate |
//! | `readers` | who may read the status page, and shows his password for it |
//! | `authorizing` | holding a request against the rights of its client |
//! | `impersonation` | running a forwarded command as its user |
//! | `own` | what belongs to whom: sessions, cursors, operations |
//! | `cluster_time` | who sets the time that a set goes by |

mod attempts;
mod authorization;
mod certificate;
mod cluster_time;
mod control;
mod first_user;
mod http_auth;
mod impersonation;
mod oidc;
mod ownership;
mod pre_auth;
mod provider_keys;
mod rights;
mod sasl;

pub use authorization::{
    authorize, enforced_rights, is_allowed, is_still_allowed, rights_of, unauthorized_error,
};
pub use certificate::log_in_with_certificate;
pub use cluster_time::observe_cluster_time;
pub use control::AccessControl;
pub use first_user::{expect_first_user, lacks_first_user};
pub use http_auth::authorize_http_request;
pub use impersonation::{IMPERSONATION_ARGUMENT, Impersonation, append_impersonation, impersonate};
pub use oidc::{await_keys, key_refresh_tasks};
pub use ownership::{adopt_session, is_owner, own_digest, owner, session_of};
pub use pre_auth::{PreAuthLimits, is_login, pre_auth_limits};
pub use provider_keys::ProviderKeys;
pub use rights::{read_role, read_user};
pub use sasl::{SaslMessage, SaslReply, begin, mechanisms_of, proceed, salt};
