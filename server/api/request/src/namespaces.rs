//! Validates the namespaces that clients name.

use quire_documents::{NAMESPACE_BYTES_MAX, Namespace, NamespaceError};
use quire_errors::{CommandError, Result};

pub fn namespace(database: &str, collection: &str) -> Result<Namespace> {
    Namespace::new(database, collection).map_err(invalid_namespace)
}

/// Returns a collection's full name for logs and statistics. The name need not be valid, so it is truncated.
pub fn reported_namespace(database: &str, collection: &str) -> String {
    let (kept, _) = collection.split_at(collection.floor_char_boundary(NAMESPACE_BYTES_MAX));
    [database, ".", kept].concat()
}

pub fn invalid_namespace(error: NamespaceError) -> CommandError {
    CommandError::invalid_namespace(error.to_string())
}
