//! Applies oplog writes to `system.views`, which is how mongod records the creation, modification
//! and removal of views.

use super::commands;
use super::operation::{CatalogOperation, RowOperation, RowOperationKind};
use quire_bson::{DocBuf, DocBuilder, RawValue, doc};
use quire_documents::Namespace;
use quire_errors::{CommandError, Result};
use quire_server_state::Context;
use quire_time_series::system_buckets::SYSTEM_BUCKETS;

/// An `applyOps` operation that replaces or removes a view.
pub(super) struct ViewOperation {
    pub(super) namespace: Namespace,
    drop: DocBuf,
    create: Option<DocBuf>,
}

impl ViewOperation {
    /// Parses an operation on `system.views`. Returns `None` for the view of a time series, because
    /// the operations on its buckets carry the same information.
    pub(super) fn of(row: &RowOperation<'_>) -> Result<Option<ViewOperation>> {
        let database = row.namespace.database();
        let namespace = row.id.as_str().and_then(|name| Namespace::parse(name).ok());
        let namespace = namespace.filter(|view| view.database() == database).ok_or_else(|| {
            CommandError::bad_value(format!(
                "the _id of a view definition must be a namespace in '{database}'"
            ))
        })?;
        let drop = DocBuf::from(&doc! { "drop": namespace.collection() });
        if row.kind == RowOperationKind::Delete {
            return Ok(Some(ViewOperation { namespace, drop, create: None }));
        }
        let source = row.o.get("viewOn").and_then(RawValue::as_str).ok_or_else(|| {
            CommandError::bad_value(format!(
                "the definition of the view {namespace} has no 'viewOn'"
            ))
        })?;
        if source.strip_prefix(SYSTEM_BUCKETS) == Some(namespace.collection()) {
            return Ok(None);
        }
        let mut create = DocBuilder::new();
        create.append_str("create", namespace.collection());
        for option in row.o.iter().filter(|option| option.key() != "_id") {
            create.append_element(option);
        }
        Ok(Some(ViewOperation { namespace, drop, create: Some(create.finish()) }))
    }

    /// Returns the `drop` and `create` commands that perform this view operation, in execution
    /// order.
    pub(super) fn commands(&self) -> Vec<CatalogOperation<'_>> {
        let database = self.namespace.database();
        let all = std::iter::once(&self.drop).chain(&self.create);
        all.map(|command| CatalogOperation { database, uuid: None, o: command.as_raw() }).collect()
    }

    pub(super) async fn apply(&self, context: &Context<'_>) -> Result<()> {
        let catalog = context.group().documents.catalog();
        // Skip the view if a collection (such as a time series) now has its name.
        if catalog.find(&self.namespace).is_some_and(|found| !found.is_view()) {
            return Ok(());
        }
        for command in self.commands() {
            commands::apply(context, &command).await?;
        }
        Ok(())
    }
}
