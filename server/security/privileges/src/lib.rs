//! Role-based access control: users, roles, privileges and authorisation checks.
//!
//! Users and roles use MongoDB's document format, so they can be migrated with their credentials.
//! This crate does no I/O: storing the documents and authenticating clients happen elsewhere.
//!
//! ```text
//! UserRecord (lists roles) ─► RoleRecord or built-in role, and inherited roles ─► Privileges
//!                                                                                   │ allow
//!                                        a command's required actions on an AccessTarget
//! ```

mod action;
mod builtin;
mod cidr;
mod granted;
mod identity_providers;
mod login;
mod members;
mod names;
mod pattern;
mod privileges;
mod required_privileges;
mod restrictions;
mod rights;
mod role_record;
#[cfg(test)]
mod tests;
mod user_record;

pub use action::{ActionSet, PrivilegeAction};
pub use builtin::{builtin_roles, is_builtin};
pub use cidr::CidrRanges;
pub use granted::{GrantedRoles, ROLES_MAX, resolve};
pub use identity_providers::{IdentityProvider, IdentityProviders};
pub use login::{LoggedIn, LoginState, PresentedCertificate, SaslConversation, SaslStep};
pub use members::MemberKeys;
pub use names::{RoleName, UserName, append_role_names, digest_of, role_names};
pub use pattern::{AccessTarget, ResourcePattern};
pub use privileges::{Privilege, Privileges, append_privileges};
pub use required_privileges::RequiredPrivileges;
pub use restrictions::{PeerAddresses, Restrictions};
pub use rights::{AccessRights, LoginRights, RightsSources, SharedRights};
pub use role_record::RoleRecord;
pub use user_record::{UserRecord, append_credentials};

/// The database of externally authenticated users (X.509 certificates and OIDC tokens).
pub const EXTERNAL: &str = "$external";
