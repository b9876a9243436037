//! Validates a catalogue change before it is proposed.

use quire_documents::{Catalog, CatalogError, Effect};
use quire_errors::{Code, CommandError, Result};

/// Must pass before effects on the catalogue are proposed: a committed effect that does not fit would stop every
/// member.
pub(crate) fn check_catalog_change(catalog: &Catalog, effects: &[Effect]) -> Result<()> {
    catalog.check(effects).map_err(|error| match error {
        CatalogError::TooLarge => CommandError::new(Code::BSONObjectTooLarge, error.to_string()),
        _ => CommandError::internal(format!("the planned catalogue change is invalid: {error}")),
    })
}
