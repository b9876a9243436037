//! Saving what databases hold, going back to it, and making others that begin as they were.
//!
//! Owns the effects that this takes, planned over the newest catalogue as every change of it is. Nothing is copied
//! (`storage/documents/src/layers.rs`), so it does not matter how much there is. The server's own databases are left
//! alone.

use crate::creation::{check_case, random_uuid};
use crate::{IdentitySource, Sequencer};
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, ForkedCollection, IndexId, IndexState, Namespace,
    NamespaceError, NextIds, SavedCollection, SavedState,
};
use quire_errors::{Code, CommandError, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Bounds the different versions of one collection that snapshots and forks retain. A read looks into each.
const DEPTH_MAX: usize = 500;

/// What a database is forked from that was not saved before. No client can save a state under that name.
const PASSING: &str = "$fork";

const INTERNAL: [&str; 3] = ["admin", "config", "local"];

/// How much a saved state has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSize {
    pub collections: u64,
    pub documents: u64,
}

impl StateSize {
    fn of<'s>(saved: impl IntoIterator<Item = &'s SavedCollection>) -> StateSize {
        saved.into_iter().fold(
            StateSize::default(),
            |StateSize { collections, documents }, next| StateSize {
                collections: collections.saturating_add(1),
                documents: documents.saturating_add(next.counts.documents),
            },
        )
    }
}

/// A database that is to begin as another one.
#[derive(Clone, Copy, Debug)]
pub struct DatabaseFork<'a> {
    pub from: &'a str,
    pub to: &'a str,
    /// The name of a saved state, or the state of now.
    pub state: Option<&'a str>,
    /// Whether one goes that is there.
    pub drop_target: bool,
}

/// Saves all that clients have, in the place of what was saved under this name before.
pub async fn save_state(sequencer: &Sequencer, name: &str) -> Result<StateSize> {
    let name: Arc<str> = name.into();
    sequencer
        .change_catalog(|catalog| {
            let mut effects = Vec::new();
            if catalog.saved_state(&name).is_some() {
                effects.push(Effect::ForgetState { name: name.clone() });
            }
            let all = catalog.collections();
            let all = all.filter(|one| !is_internal(one.namespace.database()));
            effects.push(saving(catalog, &name, all)?);
            Ok((effects, ()))
        })
        .await?;
    let catalog = sequencer.documents().catalog();
    let saved = catalog.saved_state(&name).map(|state| StateSize::of(&state.collections));
    Ok(saved.unwrap_or_default())
}

/// Forgets what was saved. Databases that began as that stay.
pub async fn forget_state(sequencer: &Sequencer, name: &str) -> Result<()> {
    sequencer
        .change_catalog(|catalog| {
            saved_under(catalog, name)?;
            Ok((vec![Effect::ForgetState { name: name.into() }], ()))
        })
        .await
}

/// Gives databases the collections that they had when a state was saved: those that are named, or all that clients
/// have. What came since goes.
pub async fn restore_state(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    name: &str,
    databases: Option<&[&str]>,
) -> Result<StateSize> {
    let is_meant = |database: &str| {
        !is_internal(database) && databases.is_none_or(|named| named.contains(&database))
    };
    sequencer
        .change_catalog(|catalog| {
            let saved = saved_under(catalog, name)?.collections.iter();
            let saved = saved.filter(|saved| is_meant(saved.collection.namespace.database()));
            let saved: Vec<&SavedCollection> = saved.collect();
            let restored = saved.iter().map(|saved| saved.collection.namespace.database());
            let restored: BTreeSet<&str> = restored.collect();
            for database in &restored {
                // One of nearly the same name goes, if it is meant too.
                let other = catalog.database_in_other_case(database);
                if other.is_some_and(|other| !is_meant(other)) {
                    check_case(catalog, database)?;
                }
            }
            let mut effects = Vec::new();
            for database in catalog.databases().filter(|database| is_meant(database)) {
                drop_database(catalog, database, restored.contains(database), &mut effects);
            }
            let named = saved.iter().map(|saved| {
                let collection = &*saved.collection;
                (collection, collection.namespace.clone())
            });
            effects.extend(forks(&name.into(), named, catalog.next_ids(), identities));
            Ok((effects, StateSize::of(saved)))
        })
        .await
}

