//! Creating collections.
//!
//! Owns what a new collection gets: its ids, a random uuid, and its place in the catalogue, decided
//! under the catalogue's own order so that two creators make one collection. Which options are legal
//! is the command's affair.

use crate::{CommitDeadline, Sequencer};
use quire_bson::{DocBuf, ObjectId};
use quire_documents::{
    Catalog, Collection, Effect, IndexId, Layout, Namespace, NextIds, TimeSeries,
};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

/// Where identities come from: the process has the clock and the randomness.
pub trait IdentitySource: Send + Sync {
    /// An `_id` for a document that has none.
    fn object_id(&self) -> ObjectId;

    /// Sixty-four random bits.
    fn random(&self) -> u64;
}

/// A collection or view to create.
#[derive(Clone, Debug)]
pub struct NewCollection {
    pub namespace: Namespace,
    /// As `listCollections` shows them.
    pub options: DocBuf,
    pub layout: Layout,
}

/// What became of an attempt to create.
#[derive(Clone, Debug)]
pub enum Creation {
    Created,
    /// Something of that name was there first.
    Exists(Arc<Collection>),
}

/// Creates a collection or view unless one of that name exists.
pub async fn create_collection(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    new: &NewCollection,
) -> Result<Creation> {
    create_collection_within(&CommitDeadline::endless(), sequencer, identities, new).await
}

/// [`create_collection`] for a command that need not see it: the deadline may pass before it is
/// there.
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
            Some(there) => Ok((Vec::new(), Creation::Exists(there.clone()))),
            None => Ok((creation_with_indexes(catalog, uuid, new)?, Creation::Created)),
        })
        .await
}

/// [`create_collection_within`] with a UUID that is given. A collection that has it already gets the
/// name.
pub async fn create_with_uuid(
    deadline: &CommitDeadline,
    sequencer: &Sequencer,
    uuid: [u8; 16],
    new: &NewCollection,
) -> Result<Creation> {
    check_creatable(&new.namespace)?;
    sequencer
        .change_catalog_within(deadline, |catalog| {
            if let Some(there) = catalog.find(&new.namespace) {
                return Ok((Vec::new(), Creation::Exists(there.clone())));
            }
            let effects = match catalog.collections().find(|other| other.uuid == uuid) {
                Some(other) => vec![Effect::RenameCollection {
                    id: other.id,
                    to: new.namespace.clone(),
                    drop_target: None,
                }],
                None => creation_with_indexes(catalog, uuid, new)?,
            };
            Ok((effects, Creation::Created))
        })
        .await
}

/// A collection with the indexes that it begins with. There is nothing that they have to be built from.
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

/// Plans a collection with default options together with what is made over it in the same entry: the effect that makes
/// it, and a catalogue that has it alone and gives out the next ids.
pub fn plan_collection(
    catalog: &Catalog,
    identities: &dyn IdentitySource,
    namespace: &Namespace,
) -> Result<(Effect, Catalog)> {
    check_creatable(namespace)?;
    let new = NewCollection {
        namespace: namespace.clone(),
        options: DocBuf::new(),
        layout: Layout::ById,
    };
    let effect = creation(catalog, catalog.next_ids(), random_uuid(identities), &new)?;
    let mut alone = Catalog::default();
    alone.reserve(catalog.next_ids());
    alone.change(&effect).map_err(|error| CommandError::internal(error.to_string()))?;
    Ok((effect, alone))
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

/// The collection a write goes to, created with default options if it is not there.
pub async fn ensure_collection(
    sequencer: &Sequencer,
    identities: &dyn IdentitySource,
    namespace: &Namespace,
) -> Result<Arc<Collection>> {
    loop {
        if let Some(there) = sequencer.documents().catalog().find(namespace) {
            return Ok(there.clone());
        }
        let new = NewCollection {
            namespace: namespace.clone(),
            options: DocBuf::new(),
            layout: Layout::ById,
        };
        // It may be dropped again before the next look, so the loop.
        create_collection(sequencer, identities, &new).await?;
    }
}

/// Refuses names that no client may create.
pub fn check_creatable(namespace: &Namespace) -> Result<()> {
    if is_computed(namespace) {
        return Err(not_for_clients(namespace));
    }
    if namespace.collection().starts_with(BUCKETS) {
        return Err(CommandError::new(
            Code::IllegalOperation,
            format!(
                "{namespace} would be part of a time series, whose documents are stored singly"
            ),
        ));
    }
    if namespace.is_system() && !namespace.is_known_system() {
        return Err(CommandError::new(
            Code::InvalidNamespace,
            format!("Invalid system namespace: {namespace}"),
        ));
    }
    Ok(())
}

/// What the name of a time series has in front where MongoDB keeps its documents.
pub const BUCKETS: &str = "system.buckets.";

/// Names under which something is shown that is stored otherwise: the configuration of a replica set,
/// which commands change, the records of sessions, the log, and the version of the data.
const COMPUTED: [(&str, &str); 4] = [
    ("admin", "system.version"),
    ("config", "transactions"),
    ("local", "oplog.rs"),
    ("local", "system.replset"),
];

fn is_computed(namespace: &Namespace) -> bool {
    COMPUTED.contains(&(namespace.database(), namespace.collection()))
}

fn not_for_clients(namespace: &Namespace) -> CommandError {
    CommandError::new(Code::InvalidNamespace, format!("cannot write to {namespace}"))
}

/// Refuses names that no client may write documents to.
pub fn check_writable(namespace: &Namespace) -> Result<()> {
    if matches!(namespace.collection(), "system.profile" | "system.views") {
        return Err(not_for_clients(namespace));
    }
    check_creatable(namespace)
}

/// Two databases may not differ in case only: file systems of other members may not tell them apart.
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
