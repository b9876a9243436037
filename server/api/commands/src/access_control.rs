//! Authentication, user management and role management commands.
//!
//! Users and roles are replicated documents in the `admin` database. The privilege model is in
//! `quire-privileges`.

mod authenticate;
mod create_role;
mod create_user;
mod drop_roles;
mod drop_users;
mod invalidate_user_cache;
mod logout;
mod merge_collections;
mod new_password;
mod oidc_keys;
mod required_privileges;
mod role_grants;
mod roles_info;
mod sasl;
mod stored;
#[cfg(test)]
mod tests;
mod update_role;
mod update_user;
mod user_grants;
mod users_info;

pub(crate) use sasl::speculate;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &authenticate::COMMAND,
    &create_role::COMMAND,
    &create_user::COMMAND,
    &drop_roles::ALL,
    &drop_roles::ONE,
    &drop_users::ALL,
    &drop_users::ONE,
    &invalidate_user_cache::COMMAND,
    &logout::COMMAND,
    &merge_collections::COMMAND,
    &oidc_keys::LIST,
    &oidc_keys::REFRESH,
    &role_grants::GRANT_PRIVILEGES,
    &role_grants::GRANT_ROLES,
    &role_grants::REVOKE_PRIVILEGES,
    &role_grants::REVOKE_ROLES,
    &roles_info::COMMAND,
    &sasl::CONTINUE,
    &sasl::START,
    &update_role::COMMAND,
    &update_user::COMMAND,
    &user_grants::GRANT,
    &user_grants::REVOKE,
    &users_info::COMMAND,
];
