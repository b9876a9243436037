//! Who may do what: users, roles, privileges, and whether they reach far enough.
//!
//! Owns their meaning and their form as documents, which is MongoDB's, so that they can be carried over from
//! there with their passwords. Pure: where the documents are kept, and who asks, is others' affair.
//!
//! ```text
//! UserRecord (names roles) ─► RoleRecord or a built-in role, and the roles of those ─► Privileges
//!                                                                                        │ allow
//!                                            what a command takes: actions on an AccessTarget
//! ```

mod action;
mod builtin;
mod demands;
mod granted;
mod identity_providers;
mod login;
mod members;
mod names;
mod pattern;
mod privileges;
mod ranges;
mod restrictions;
mod rights;
mod role_record;
#[cfg(test)]
mod tests;
mod user_record;

pub use action::{ActionSet, PrivilegeAction};
pub use builtin::{builtin_roles, is_builtin};
pub use demands::Demands;
pub use granted::{GrantedRoles, ROLES_MAX, resolve};
pub use identity_providers::{IdentityProvider, IdentityProviders};
pub use login::{LoggedIn, LoginState, PresentedCertificate, SaslConversation, SaslStep};
pub use members::MemberKeys;
pub use names::{RoleName, UserName, append_role_names, digest_of, role_names};
pub use pattern::{AccessTarget, ResourcePattern};
pub use privileges::{Privilege, Privileges, append_privileges};
pub use ranges::Ranges;
pub use restrictions::{PeerAddresses, Restrictions};
pub use rights::AccessRights;
pub use role_record::RoleRecord;
pub use user_record::{UserRecord, append_credentials};

/// Where users stand who are known elsewhere: by a certificate or a token.
pub const EXTERNAL: &str = "$external";
