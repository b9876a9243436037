//! Validates a catalog change before it is proposed.

use quire_documents::{Catalog, CatalogError, Effect};
use quire_errors::{Code, CommandError, Result};

/// Validates catalog changes. Must be called before proposing them to the log, because applying an
/// invalid change would stop every member.
pub(crate) fn check_catalog_change(catalog: &Catalog, effects: &[Effect]) -> Result<()> {
    catalog.check(effects).map_err(|error| match error {
        CatalogError::TooLarge => CommandError::new(Code::BSONObjectTooLarge, error.to_string()),
        _ => CommandError::internal(format!("invalid catalog change: {error}")),
    })
}
