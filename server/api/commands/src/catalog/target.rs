//! Looks up and validates the target collection of a catalog command.

use quire_documents::{Catalog, Collection, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::reject_view;
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::sync::Arc;

/// Rejects a time series collection or its `system.buckets` namespace.
pub fn reject_time_series(namespace: &Namespace, collection: Option<&Collection>) -> Result<()> {
    if namespace.collection().starts_with(SYSTEM_BUCKETS) {
        return Err(CommandError::illegal_operation(format!(
            "this command is not supported on {namespace}, the internal buckets collection of a \
             time-series collection"
        )));
    }
    match collection.and_then(Collection::time_series) {
        None => Ok(()),
        Some(_) => Err(CommandError::new(
            Code::CommandNotSupportedOnView,
            format!("Namespace {namespace} is a time-series collection"),
        )),
    }
}

/// Returns the named collection, rejecting views. `missing` builds the `NamespaceNotFound` message.
pub fn existing<'c>(
    catalog: &'c Catalog,
    namespace: &Namespace,
    missing: impl FnOnce() -> String,
) -> Result<&'c Arc<Collection>> {
    let found = catalog.find(namespace);
    let collection = found.ok_or_else(|| CommandError::new(Code::NamespaceNotFound, missing()))?;
    reject_view(collection)?;
    Ok(collection)
}
