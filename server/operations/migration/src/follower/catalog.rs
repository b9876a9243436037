//! Mirrors the source's catalog. Repeating a change on its own result has no effect.

use super::SourceFollower;
use crate::changes::CatalogChange;
use crate::definition::{self, Definition, physical_name};
use crate::error::{except, transient};
use crate::time_series::buckets_name;
use quire_bson::{Document, doc};
use quire_documents::Namespace;
use quire_errors::{Code, Result};
use std::collections::BTreeSet;

/// Flags that MongoDB maintains on buckets for its query planner.
const BUCKET_FLAGS: &[&str] =
    &["timeseriesBucketsMayHaveMixedSchemaData", "timeseriesBucketingParametersHaveChanged"];

impl SourceFollower<'_> {
    /// Returns the source's definitions as of the follower's position, and the names that had to be
    /// left out because they changed while they were read.
    pub(crate) async fn read_definitions(
        &mut self,
        only: Option<&BTreeSet<String>>,
    ) -> Result<(Vec<Definition>, BTreeSet<String>)> {
        self.catch_up().await?;
        let election = self.source.hello().await?.remove("electionId");
        let mut definitions = definition::list(self.source, &self.state.filter, only).await?;
        let mut window = self.observe().await?;
        // Listings include changes that are not majority-committed.
        if self.source.hello().await?.remove("electionId") != election {
            return Err(transient("the source elected a new primary"));
        }
        for Definition { namespace, .. } in &definitions {
            if window.redefined_databases.contains(namespace.database()) {
                window.redefined.insert(namespace.to_string());
            }
        }
        definitions.retain(|it| !window.redefined.contains(&it.namespace.to_string()));
        window.redefined.retain(|name| only.is_none_or(|names| names.contains(name)));
        Ok((definitions, window.redefined))
    }

    /// Recreates the stale namespaces, empty, and schedules their copy.
    pub(super) async fn refresh_definitions(&mut self) -> Result<()> {
        let only = self.progress.is_listed.then(|| self.progress.stale.clone());
        let (definitions, changed) = self.read_definitions(only.as_ref()).await?;
        self.commit().await?;
        let is_refreshed = |name: &String| only.as_ref().is_none_or(|names| names.contains(name));
        for old in self.local.catalog().collections() {
            if self.state.filter.selects(&old.namespace) && is_refreshed(&old.namespace.to_string())
            {
                self.drop(&old.namespace).await?;
            }
        }
        for definition in &definitions {
            let context = format!("cannot create {}", definition.namespace);
            self.create(definition).await.map_err(|error| error.context(&context))?;
            let created = self.local.find(&definition.namespace).filter(|it| !it.is_view());
            created.iter().for_each(|it| self.progress.push_pending(it.id));
        }
        self.progress.stale.retain(|name| !is_refreshed(name));
        self.progress.stale.extend(changed);
        self.progress.is_listed = true;
        self.commit().await
    }

    pub(super) async fn change_catalog(
        &mut self,
        namespace: &Namespace,
        change: CatalogChange,
    ) -> Result<()> {
        self.note_redefined(namespace);
        let (name, existing) = (namespace.collection(), self.tracked(namespace));
        match (change, existing) {
            (CatalogChange::InvalidateDatabase, _) => self.invalidate_database(namespace, false),
            (CatalogChange::InvalidateViews, _) => self.invalidate_database(namespace, true),
            (CatalogChange::Rename(to), _) => self.rename(namespace, &to).await?,
            _ if !self.is_tracked(namespace) => {}
            (CatalogChange::Create(definition), _) => self.create(&definition).await?,
            (CatalogChange::View(definition), existing) => {
                if existing.is_some_and(|it| it.is_view()) {
                    self.drop(namespace).await?;
                }
                if let Some(definition) = definition {
                    self.create(&definition).await?;
                }
            }
            (CatalogChange::Drop, _) => self.drop(namespace).await?,
            (CatalogChange::Invalidate, _) | (_, None) => self.invalidate(namespace),
            (CatalogChange::Modify(mut options), Some(_)) => {
                BUCKET_FLAGS.iter().for_each(|flag| _ = options.remove(flag));
                let mut command = doc! { "collMod": name };
                command.extend(options);
                self.run(namespace, command).await?;
            }
            (CatalogChange::CreateIndexes(mut indexes), Some(existing)) => {
                indexes.retain(|it| {
                    it.get_str("name")
                        .is_ok_and(|name| existing.ready_indexes().all(|own| own.spec.name != name))
                });
                self.create_indexes(namespace, &physical_name(&existing), indexes).await?;
            }
            (CatalogChange::DropIndex(index), Some(_)) => {
                let dropped =
                    self.run(namespace, doc! { "dropIndexes": name, "index": index }).await;
                except(&[Code::IndexNotFound], dropped)?;
            }
        }
        Ok(())
    }

    fn note_redefined(&mut self, namespace: &Namespace) {
        if self.state.filter.selects(namespace) {
            self.progress.changes += 1;
            self.window.iter_mut().for_each(|it| _ = it.redefined.insert(namespace.to_string()));
        }
    }

    fn invalidate_database(&mut self, within: &Namespace, only_views: bool) {
        let database = within.database();
        self.window
            .iter_mut()
            .for_each(|it| _ = it.redefined_databases.insert(database.to_owned()));
        for collection in self.local.catalog().collections_of(database) {
            if collection.is_view() || !only_views {
                self.note_redefined(&collection.namespace);
                self.invalidate(&collection.namespace);
            }
        }
    }

    async fn rename(&mut self, from: &Namespace, to: &Namespace) -> Result<()> {
        self.note_redefined(to);
        if let Some(range) = self.window.as_mut().and_then(|window| window.range.as_mut()) {
            // The collection may be renamed back before the window ends.
            range.is_unusable |= range.collection.namespace == *from;
        }
        let existing = self.local.find(from);
        let is_special = from.is_system()
            || to.is_system()
            || existing.as_ref().is_some_and(|it| it.time_series().is_some());
        if is_special || !self.is_tracked(from) || !self.is_tracked(to) {
            self.invalidate(from);
            self.invalidate(to);
        } else if existing.is_some() {
            let command = doc! { "renameCollection": from.to_string(), "to": to.to_string(), "dropTarget": true };
            self.local.run(self.execute, "admin", command).await?;
        }
        Ok(())
    }

    async fn run(&self, namespace: &Namespace, command: Document) -> Result<()> {
        self.local.run(self.execute, namespace.database(), command).await.map(drop)
    }

    async fn create(&self, definition: &Definition) -> Result<()> {
        let namespace = &definition.namespace;
        if self.local.find(namespace).is_none() {
            let (catalog, mut command) = (self.local.catalog(), definition.create_command());
            // A stale collection can still have the UUID, and `applyOps` would rename that one.
            if let Some(quire_bson::Bson::Binary(uuid)) = &definition.uuid
                && catalog.collections().all(|other| other.uuid != *uuid.bytes)
            {
                let ns = format!("{}.$cmd", namespace.database());
                command = doc! { "applyOps": [{ "op": "c", "ns": ns, "ui": uuid, "o": command }] };
            }
            self.run(namespace, command).await?;
        }
        if let Some(series) = self.local.find(namespace).filter(|it| it.time_series().is_some())
            && self.local.find(&buckets_name(&series)?).is_none()
        {
            // The source reports the default index like any other, if it has one.
            self.run(namespace, doc! { "dropIndexes": namespace.collection(), "index": "*" })
                .await?;
            self.local.ensure(&buckets_name(&series)?).await?;
        }
        self.create_indexes(namespace, namespace.collection(), definition.indexes.clone()).await
    }

    async fn create_indexes(
        &self,
        namespace: &Namespace,
        name: &str,
        indexes: Vec<Document>,
    ) -> Result<()> {
        if indexes.is_empty() {
            return Ok(());
        }
        let mut command = doc! { "createIndexes": name, "indexes": indexes };
        if self.local.server.replica_set().is_some() {
            // The default would wait for members that are down.
            command.insert("commitQuorum", 1);
        }
        self.run(namespace, command).await
    }

    async fn drop(&self, namespace: &Namespace) -> Result<()> {
        let Some(collection) = self.local.find(namespace) else { return Ok(()) };
        let names = [namespace, &buckets_name(&collection)?];
        self.local
            .drop_all(|catalog| names.iter().filter_map(|it| catalog.find(it)).collect())
            .await
    }
}
