//! What writes take besides the action of their name.

use quire_bson::RawDoc;
use quire_request::arguments::is_true;
use quire_request::command::{AccessRequest, AccessTarget, Demands, PrivilegeAction};

/// The option by which documents are written that a validator would refuse.
pub const BYPASS: &str = "bypassDocumentValidation";

/// Adds what it takes to pass by the validator of the command's collection.
pub fn demand_bypass(asked: &AccessRequest<'_>, demands: &mut Demands) {
    if asked.asks_for(BYPASS) {
        demands.add(asked.target(), &[PrivilegeAction::BypassDocumentValidation]);
    }
}

/// The privileges of an update statement.
pub fn update_actions(upserts: bool) -> &'static [PrivilegeAction] {
    match upserts {
        true => &[PrivilegeAction::Update, PrivilegeAction::Insert],
        false => &[PrivilegeAction::Update],
    }
}

/// Adds what updates take: those that insert when there is nothing to update take more.
pub fn demand_update(target: &AccessTarget, statements: &[RawDoc<'_>], demands: &mut Demands) {
    let upserts = statements.iter().any(|statement| statement.get("upsert").is_some_and(is_true));
    demands.add(target.clone(), update_actions(upserts));
}
