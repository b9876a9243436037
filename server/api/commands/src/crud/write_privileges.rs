//! Additional privileges that write commands require for upserts and `bypassDocumentValidation`.

use quire_bson::RawDoc;
use quire_request::arguments::is_true;
use quire_request::command::{AccessRequest, AccessTarget, PrivilegeAction, RequiredPrivileges};

pub const BYPASS: &str = "bypassDocumentValidation";

pub fn add_bypass_privilege(request: &AccessRequest<'_>, privileges: &mut RequiredPrivileges) {
    if request.has_flag(BYPASS) {
        privileges.add(request.target(), &[PrivilegeAction::BypassDocumentValidation]);
    }
}

pub fn update_actions(upserts: bool) -> &'static [PrivilegeAction] {
    match upserts {
        true => &[PrivilegeAction::Update, PrivilegeAction::Insert],
        false => &[PrivilegeAction::Update],
    }
}

/// Adds the privileges for update statements. Upserts also require `insert`.
pub fn add_update_privileges(
    target: &AccessTarget,
    statements: &[RawDoc<'_>],
    privileges: &mut RequiredPrivileges,
) {
    let upserts = statements.iter().any(|statement| statement.get("upsert").is_some_and(is_true));
    privileges.add(target.clone(), update_actions(upserts));
}