/// Makes a database that begins as another one is or was.
pub async fn fork_database(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    fork: DatabaseFork<'_>,
) -> Result<()> {
    let DatabaseFork { from, to, .. } = fork;
    if is_internal(from) || is_internal(to) || (from == to && fork.state.is_none()) {
        let message = format!("'{to}' cannot begin as '{from}'");
        return Err(CommandError::new(Code::IllegalOperation, message));
    }
    sequencer
        .change_catalog(|catalog| {
            check_case(catalog, to)?;
            if catalog.has_database(to) && !fork.drop_target {
                let message = format!("the database '{to}' exists, and dropTarget is not set");
                return Err(CommandError::new(Code::NamespaceExists, message));
            }
            let Origin { state, collections, saving, free } = Origin::find(catalog, fork)?;
            let is_passing = saving.is_some();
            let mut effects = Vec::from_iter(saving);
            drop_database(catalog, to, true, &mut effects);
            let mut named = Vec::with_capacity(collections.len());
            for collection in collections {
                let namespace = Namespace::new(to, collection.namespace.collection());
                named.push((collection, namespace.map_err(invalid)?));
            }
            effects.extend(forks(&state, named.into_iter(), free, identities));
            effects.extend(is_passing.then_some(Effect::ForgetState { name: state }));
            Ok((effects, ()))
        })
        .await
}

/// What a database begins as.
struct Origin<'c> {
    state: Arc<str>,
    collections: Vec<&'c Collection>,
    /// Saves the state, where it is that of now.
    saving: Option<Effect>,
    /// The ids that are free then.
    free: NextIds,
}

impl<'c> Origin<'c> {
    fn find(catalog: &'c Catalog, fork: DatabaseFork<'_>) -> Result<Origin<'c>> {
        let free = catalog.next_ids();
        let origin = match fork.state {
            Some(name) => {
                let saved = saved_under(catalog, name)?.collections.iter();
                let all = saved.map(|saved| &*saved.collection);
                let collections = all.filter(|one| one.namespace.database() == fork.from).collect();
                Origin { state: name.into(), collections, saving: None, free }
            }
            None => {
                let state: Arc<str> = PASSING.into();
                let saving = saving(catalog, &state, catalog.collections_of(fork.from))?;
                let all = catalog.collections_of(fork.from);
                let collections: Vec<&Collection> = all.map(|one| &**one).collect();
                let free = behind(free, collections.iter().copied());
                Origin { state, collections, saving: Some(saving), free }
            }
        };
        if origin.collections.is_empty() {
            let message = format!("there is no database '{}' to begin as", fork.from);
            return Err(CommandError::new(Code::NamespaceNotFound, message));
        }
        Ok(origin)
    }
}

fn invalid(error: NamespaceError) -> CommandError {
    CommandError::new(Code::InvalidNamespace, error.to_string())
}

fn is_internal(database: &str) -> bool {
    INTERNAL.contains(&database)
}

fn saved_under<'c>(catalog: &'c Catalog, name: &str) -> Result<&'c Arc<SavedState>> {
    let unknown = || CommandError::bad_value(format!("there is no snapshot '{name}'"));
    catalog.saved_state(name).ok_or_else(unknown)
}

fn saving<'c>(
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
                format!("an index of {namespace} is being built"),
            ));
        }
        if collection.depth() > DEPTH_MAX && catalog.retained_depth(collection) > DEPTH_MAX {
            return Err(CommandError::new(
                Code::IllegalOperation,
                format!(
                    "{namespace} has {DEPTH_MAX} different versions in snapshots and forks; \
                     drop some of them first"
                ),
            ));
        }
        ids.push(collection.id);
    }
    Ok(Effect::SaveState { name: name.clone(), collections: ids, free: catalog.next_ids() })
}

/// Has the collections of a database go, and the database with them unless it `stays`.
fn drop_database(catalog: &Catalog, database: &str, stays: bool, effects: &mut Vec<Effect>) {
    let collections = catalog.collections_of(database);
    effects.extend(collections.map(|gone| Effect::DropCollection { id: gone.id }));
    if !stays {
        effects.push(Effect::DropDatabase { name: database.into() });
    }
}

/// Collections that begin as these were saved, under other names.
fn forks<'c>(
    state: &Arc<str>,
    saved: impl Iterator<Item = (&'c Collection, Namespace)>,
    mut free: NextIds,
    identities: &dyn IdentitySource,
) -> Vec<Effect> {
    let mut effects = Vec::new();
    for (saved, namespace) in saved {
        effects.push(Effect::ForkCollection(ForkedCollection {
            state: state.clone(),
            from: saved.id,
            id: free.collection,
            namespace,
            uuid: random_uuid(identities),
            id_index: free.index,
        }));
        free = behind(free, std::iter::once(saved));
    }
    effects
}

/// The ids that are free when each of these collections, and each of their indexes, was given one.
fn behind<'c>(free: NextIds, collections: impl Iterator<Item = &'c Collection>) -> NextIds {
    collections.fold(free, |NextIds { collection, index }, next| {
        let indexes = u32::try_from(next.indexes.len()).unwrap_or(u32::MAX);
        NextIds {
            collection: CollectionId(collection.0.saturating_add(1)),
            index: IndexId(index.0.saturating_add(indexes)),
        }
    })
}
