//! Applies the inserts, updates and deletes of an oplog.
//!
//! The operations are idempotent, because a dump may already contain their changes: an insert
//! replaces an existing document, and deleting a missing document succeeds.

use super::ApplyOpsOptions;
use super::operation::{RowOperation, RowOperationKind};
use crate::crud::{order_of_collection, time_series};
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_execution::check_writable;
use quire_execution::writes::{self, DeleteStatement, Selection, UpdateStatement, WriteContext};
use quire_query::update::Update;
use quire_request::command::PrivilegeAction;
use quire_server_state::Context;
use quire_server_state::virtual_collections::time_series::series_of;

pub(super) async fn apply(
    context: &Context<'_>,
    row: &RowOperation<'_>,
    options: ApplyOpsOptions,
) -> Result<()> {
    let namespace = &row.namespace;
    let actions: &[_] = match row.kind {
        RowOperationKind::Delete => &[PrivilegeAction::Remove],
        _ => &[PrivilegeAction::Insert, PrivilegeAction::Update],
    };
    if let Some(series) = series_of(context, namespace)? {
        // The collection UUID is not checked, because a dump records no UUID for a time series
        // collection.
        let change = (row.kind != RowOperationKind::Delete).then_some(row.o);
        let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
        let writer = context.writer(namespace, actions, &constants, false)?;
        return Box::pin(time_series::replay(context, writer, &series, row.id, change)).await;
    }
    if !namespace.collection().starts_with(quire_time_series::system_buckets::SYSTEM_BUCKETS) {
        check_writable(namespace)?;
    }
    let catalog = context.group().documents.catalog();
    let Some(collection) = catalog.find(namespace) else {
        return match row.kind {
            RowOperationKind::Delete => Ok(()),
            RowOperationKind::Insert | RowOperationKind::Update => Err(CommandError::new(
                Code::NamespaceNotFound,
                format!(
                    "cannot apply insert or update operation on a non-existent namespace {namespace}"
                ),
            )),
        };
    };
    if row.uuid.is_some_and(|uuid| uuid != collection.uuid) {
        return Err(CommandError::location(
            3_318_200,
            format!("Namespace '{namespace}' and its UUID point to different collections"),
        ));
    }
    let constants = context.constants(None, order_of_collection(context, namespace))?;
    let writer = context.writer(namespace, actions, &constants, options.bypass_validation)?;
    let writer = WriteContext { required_uuid: Some(collection.uuid), ..writer };
    let selection = Selection::parse(id_filter(row.id).as_raw(), None, None, &constants)?;
    if row.kind == RowOperationKind::Delete {
        writes::delete(&writer, &DeleteStatement { selection, multi: false }).await?;
        return Ok(());
    }
    let upsert = row.kind == RowOperationKind::Insert || row.upserts || options.upserts;
    let update = Update::from_oplog(row.o, &constants)?;
    let statement = UpdateStatement { selection, update, multi: false, upsert, validate: None };
    let updated = writes::update(&writer, &statement).await;
    let updated = updated.map_err(|error| context.redact_error(namespace, error))?;
    if updated.matched == 0 && updated.upserted.is_none() {
        return Err(CommandError::new(
            Code::UpdateOperationFailed,
            format!("Failed to apply update: document not found in {namespace}"),
        ));
    }
    Ok(())
}

/// Builds an `_id` filter with `$eq`, so that the value is never parsed as an operator.
fn id_filter(id: RawValue<'_>) -> DocBuf {
    let mut filter = DocBuilder::new();
    filter.append_with("_id", |equal| {
        equal.append("$eq", id);
    });
    filter.finish()
}
