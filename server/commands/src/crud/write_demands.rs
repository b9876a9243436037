//! Additional privileges that write commands require for upserts and `bypassDocumentValidation`.

use quire_bson::RawDoc;
use quire_request::arguments::is_true;
use quire_request::command::{AccessRequest, AccessTarget, Demands, PrivilegeAction};

/// The option that skips schema validation.
pub const BYPASS: &str = "bypassDocumentValidation";

/// Adds the privilege for `bypassDocumentValidation` if the request sets it.
pub fn demand_bypass(asked: &AccessRequest<'_>, demands: &mut Demands) {
    if asked.asks_for(BYPASS) {
        demands.add(asked.target(), &[PrivilegeAction::BypassDocumentValidation]);
    }
}

/// Returns the actions that an update statement requires.
pub fn update_actions(upserts: bool) -> &'static [PrivilegeAction] {
    match upserts {
        true => &[PrivilegeAction::Update, PrivilegeAction::Insert],
        false => &[PrivilegeAction::Update],
    }
}

/// Adds the privileges for update statements. Upserts also require `insert`.
pub fn demand_update(target: &AccessTarget, statements: &[RawDoc<'_>], demands: &mut Demands) {
    let upserts = statements.iter().any(|statement| statement.get("upsert").is_some_and(is_true));
    demands.add(target.clone(), update_actions(upserts));
}
