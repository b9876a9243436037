//! Creation of collections and views.
//!
//! Assigns ids and a random UUID as part of a serialised catalog change, so concurrent attempts
//! create only one collection. Commands validate the options.

use crate::{CommitDeadline, Sequencer};
use quire_bson::{DocBuf, ObjectId};
use quire_documents::{
    Catalog, Collection, Effect, IndexId, Layout, Namespace, NextIds, TimeSeries,
};
use quire_errors::{Code, CommandError, Result};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::sync::Arc;

/// Source of ObjectIds and random numbers, injected by the process.
pub trait IdentitySource: Send + Sync {
    fn object_id(&self) -> ObjectId;

    fn random(&self) -> u64;
}

#[derive(Clone, Debug)]
pub struct NewCollection {
    pub namespace: Namespace,
    /// Collection options, as reported by `listCollections`.
    pub options: DocBuf,
    pub layout: Layout,
}

#[derive(Clone, Debug)]
pub enum Creation {
    Created,
    Exists(Arc<Collection>),
}

pub async fn create_collection(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    new: &NewCollection,
) -> Result<Creation> {
    create_collection_within(&CommitDeadline::unlimited(), sequencer, identities, new).await
}

/// Like [`create_collection`], but stops waiting for the commit at `deadline`. The collection may
/// still be created afterwards.
pub async fn create_collection_within(
    deadline: &CommitDeadline,
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    new: &NewCollection,
) -> Result<Creation> {
    check_creatable(&new.namespace)?;
    let uuid = random_uuid(identities);
    sequencer
        .change_catalog_within(deadline, |catalog| match catalog.find(&new.namespace) {
            Some(existing) => Ok((Vec::new(), Creation::Exists(existing.clone()))),
            None => Ok((creation_with_indexes(catalog, uuid, new)?, Creation::Created)),
        })
        .await
}

/// Creates a collection with a specific UUID. Fails if a collection of another name has that UUID.
pub async fn create_with_uuid(
    deadline: &CommitDeadline,
    sequencer: &Sequencer,
    uuid: [u8; 16],
    new: &NewCollection,
) -> Result<Creation> {
    check_creatable(&new.namespace)?;
    sequencer
        .change_catalog_within(deadline, |catalog| {
            if let Some(existing) = catalog.find(&new.namespace) {
                return Ok((Vec::new(), Creation::Exists(existing.clone())));
            }
            if catalog.collections().any(|other| other.uuid == uuid) {
                let message =
                    format!("the UUID for {} belongs to another collection", new.namespace);
                return Err(CommandError::location(40_655, message));
            }
            Ok((creation_with_indexes(catalog, uuid, new)?, Creation::Created))
        })
        .await
}

/// Returns the catalog changes that create a collection and its initial indexes. The indexes need
/// no build, because the collection is empty.
fn creation_with_indexes(
    catalog: &Catalog,
    uuid: [u8; 16],
    new: &NewCollection,
) -> Result<Vec<Effect>> {
    let ids = catalog.next_ids();
    let mut effects = vec![creation(catalog, ids, uuid, new)?];
    let series = TimeSeries::of(new.options.as_raw());
    if let Some(spec) = series.and_then(TimeSeries::meta_index) {
        let (collection, index) = (ids.collection, IndexId(ids.index.0.saturating_add(1)));
        effects.push(Effect::CreateIndex { collection, id: index, spec });
        effects.push(Effect::IndexReady { collection, index });
    }
    Ok(effects)
}

/// Plans the creation of a collection with default options. Also returns a scratch catalog with
/// only this collection, which supplies ids for further changes in the same log entry.
pub fn plan_collection(
    catalog: &Catalog,
    identities: &dyn IdentitySource,
    namespace: &Namespace,
) -> Result<(Effect, Catalog)> {
    check_creatable(namespace)?;
    let new = NewCollection {
        namespace: namespace.clone(),
        options: DocBuf::new(),
        layout: Layout::ByRecordId,
    };
    let effect = creation(catalog, catalog.next_ids(), random_uuid(identities), &new)?;
    let mut scratch = Catalog::default();
    scratch.reserve(catalog.next_ids());
    scratch.change(&effect).map_err(|error| CommandError::internal(error.to_string()))?;
    Ok((effect, scratch))
}

pub(crate) fn creation(
    catalog: &Catalog,
    ids: NextIds,
    uuid: [u8; 16],
    new: &NewCollection,
) -> Result<Effect> {
    check_case(catalog, new.namespace.database())?;
    Ok(Effect::CreateCollection {
        id: ids.collection,
        namespace: new.namespace.clone(),
        uuid,
        options: new.options.clone(),
        layout: new.layout,
        id_index: ids.index,
    })
}

/// Returns the collection, creating it implicitly with default options if it does not exist.
pub async fn ensure_collection(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    namespace: &Namespace,
) -> Result<Arc<Collection>> {
    loop {
        if let Some(existing) = sequencer.documents().catalog().find(namespace) {
            return Ok(existing.clone());
        }
        let new = NewCollection {
            namespace: namespace.clone(),
            options: DocBuf::new(),
            layout: Layout::ByRecordId,
        };
        // Loop, because the collection may be dropped again before the next lookup.
        create_collection(sequencer, identities, &new).await?;
    }
}

/// Rejects namespaces that clients may not create.
pub fn check_creatable(namespace: &Namespace) -> Result<()> {
    if is_virtual(namespace) {
        return Err(not_writable_error(namespace));
    }
    if namespace.collection().starts_with(SYSTEM_BUCKETS) {
        return Err(CommandError::illegal_operation(format!(
            "cannot create {namespace}: time series collections do not use bucket collections \
                 in Quire"
        )));
    }
    if namespace.is_system() && !namespace.is_known_system() {
        return Err(CommandError::invalid_namespace(format!(
            "Invalid system namespace: {namespace}"
        )));
    }
    Ok(())
}

/// Collections that cannot be created or written because their documents are generated on demand.
const VIRTUAL_COLLECTIONS: [(&str, &str); 4] = [
    ("admin", "system.version"),
    ("config", "transactions"),
    ("local", "oplog.rs"),
    ("local", "system.replset"),
];

fn is_virtual(namespace: &Namespace) -> bool {
    VIRTUAL_COLLECTIONS.contains(&(namespace.database(), namespace.collection()))
}

fn not_writable_error(namespace: &Namespace) -> CommandError {
    CommandError::invalid_namespace(format!("cannot write to {namespace}"))
}

/// Rejects namespaces that clients may not write to.
pub fn check_writable(namespace: &Namespace) -> Result<()> {
    if matches!(namespace.collection(), "system.profile" | "system.views") {
        return Err(not_writable_error(namespace));
    }
    check_creatable(namespace)
}

/// Rejects a database name that differs from an existing one only in case, since other members may
/// use case-insensitive file systems.
pub fn check_case(catalog: &Catalog, database: &str) -> Result<()> {
    match catalog.database_in_other_case(database) {
        None => Ok(()),
        Some(other) => Err(CommandError::new(
            Code::DatabaseDifferCase,
            format!(
                "db already exists with different case already have: [{other}] trying to create \
                 [{database}]"
            ),
        )),
    }
}

/// A version 4 UUID.
pub(crate) fn random_uuid(identities: &dyn IdentitySource) -> [u8; 16] {
    let high = identities.random() & 0xFFFF_FFFF_FFFF_0FFF | 0x4000;
    let low = identities.random() & 0x3FFF_FFFF_FFFF_FFFF | 0x8000_0000_0000_0000;
    (u128::from(high) << 64 | u128::from(low)).to_be_bytes()
}
