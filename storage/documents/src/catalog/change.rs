//! Applies logged changes, such as creating a collection or index, to the catalog.
//!
//! Used both when applying the log and by the leader, to preview changes that it has proposed.
//! Deterministic: an invalid change is rejected and has no effect.

use super::{
    Catalog, Collection, DerivedCache, Index, IndexState, IndexStorage, IndexUses, Layout,
    TimeSeries,
};
use crate::effect::Effect;
use crate::layers::{KeyLayer, Layers};
use crate::{CollectionCounts, CollectionId, IndexId};
use quire_bson::validate::BYTES_MAX;
use quire_bson::{RawDoc, RawValue};
use quire_keys::{IndexKind, IndexSpec};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Why a logged change is invalid for the catalog. The leader validates changes before proposing
/// them, so during apply this error means corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    #[error("collection not found")]
    NoCollection,
    #[error("index not found")]
    NoIndex,
    #[error("the collection or index name or id is already in use")]
    Taken,
    #[error("invalid index specification")]
    Spec,
    #[error("named snapshot not found")]
    NoSnapshot,
    /// The collection's metadata is too large. Only [`Catalog::check`] reports this error.
    #[error("a collection's options and index specifications must not exceed 16 MiB in total")]
    TooLarge,
}

impl Catalog {
    /// Checks that the given log operations can be applied to this catalog, and returns a changed copy.
    pub fn check(&self, effects: &[Effect]) -> Result<Catalog, CatalogError> {
        let mut copy = self.clone();
        effects.iter().try_for_each(|effect| match effect {
            Effect::CreateSnapshot { name, collections, free } => {
                copy.create_snapshot(name, (collections, *free), &BTreeSet::new(), |_| {
                    CollectionCounts::default()
                })
            }
            Effect::ForkCollection(forked) => copy.fork(forked).map(drop),
            Effect::DropSnapshot { name } => copy.drop_snapshot(name),
            Effect::CreateIndex { collection: id, .. }
            | Effect::ModifyIndex { collection: id, .. }
            | Effect::SetSearchIndexes { id, .. }
            | Effect::ModifyCollection { id, .. } => {
                copy.change(effect)?;
                copy.check_record_size(*id)
            }
            effect => copy.change(effect),
        })?;
        Ok(copy)
    }

    /// Rejects a collection whose options and index specifications are too large, because every
    /// change to it, even a new multikey flag, rewrites its whole catalog record.
    fn check_record_size(&self, id: CollectionId) -> Result<(), CatalogError> {
        let collection = self.collection(id).ok_or(CatalogError::NoCollection)?;
        if collection.definition_bytes() <= BYTES_MAX {
            Ok(())
        } else {
            Err(CatalogError::TooLarge)
        }
    }

