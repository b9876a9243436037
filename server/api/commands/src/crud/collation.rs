//! Parses the `collation` option of commands and statements, and resolves the default collation.

use quire_bson::{FieldReader, RawDoc};
use quire_documents::Namespace;
use quire_errors::Result;
use quire_query::{Constants, ValueOrder};
use quire_server_state::Context;
use std::sync::Arc;

/// Takes the `collation` argument. `None` means the collection's default.
pub fn take(arguments: &mut FieldReader<'_>) -> Result<Option<ValueOrder>> {
    read(arguments.optional_doc("collation")?)
}

/// Parses a `collation`, treating an empty document as absent.
pub fn read(spec: Option<RawDoc<'_>>) -> Result<Option<ValueOrder>> {
    let spec = spec.filter(|spec| !spec.is_empty());
    spec.map(|spec| quire_query::collation(spec).map(ValueOrder::new)).transpose()
}

pub fn of_collection(context: &Context<'_>, namespace: &Namespace) -> ValueOrder {
    let catalog = context.newest_catalog();
    catalog.find(namespace).map(|collection| collection.order()).unwrap_or_default()
}

/// Returns the variables and collation with which to evaluate a statement. The statement's own
/// collation, if any, overrides the command's.
pub fn of_statement(constants: &Arc<Constants>, own: Option<&ValueOrder>) -> Arc<Constants> {
    match own {
        Some(order) if *order != constants.order => {
            Arc::new(Constants { order: order.clone(), ..Constants::clone(constants) })
        }
        _ => constants.clone(),
    }
}

#[cfg(test)]
mod tests;
