//! Validates the namespaces that clients name.

use quire_documents::{Namespace, NamespaceError};
use quire_errors::{CommandError, Result};

pub fn namespace(database: &str, collection: &str) -> Result<Namespace> {
    Namespace::new(database, collection).map_err(invalid_namespace)
}

pub fn invalid_namespace(error: NamespaceError) -> CommandError {
    CommandError::invalid_namespace(error.to_string())
}
