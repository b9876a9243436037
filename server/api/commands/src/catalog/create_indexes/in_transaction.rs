//! `createIndexes` in a multi-document transaction.
//!
//! Allowed only on an empty collection that the transaction created, so no index build or
//! coordination is needed.

use super::{MissingIndexes, built, count_with, missing_indexes, nothing_to_do};
use crate::catalog::{listing, target};
use quire_bson::DocBuf;
use quire_documents::{Collection, IndexSpec, Layout, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{Creation, NewCollection, OpenTransaction, local_failure};
use quire_request::reply::Reply;
use quire_server_state::Context;

pub(super) async fn create(
    context: &Context<'_>,
    transaction: &OpenTransaction,
    namespace: &Namespace,
    specs: &[IndexSpec],
) -> Result<Reply> {
    let (deadline, server) = (context.concerns.deadline(), context.server.as_ref());
    let (namespace, options) = (namespace.clone(), DocBuf::new());
    let new = NewCollection { namespace, options, layout: Layout::ByRecordId };
    let creation = transaction.create(deadline, server, &new).await?;
    let created = matches!(creation, Creation::Created);
    let catalog = transaction.catalog();
    let collection = target::existing(&catalog, &new.namespace, String::new)?;
    let MissingIndexes { wanted, unfinished } = missing_indexes(collection, specs)?;
    let before = listing::index_count(collection);
    if wanted.is_empty() && unfinished.is_empty() {
        return Ok(nothing_to_do(before, created));
    }
    check_new_and_empty(transaction, collection)?;
    let after = count_with(collection, &wanted)?;
    transaction.create_indexes(deadline, collection.id, &wanted).await?;
    Ok(built(before, after, created))
}

fn check_new_and_empty(transaction: &OpenTransaction, collection: &Collection) -> Result<()> {
    let counts = transaction.view()?.counts(collection.id).map_err(local_failure)?;
    let which = match transaction.has_created(collection.id) {
        false => "existing",
        true if counts.documents > 0 => "non-empty",
        true => return Ok(()),
    };
    Err(CommandError::new(
        Code::OperationNotSupportedInTransaction,
        format!(
            "Cannot create new indexes on {which} collection {} in a multi-document transaction.",
            collection.namespace
        ),
    ))
}
