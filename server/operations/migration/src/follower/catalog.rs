//! Replicates MongoDB's catalog: its collections, views and indexes.
//!
//! Every change here must be idempotent, because the last one may be repeated after a crash. If a
//! change cannot be replayed, the affected collection is dropped and copied again instead.

use super::SourceFollower;
use crate::changes::CatalogChange;
use crate::definition::{self, CatalogScope, Definition, physical_name, remove_fields};
use crate::error::{ignore_codes, transient};
use crate::time_series::buckets_namespace;
use quire_bson::{Bson, Document, doc};
use quire_documents::{Collection, Namespace};
use quire_errors::{Code, Result};
use std::collections::BTreeSet;

/// The `collMod` options that only inform MongoDB's time series query planner. Quire omits them.
const BUCKET_FLAGS: &[&str] =
    &["timeseriesBucketsMayHaveMixedSchemaData", "timeseriesBucketingParametersHaveChanged"];

/// MongoDB's collections and views as of the follower's position in the oplog.
pub(crate) struct SourceCatalog {
    pub(crate) definitions: Vec<Definition>,
    /// The namespaces that are omitted because a DDL operation changed them during the listing.
    /// The caller must list them again.
    pub(crate) changed: BTreeSet<String>,
}

impl SourceFollower<'_> {
    /// Reads MongoDB's catalog as of the follower's position, which advances during the call.
    ///
    /// MongoDB cannot list its catalog at a timestamp. So this catches up before and after the
    /// listing, and keeps only the namespaces that no DDL operation affected in between.
    pub(crate) async fn read_catalog(&mut self, scope: &CatalogScope) -> Result<SourceCatalog> {
        self.catch_up().await?;
        let election_id = self.source_election_id().await?;
        let mut definitions = definition::list(self.source, &self.state.filter, scope).await?;
        let window = self.catch_up_recording().await?;

        // A listing can include changes that are not majority-committed. If MongoDB held an
        // election, they may have been rolled back.
        if self.source_election_id().await? != election_id {
            return Err(transient("the source elected a new primary"));
        }

        let mut changed = window.redefined;
        for Definition { namespace, .. } in &definitions {
            if window.redefined_databases.contains(namespace.database()) {
                changed.insert(namespace.to_string());
            }
        }
        definitions.retain(|definition| !changed.contains(&definition.namespace.to_string()));
        changed.retain(|name| scope.contains(name));

        Ok(SourceCatalog { definitions, changed })
    }

    async fn source_election_id(&self) -> Result<Option<Bson>> {
        Ok(self.source.hello().await?.get("electionId").cloned())
    }

    /// Recreates the stale collections from MongoDB's catalog, empty, and queues them for copying.
    /// At the start of a migration, this creates all collections.
    pub(super) async fn recreate_stale_collections(&mut self) -> Result<()> {
        let scope = if self.progress.is_listed {
            CatalogScope::Only(self.progress.stale.clone())
        } else {
            CatalogScope::All
        };
        let source_catalog = self.read_catalog(&scope).await?;

        // Durably record which collections are stale before dropping them, so that they are still
        // recreated after a crash.
        self.commit().await?;
        for collection in self.local.catalog().collections() {
            let namespace = &collection.namespace;
            if self.state.filter.selects(namespace) && scope.contains(&namespace.to_string()) {
                self.drop_collection(namespace).await?;
            }
        }

        for definition in &source_catalog.definitions {
            let namespace = &definition.namespace;
            self.create_collection(definition)
                .await
                .map_err(|error| error.context(&format!("cannot create {namespace}")))?;

            if let Some(created) = self.local.find(namespace)
                && !created.is_view()
            {
                self.progress.push_pending(created.id);
            }
        }

        self.progress.stale.retain(|name| !scope.contains(name));
        self.progress.stale.extend(source_catalog.changed);
        self.progress.is_listed = true;
        self.commit().await
    }

    /// Replays one of MongoDB's DDL operations in Quire.
    pub(super) async fn apply_catalog_change(
        &mut self,
        namespace: &Namespace,
        change: CatalogChange,
    ) -> Result<()> {
        debug_assert!(self.batch.is_empty(), "earlier writes must be committed first");
        self.record_catalog_change(namespace);

        match (change, self.tracked_collection(namespace)) {
            (CatalogChange::InvalidateDatabase, _) => {
                self.mark_stale_in(namespace.database(), |_| true);
            }
            (CatalogChange::InvalidateViews, _) => {
                self.mark_stale_in(namespace.database(), Collection::is_view);
            }
            (CatalogChange::Rename(to), _) => self.rename_collection(namespace, &to).await?,

            // Ignore other changes to a namespace that is excluded, or will be recreated anyway.
            _ if !self.is_tracked(namespace) => {}

            (CatalogChange::Create(definition), _) => self.create_collection(&definition).await?,
            (CatalogChange::View(definition), existing) => {
                if existing.is_some_and(|collection| collection.is_view()) {
                    self.drop_collection(namespace).await?;
                }
                if let Some(definition) = definition {
                    self.create_collection(&definition).await?;
                }
            }
            (CatalogChange::Drop, _) => self.drop_collection(namespace).await?,
            (CatalogChange::Invalidate, _) => self.mark_stale(namespace),

            // MongoDB altered a collection that Quire lacks, so copy that collection.
            (_, None) => self.mark_stale(namespace),

            (CatalogChange::Modify(options), Some(_)) => {
                self.modify_collection(namespace, options).await?;
            }
            (CatalogChange::CreateIndexes(indexes), Some(collection)) => {
                self.create_missing_indexes(&collection, indexes).await?;
            }
            (CatalogChange::DropIndex(index), Some(_)) => {
                ignore_codes(&[Code::IndexNotFound], self.drop_index(namespace, &index).await)?;
            }
        }
        Ok(())
    }

    /// Counts a DDL operation as a change, and records its namespace so that an overlapping read
    /// from MongoDB can be detected and repeated.
    fn record_catalog_change(&mut self, namespace: &Namespace) {
        if !self.state.filter.selects(namespace) {
            return;
        }

        self.progress.changes += 1;
        if let Some(window) = &mut self.window {
            window.redefined.insert(namespace.to_string());
        }
    }

    /// Schedules a database's collections and views that satisfy `is_affected` to be copied again.
    fn mark_stale_in(&mut self, database: &str, is_affected: fn(&Collection) -> bool) {
        if let Some(window) = &mut self.window {
            window.redefined_databases.insert(database.to_owned());
        }

        for collection in self.local.catalog().collections_of(database) {
            if is_affected(collection) {
                self.record_catalog_change(&collection.namespace);
                self.mark_stale(&collection.namespace);
            }
        }
    }

    /// Replays a rename. If Quire cannot simply rename its copy, for example because one name is
    /// excluded from the migration, both names are read from MongoDB again.
    async fn rename_collection(&mut self, from: &Namespace, to: &Namespace) -> Result<()> {
        self.record_catalog_change(to);

        // Discard documents that were just read from the renamed collection. They would miss the
        // writes made under its new name, even if it is later renamed back.
        if let Some(window) = &mut self.window
            && let Some(range) = &mut window.range
            && range.collection.namespace == *from
        {
            range.needs_reread = true;
        }

        let existing = self.local.find(from);
        let is_time_series =
            existing.as_ref().is_some_and(|collection| collection.time_series().is_some());
        let is_renameable = |name: &Namespace| !name.is_system() && self.is_tracked(name);
        if is_time_series || !is_renameable(from) || !is_renameable(to) {
            self.mark_stale(from);
            self.mark_stale(to);
            return Ok(());
        }

        // If the old name no longer exists, this rename was already applied before a crash.
        if existing.is_none() {
            return Ok(());
        }

        let command =
            doc! { "renameCollection": from.to_string(), "to": to.to_string(), "dropTarget": true };
        self.run_locally("admin", command).await
    }

    /// Creates a collection, view or time series with its indexes. Parts that exist are kept.
    async fn create_collection(&self, definition: &Definition) -> Result<()> {
        let namespace = &definition.namespace;
        if self.local.find(namespace).is_none() {
            self.run_locally(namespace.database(), self.create_command(definition)).await?;
        }

        if let Some(collection) = self.local.find(namespace)
            && collection.time_series().is_some()
        {
            self.prepare_time_series(&collection).await?;
        }

        let indexes = definition.indexes.clone();
        self.create_indexes(namespace.database(), namespace.collection(), indexes).await
    }

    /// Returns the command that creates a collection. Where possible this is an `applyOps`, which
    /// can give the collection the same UUID as in MongoDB.
    fn create_command(&self, definition: &Definition) -> Document {
        let create = definition.create_command();
        let Some(Bson::Binary(uuid)) = &definition.uuid else { return create };

        // An outdated copy under another name may still have the UUID. `applyOps` would rename that
        // copy or fail, so use a new UUID.
        if self.local.catalog().collections().any(|other| other.uuid == *uuid.bytes) {
            return create;
        }

        let namespace = format!("{}.$cmd", definition.namespace.database());
        doc! { "applyOps": [{ "op": "c", "ns": namespace, "ui": uuid, "o": create }] }
    }

    /// Creates the hidden collection for a new time series' buckets, unless it already exists.
    async fn prepare_time_series(&self, series: &Collection) -> Result<()> {
        let buckets = buckets_namespace(series)?;
        if self.local.find(&buckets).is_some() {
            return Ok(());
        }

        // Drop the default index that Quire gives a new time series. If MongoDB has that index too,
        // it is copied like any other.
        self.drop_index(&series.namespace, "*").await?;
        self.local.find_or_create(&buckets).await?;
        Ok(())
    }

    async fn modify_collection(&self, namespace: &Namespace, mut options: Document) -> Result<()> {
        remove_fields(&mut options, BUCKET_FLAGS);

        let mut command = doc! { "collMod": namespace.collection() };
        command.extend(options);
        self.run_locally(namespace.database(), command).await
    }

    /// Drops a collection or view if it exists, together with its hidden time series buckets.
    async fn drop_collection(&self, namespace: &Namespace) -> Result<()> {
        let Some(collection) = self.local.find(namespace) else { return Ok(()) };
        let names = [namespace, &buckets_namespace(&collection)?];

        self.local
            .drop_collections(|catalog| {
                names.iter().filter_map(|name| catalog.find(name)).collect()
            })
            .await
    }

    /// Replays an index creation, skipping the indexes whose names the collection already has.
    async fn create_missing_indexes(
        &self,
        collection: &Collection,
        mut indexes: Vec<Document>,
    ) -> Result<()> {
        let is_missing =
            |name: &str| collection.ready_indexes().all(|index| index.spec.name != name);
        indexes.retain(|spec| spec.get_str("name").is_ok_and(is_missing));

        // The oplog describes a time series index in terms of bucket fields, so the command must
        // name the bucket collection.
        let name = physical_name(collection);
        self.create_indexes(collection.namespace.database(), &name, indexes).await
    }

    async fn create_indexes(
        &self,
        database: &str,
        name: &str,
        indexes: Vec<Document>,
    ) -> Result<()> {
        if indexes.is_empty() {
            return Ok(());
        }

        let mut command = doc! { "createIndexes": name, "indexes": indexes };
        if self.local.server.replica_set().is_some() {
            // With the default commit quorum, the index build would wait for members that are down.
            command.insert("commitQuorum", 1);
        }
        self.run_locally(database, command).await
    }

    async fn drop_index(&self, namespace: &Namespace, index: &str) -> Result<()> {
        let command = doc! { "dropIndexes": namespace.collection(), "index": index };
        self.run_locally(namespace.database(), command).await
    }

    async fn run_locally(&self, database: &str, command: Document) -> Result<()> {
        self.local.run(self.execute, database, command).await?;
        Ok(())
    }
}
