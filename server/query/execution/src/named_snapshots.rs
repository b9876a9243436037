//! Named snapshots of all databases, and database forks (copies): save, restore, drop and fork.
//!
//! Each operation is a catalog change. Data is shared copy-on-write, so the cost does not depend on
//! its size. The `admin`, `config` and `local` databases are excluded.

use crate::creation::{check_case, random_uuid};
use crate::{IdentitySource, Sequencer};
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, ForkedCollection, IndexId, IndexState,
    NamedSnapshot, Namespace, NamespaceError, NextIds, SnapshotCollection,
};
use quire_errors::{Code, CommandError, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The maximum number of copy-on-write versions of one collection that named snapshots and database
/// copies may retain. It is limited because a read may have to consult every version.
const DEPTH_MAX: usize = 500;

/// Name of the temporary snapshot that `quireFork` takes to copy a database's current state.
/// Clients cannot use this name.
const FORK_SNAPSHOT: &str = "$fork";

const INTERNAL: [&str; 3] = ["admin", "config", "local"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NamedSnapshotSize {
    pub collections: u64,
    pub documents: u64,
}

impl NamedSnapshotSize {
    fn of<'s>(saved: impl IntoIterator<Item = &'s SnapshotCollection>) -> NamedSnapshotSize {
        saved.into_iter().fold(
            NamedSnapshotSize::default(),
            |NamedSnapshotSize { collections, documents }, next| NamedSnapshotSize {
                collections: collections.saturating_add(1),
                documents: documents.saturating_add(next.counts.documents),
            },
        )
    }
}

#[derive(Clone, Copy, Debug)]
pub struct DatabaseFork<'a> {
    pub from: &'a str,
    pub to: &'a str,
    /// The named snapshot to copy from, or `None` to copy the live database.
    pub state: Option<&'a str>,
    /// Whether to drop the target database if it exists.
    pub drop_target: bool,
}

/// Saves all user databases as a named snapshot, replacing any snapshot of that name.
pub async fn save_snapshot(sequencer: &Sequencer, name: &str) -> Result<NamedSnapshotSize> {
    let name: Arc<str> = name.into();
    sequencer
        .change_snapshots(|catalog| {
            let mut effects = Vec::new();
            if catalog.named_snapshot(&name).is_some() {
                effects.push(Effect::DropSnapshot { name: name.clone() });
            }
            let all = catalog.collections();
            let all = all.filter(|one| !is_internal(one.namespace.database()));
            effects.push(save_effect(catalog, &name, all)?);
            Ok((effects, ()))
        })
        .await?;
    let catalog = sequencer.documents().catalog();
    let saved =
        catalog.named_snapshot(&name).map(|state| NamedSnapshotSize::of(&state.collections));
    Ok(saved.unwrap_or_default())
}

/// Drops a named snapshot. Databases forked from it are unaffected.
pub async fn drop_snapshot(sequencer: &Sequencer, name: &str) -> Result<()> {
    sequencer
        .change_snapshots(|catalog| {
            find_snapshot(catalog, name)?;
            Ok((vec![Effect::DropSnapshot { name: name.into() }], ()))
        })
        .await
}

/// Restores the listed databases, or all user databases, to a named snapshot. Later changes are
/// discarded.
pub async fn restore_snapshot(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    name: &str,
    databases: Option<&[&str]>,
) -> Result<NamedSnapshotSize> {
    let is_selected = |database: &str| {
        !is_internal(database) && databases.is_none_or(|named| named.contains(&database))
    };
    sequencer
        .change_snapshots(|catalog| {
            let saved = find_snapshot(catalog, name)?.collections.iter();
            let saved = saved.filter(|saved| is_selected(saved.collection.namespace.database()));
            let saved: Vec<&SnapshotCollection> = saved.collect();
            let restored = saved.iter().map(|saved| saved.collection.namespace.database());
            let restored: BTreeSet<&str> = restored.collect();
            for database in &restored {
                // Database names that differ only in case normally conflict. There is no conflict
                // if this restore drops the existing database.
                let other = catalog.database_in_other_case(database);
                if other.is_some_and(|other| !is_selected(other)) {
                    check_case(catalog, database)?;
                }
            }
            let mut effects = Vec::new();
            for database in catalog.databases().filter(|database| is_selected(database)) {
                drop_database(catalog, database, restored.contains(database), &mut effects);
            }
            let named = saved.iter().map(|saved| {
                let collection = &*saved.collection;
                (collection, collection.namespace.clone())
            });
            effects.extend(forks(&name.into(), named, catalog.next_ids(), identities));
            Ok((effects, NamedSnapshotSize::of(saved)))
        })
        .await
}