    /// Applies one log operation to the catalog. Operations on rows, sessions and named snapshots
    /// are ignored.
    pub fn change(&mut self, effect: &Effect) -> Result<(), CatalogError> {
        match effect {
            Effect::CreateCollection { id, .. } => {
                self.create(effect)?;
                self.ids.collection = self.ids.collection.max(CollectionId(id.0.saturating_add(1)));
                Ok(())
            }
            Effect::DropCollection { id } => {
                self.remove(*id).map(|_| ()).ok_or(CatalogError::NoCollection)
            }
            Effect::RenameCollection { id, to, drop_target } => {
                let in_the_way = self.find(to).map(|collection| collection.id);
                if in_the_way != *drop_target || in_the_way == Some(*id) {
                    return Err(CatalogError::Taken);
                }
                let mut collection =
                    self.collection(*id).ok_or(CatalogError::NoCollection)?.clone();
                if let Some(target) = drop_target {
                    self.remove(*target);
                }
                self.remove(*id);
                let renamed = Arc::make_mut(&mut collection);
                renamed.namespace = to.deep_clone();
                renamed.bump_version();
                self.insert(collection);
                Ok(())
            }
            Effect::ModifyCollection { id, options } => self.edit(*id, |collection| {
                collection.options = Arc::new(options.clone());
                Ok(())
            }),
            Effect::SetSearchIndexes { id, indexes } => self.edit(*id, |collection| {
                collection.search_indexes = Arc::new(indexes.clone());
                Ok(())
            }),
            Effect::CreateIndex { collection, id, spec } => {
                let spec = IndexSpec::parse(spec.clone()).map_err(|_| CatalogError::Spec)?;
                self.edit(*collection, |collection| add_index(collection, *id, spec))?;
                self.use_index_id(*id);
                Ok(())
            }
            Effect::IndexReady { collection, index } => self.edit_index(*collection, *index, |i| {
                i.state = IndexState::Ready;
                Ok(())
            }),
            Effect::DropIndex { collection, index } => self.edit(*collection, |collection| {
                let droppable = |i: &Arc<Index>| i.id == *index && !i.is_on_id();
                let found = collection.indexes.iter().position(droppable);
                collection.indexes.remove(found.ok_or(CatalogError::NoIndex)?);
                collection.layers.remove(&KeyLayer::Entries(index.0));
                Ok(())
            }),
            Effect::ModifyIndex { collection, index, spec } => {
                let spec = IndexSpec::parse(spec.clone()).map_err(|_| CatalogError::Spec)?;
                self.edit_index(*collection, *index, |i| {
                    // An index's name and key pattern cannot change, since its existing entries
                    // depend on them.
                    let same = spec.name == i.spec.name && spec.fields == i.spec.fields;
                    if !same {
                        return Err(CatalogError::Spec);
                    }
                    i.spec = Arc::new(spec);
                    // Modifying an index, such as hiding it, resets its usage statistics.
                    i.uses = IndexUses::default();
                    Ok(())
                })
            }
            Effect::InsertRow { .. }
            | Effect::ReplaceRow { .. }
            | Effect::UpdateRow { .. }
            | Effect::DeleteRow { .. }
            | Effect::PriorVersion(_)
            | Effect::LayerContents(_)
            | Effect::PreImage { .. }
            | Effect::DropDatabase { .. }
            // The state machine handles named snapshots, because they depend on stored data.
            | Effect::CreateSnapshot { .. }
            | Effect::ForkCollection(_)
            | Effect::DropSnapshot { .. }
            | Effect::IndexEntries { .. }
            | Effect::RecordStatements { .. }
            | Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::RemoveSession { .. }
            | Effect::RaiseFormat(_)
            | Effect::RequireSelfContainedEntries
            | Effect::Noop { .. } => Ok(()),
        }
    }

    /// Marks the index fields in the bit mask `fields` as multikey.
    pub(crate) fn add_multikey(&mut self, collection: CollectionId, index: IndexId, fields: u32) {
        let _ = self.edit_index(collection, index, |i| {
            i.multikey |= fields;
            Ok(())
        });
    }

    /// Records a large document. This affects no query plan, so the entry keeps its version.
    pub(crate) fn raise_document_bound(&mut self, id: CollectionId, document_bytes: usize) {
        if let Some(mut collection) = self.collection(id).cloned() {
            Arc::make_mut(&mut collection).document_bytes_bound =
                u32::try_from(document_bytes.next_power_of_two()).unwrap_or(u32::MAX);
            self.insert(collection);
        }
    }

