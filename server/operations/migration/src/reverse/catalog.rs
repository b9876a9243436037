//! Applies Quire's catalog changes to MongoDB as DDL commands.
//!
//! Every change here must be idempotent, because the last one may be repeated after a crash.

use super::ReverseReplicator;
use super::batch::LoggedEffect;
use crate::definition::{Definition, portable_index_spec};
use crate::error::{fatal, ignore_codes};
use quire_bson::{Bson, Document, doc};
use quire_documents::{Effect, Effects, IndexId, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_oplog::oplog_view::Modification;

/// The errors with which MongoDB rejects a DDL command that it has already executed.
const ALREADY_APPLIED: &[Code] =
    &[Code::NamespaceExists, Code::NamespaceNotFound, Code::IndexNotFound];

impl ReverseReplicator<'_> {
    /// Applies one catalog change to MongoDB, if it affects a migrated collection.
    pub(super) async fn apply_catalog_change(&self, change: LoggedEffect<'_>) -> Result<()> {
        debug_assert!(
            self.batch_position == self.stored_position,
            "the batch must be flushed first"
        );

        let namespace = match change.effect() {
            // Search indexes, format upgrades and named snapshots are not replicated to MongoDB.
            Effect::SetSearchIndexes { .. }
            | Effect::RaiseFormat(_)
            | Effect::CreateSnapshot { .. }
            | Effect::DropSnapshot { .. } => return Ok(()),
            Effect::ForkCollection(fork) => &fork.namespace,
            _ => &change.collection()?.namespace,
        };

        if let Effect::RenameCollection { to, .. } = change.effect()
            && self.replicates(to)
        {
            return self.rename_collection(namespace, to).await;
        }
        if !self.replicates(namespace) {
            return Ok(());
        }

        let Some(command) = ddl_command(change, namespace)? else { return Ok(()) };
        let outcome = self.writer.run(namespace.database(), command).await;
        ignore_codes(ALREADY_APPLIED, outcome)
            .map_err(|error| error.context(&format!("cannot change {namespace} in MongoDB")))?;
        Ok(())
    }

    async fn rename_collection(&self, from: &Namespace, to: &Namespace) -> Result<()> {
        if !self.replicates(from) {
            return Err(documents_not_in_log(to));
        }

        // If the old name no longer exists, this rename was already applied before a crash.
        let Some(options) = self.remote_options(from).await? else { return Ok(()) };
        if let Some(series_options) = options.get("timeseries") {
            return self.move_time_series(from, to, series_options).await;
        }

        let rename =
            doc! { "renameCollection": from.to_string(), "to": to.to_string(), "dropTarget": true };
        self.writer.run("admin", rename).await?;
        Ok(())
    }

    /// Copies a time series to a new name and drops the original, because MongoDB cannot rename
    /// one.
    async fn move_time_series(
        &self,
        from: &Namespace,
        to: &Namespace,
        options: &Bson,
    ) -> Result<()> {
        let destination =
            doc! { "db": to.database(), "coll": to.collection(), "timeseries": options };
        let copy = doc! {
            "aggregate": from.collection(),
            "pipeline": [{ "$out": destination }],
            "cursor": {},
        };

        self.writer.run(from.database(), copy).await?;
        self.writer.run(from.database(), doc! { "drop": from.collection() }).await?;
        Ok(())
    }

    /// Returns the options of a collection in MongoDB, or `None` if it does not exist.
    pub(super) async fn remote_options(&self, namespace: &Namespace) -> Result<Option<Document>> {
        let list = doc! { "listCollections": 1, "filter": { "name": namespace.collection() } };
        let entries = self.target.fetch_all(namespace.database(), list).await?;

        let options =
            entries.first().and_then(|entry| entry.as_raw().get("options")?.as_document());
        Ok(options.map(|options| options.to_document()))
    }
}

/// Translates a catalog change into a MongoDB command. Returns `None` if it needs no command.
fn ddl_command(change: LoggedEffect<'_>, namespace: &Namespace) -> Result<Option<Document>> {
    let name = namespace.collection();

    let command = match change.effect() {
        Effect::CreateCollection { options, .. } => {
            Definition::new(namespace.clone(), options.as_raw().to_document(), None)
                .create_command()
        }
        // A collection that is renamed to an excluded name leaves the migration, so drop it.
        Effect::DropCollection { .. } | Effect::RenameCollection { .. } => doc! { "drop": name },
        // An index build can still fail, so MongoDB gets the index only once it is ready in Quire.
        Effect::CreateIndex { .. } => return Ok(None),
        Effect::IndexReady { index, .. } => {
            let spec = portable_index_spec(logged_index_spec(change.entry, *index)?);
            doc! { "createIndexes": name, "indexes": [spec], "commitQuorum": "majority" }
        }
        Effect::DropIndex { index, .. } => {
            let spec = logged_index_spec(change.entry, *index)?;
            doc! { "dropIndexes": name, "index": spec.get("name") }
        }
        Effect::ModifyCollection { .. } | Effect::ModifyIndex { .. } => {
            // One `collMod` can log several changes. Only the last records the original request, so
            // the command is replayed once.
            let Some(modification) = change.pre_image().and_then(Modification::read) else {
                return Ok(None);
            };
            let mut command = doc! { "collMod": name };
            command.extend(modification.request.to_document());
            command
        }
        _ => return Err(documents_not_in_log(namespace)),
    };
    Ok(Some(command))
}

/// Returns the specification of an index that a log entry creates or refers to.
fn logged_index_spec(entry: &Effects, index: IndexId) -> Result<Document> {
    let created = entry.effects.iter().find_map(|effect| match effect {
        Effect::CreateIndex { id, spec, .. } if *id == index => Some(spec),
        _ => None,
    });

    match entry.names.index(index).or(created) {
        Some(spec) => Ok(spec.as_raw().to_document()),
        None => Err(fatal("a log entry does not name its index")),
    }
}

fn documents_not_in_log(namespace: &Namespace) -> CommandError {
    fatal(format!(
        "{namespace} was created from a snapshot or an excluded collection, so its documents are \
         not in the log; resume with --exclude {namespace}"
    ))
}