/// Creates a database as a copy-on-write copy of another database, either as it is now or as saved
/// in a named snapshot.
pub async fn fork_database(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    fork: DatabaseFork<'_>,
) -> Result<()> {
    let DatabaseFork { from, to, .. } = fork;
    if is_internal(from) || is_internal(to) || (from == to && fork.state.is_none()) {
        let message = format!(
            "cannot fork database '{from}' to '{to}': internal databases cannot be used, and the \
             source and target must differ unless the source is a named snapshot"
        );
        return Err(CommandError::illegal_operation(message));
    }
    sequencer
        .change_snapshots(|catalog| {
            check_case(catalog, to)?;
            if catalog.has_database(to) && !fork.drop_target {
                let message =
                    format!("database '{to}' already exists; set dropTarget to replace it");
                return Err(CommandError::new(Code::NamespaceExists, message));
            }
            let Origin { state, collections, save_effect, free } = Origin::find(catalog, fork)?;
            let is_temporary = save_effect.is_some();
            let mut effects = Vec::from_iter(save_effect);
            drop_database(catalog, to, true, &mut effects);
            let mut named = Vec::with_capacity(collections.len());
            for collection in collections {
                let namespace = Namespace::new(to, collection.namespace.collection());
                named.push((collection, namespace.map_err(invalid)?));
            }
            effects.extend(forks(&state, named.into_iter(), free, identities));
            effects.extend(is_temporary.then_some(Effect::DropSnapshot { name: state }));
            Ok((effects, ()))
        })
        .await
}

struct Origin<'c> {
    state: Arc<str>,
    collections: Vec<&'c Collection>,
    /// Creates a temporary snapshot when forking a database's current state.
    save_effect: Option<Effect>,
    /// The next free collection and index ids.
    free: NextIds,
}

impl<'c> Origin<'c> {
    fn find(catalog: &'c Catalog, fork: DatabaseFork<'_>) -> Result<Origin<'c>> {
        let free = catalog.next_ids();
        let origin = match fork.state {
            Some(name) => {
                let saved = find_snapshot(catalog, name)?.collections.iter();
                let all = saved.map(|saved| &*saved.collection);
                let collections = all.filter(|one| one.namespace.database() == fork.from).collect();
                Origin { state: name.into(), collections, save_effect: None, free }
            }
            None => {
                let state: Arc<str> = FORK_SNAPSHOT.into();
                let save_effect = save_effect(catalog, &state, catalog.collections_of(fork.from))?;
                let all = catalog.collections_of(fork.from);
                let collections: Vec<&Collection> = all.map(|one| &**one).collect();
                let free = ids_after(free, collections.iter().copied());
                Origin { state, collections, save_effect: Some(save_effect), free }
            }
        };
        if origin.collections.is_empty() {
            let message = format!("cannot fork database '{}': it does not exist", fork.from);
            return Err(CommandError::new(Code::NamespaceNotFound, message));
        }
        Ok(origin)
    }
}

fn invalid(error: NamespaceError) -> CommandError {
    CommandError::invalid_namespace(error.to_string())
}

fn is_internal(database: &str) -> bool {
    INTERNAL.contains(&database)
}

fn find_snapshot<'c>(catalog: &'c Catalog, name: &str) -> Result<&'c Arc<NamedSnapshot>> {
    let unknown = || CommandError::bad_value(format!("snapshot '{name}' does not exist"));
    catalog.named_snapshot(name).ok_or_else(unknown)
}

fn save_effect<'c>(
    catalog: &Catalog,
    name: &Arc<str>,
    collections: impl Iterator<Item = &'c Arc<Collection>>,
) -> Result<Effect> {
    let mut ids = Vec::new();
    for collection in collections {
        let namespace = &collection.namespace;
        if collection.indexes.iter().any(|index| index.state == IndexState::Building) {
            return Err(CommandError::new(
                Code::BackgroundOperationInProgressForNamespace,
                format!(
                    "cannot take a snapshot while an index build is in progress on {namespace}"
                ),
            ));
        }
        if collection.depth() > DEPTH_MAX && catalog.retained_depth(collection) > DEPTH_MAX {
            return Err(CommandError::illegal_operation(format!(
                "{namespace} has {DEPTH_MAX} different versions in snapshots and forks; \
                     drop some of them first"
            )));
        }
        ids.push(collection.id);
    }
    Ok(Effect::CreateSnapshot { name: name.clone(), collections: ids, free: catalog.next_ids() })
}

/// Appends the changes that drop a database's collections and, optionally, the database itself.
fn drop_database(catalog: &Catalog, database: &str, stays: bool, effects: &mut Vec<Effect>) {
    let collections = catalog.collections_of(database);
    effects.extend(collections.map(|gone| Effect::DropCollection { id: gone.id }));
    if !stays {
        effects.push(Effect::DropDatabase { name: database.into() });
    }
}

/// Returns the catalog changes that create a copy-on-write copy of each snapshot collection under a
/// new namespace.
fn forks<'c>(
    state: &Arc<str>,
    saved: impl Iterator<Item = (&'c Collection, Namespace)>,
    mut free: NextIds,
    identities: &dyn IdentitySource,
) -> Vec<Effect> {
    let mut effects = Vec::new();
    for (saved, namespace) in saved {
        effects.push(Effect::ForkCollection(ForkedCollection {
            snapshot: state.clone(),
            from: saved.id,
            id: free.collection,
            namespace,
            uuid: random_uuid(identities),
            id_index: free.index,
        }));
        free = ids_after(free, std::iter::once(saved));
    }
    effects
}

fn ids_after<'c>(free: NextIds, collections: impl Iterator<Item = &'c Collection>) -> NextIds {
    collections.fold(free, |NextIds { collection, index }, next| {
        let indexes = u32::try_from(next.indexes.len()).unwrap_or(u32::MAX);
        NextIds {
            collection: CollectionId(collection.0.saturating_add(1)),
            index: IndexId(index.0.saturating_add(indexes)),
        }
    })
}