    fn create(&mut self, effect: &Effect) -> Result<(), CatalogError> {
        let Effect::CreateCollection { id, namespace, uuid, options, layout, id_index } = effect
        else {
            return Ok(());
        };
        let taken = self.by_id.contains_key(id) || self.find(namespace).is_some();
        if taken || !has_upper_bound(id.0) || !has_upper_bound(id_index.0) {
            return Err(CatalogError::Taken);
        }
        let storage = match layout {
            Layout::ById => Some(IndexStorage::Rows),
            Layout::ByRecordId if TimeSeries::of(options.as_raw()).is_some() => {
                Some(IndexStorage::NotStored)
            }
            Layout::ByRecordId => Some(IndexStorage::Entries),
            Layout::View => None,
        };
        let spec = builtin_index_spec(options.as_raw(), *layout)?;
        let first = storage.map(|storage| Index {
            id: *id_index,
            collection: *id,
            spec: Arc::new(spec),
            state: IndexState::Ready,
            storage,
            multikey: 0,
            uses: IndexUses::default(),
        });
        if first.is_some() {
            self.use_index_id(*id_index);
        }
        self.insert(Arc::new(Collection {
            id: *id,
            namespace: namespace.deep_clone(),
            uuid: *uuid,
            options: Arc::new(options.clone()),
            layout: *layout,
            version: 1,
            layers: Layers::new(),
            indexes: first.into_iter().map(Arc::new).collect(),
            search_indexes: Default::default(),
            document_bytes_bound: Collection::INITIAL_DOCUMENT_BYTES_BOUND,
            derived: DerivedCache::default(),
            local_state: DerivedCache::default(),
        }));
        Ok(())
    }

    fn use_index_id(&mut self, id: IndexId) {
        self.ids.index = self.ids.index.max(IndexId(id.0.saturating_add(1)));
    }

    fn edit(
        &mut self,
        id: CollectionId,
        edit: impl FnOnce(&mut Collection) -> Result<(), CatalogError>,
    ) -> Result<(), CatalogError> {
        let mut collection = self.collection(id).ok_or(CatalogError::NoCollection)?.clone();
        let edited = Arc::make_mut(&mut collection);
        edit(edited)?;
        edited.bump_version();
        self.insert(collection);
        Ok(())
    }

    fn edit_index(
        &mut self,
        collection: CollectionId,
        index: IndexId,
        edit: impl FnOnce(&mut Index) -> Result<(), CatalogError>,
    ) -> Result<(), CatalogError> {
        self.edit(collection, |collection| {
            let found = collection.indexes.iter_mut().find(|i| i.id == index);
            edit(Arc::make_mut(found.ok_or(CatalogError::NoIndex)?))
        })
    }
}

/// Returns the specification of a collection's built-in index: on `_id`, or on the time field of a
/// time series.
fn builtin_index_spec(options: RawDoc<'_>, layout: Layout) -> Result<IndexSpec, CatalogError> {
    let collation = options.get("collation").and_then(RawValue::as_document);
    let spec = match (TimeSeries::of(options), collation) {
        // Rows can be keyed by `_id` only if ids are unique and compared without a collation. That
        // excludes time series and collections with a default collation.
        (Some(_), _) | (_, Some(_)) if layout == Layout::ById => return Err(CatalogError::Spec),
        (Some(series), _) => IndexSpec::parse(series.time_index(options.get("expireAfterSeconds"))),
        (None, Some(collation)) => IndexSpec::on_id_with_collation(collation),
        (None, None) => Ok(IndexSpec::on_id()),
    };
    spec.map_err(|_| CatalogError::Spec)
}

fn add_index(
    collection: &mut Collection,
    id: IndexId,
    spec: IndexSpec,
) -> Result<(), CatalogError> {
    if collection.is_view() {
        return Err(CatalogError::NoCollection);
    }
    let taken = |other: &Arc<Index>| other.id == id || other.spec.name == spec.name;
    if collection.indexes.iter().any(taken) || !has_upper_bound(id.0) {
        return Err(CatalogError::Taken);
    }
    let storage = match spec.kind {
        IndexKind::Unknown => IndexStorage::NotStored,
        IndexKind::Plain
        | IndexKind::Wildcard(_)
        | IndexKind::Text(_)
        | IndexKind::Sphere
        | IndexKind::Plane(_) => IndexStorage::Entries,
    };
    collection.indexes.push(Arc::new(Index {
        id,
        collection: collection.id,
        spec: Arc::new(spec),
        state: IndexState::Building,
        storage,
        multikey: 0,
        uses: IndexUses::default(),
    }));
    Ok(())
}

/// Returns whether a key range with this id has an upper bound, which a range delete requires.
pub(super) fn has_upper_bound(id: u32) -> bool {
    id != u32::MAX
}
