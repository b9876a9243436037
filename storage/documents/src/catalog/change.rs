//! What each effect does to the catalogue.
//!
//! Owns the one function by which a catalogue changes, used for applying and by a leader that looks
//! ahead over effects it has proposed. Total and deterministic: an effect that does not fit is
//! refused and changes nothing.

use super::{
    Arrivals, Catalog, Collection, Derived, Index, IndexPlace, IndexState, IndexUses, Layout,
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

/// Why an effect does not fit the catalogue. A leader that checks before it proposes never causes
/// one; applying reports it as corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    #[error("there is no such collection")]
    NoCollection,
    #[error("there is no such index")]
    NoIndex,
    #[error("the name or id is taken")]
    Taken,
    #[error("the index specification does not hold")]
    Spec,
    #[error("the order of arrival is noted already, or is that of the rows")]
    Arrivals,
    #[error("no state was saved under this name")]
    NoState,
    /// Only [`Catalog::check`] reports this.
    #[error(
        "the options and index specifications of a collection may take at most 16 MiB together"
    )]
    TooLarge,
}

impl Catalog {
    /// Checks that `effects` can be applied to this catalogue, without changing it.
    pub fn check(&self, effects: &[Effect]) -> Result<(), CatalogError> {
        let mut copy = self.clone();
        effects.iter().try_for_each(|effect| match effect {
            // Which layers are written, and the counts, do not decide whether saving succeeds.
            Effect::SaveState { name, collections, free } => {
                copy.save(name, (collections, *free), &BTreeSet::new(), |_| {
                    CollectionCounts::default()
                })
            }
            Effect::ForkCollection(forked) => copy.fork(forked).map(drop),
            Effect::ForgetState { name } => copy.forget_state(name),
            Effect::CreateIndex { collection: id, .. }
            | Effect::ModifyIndex { collection: id, .. }
            | Effect::ModifyCollection { id, .. } => {
                copy.change(effect)?;
                copy.check_record_size(*id)
            }
            effect => copy.change(effect),
        })
    }

    /// Bounds the cost of applying an entry: each change to a collection, even a new multikey flag, rewrites its
    /// whole catalogue record.
    fn check_record_size(&self, id: CollectionId) -> Result<(), CatalogError> {
        let collection = self.collection(id).ok_or(CatalogError::NoCollection)?;
        let specs = collection.indexes.iter().map(|index| index.spec.document.as_bytes().len());
        let bytes = specs.sum::<usize>() + collection.options.as_bytes().len();
        if bytes <= BYTES_MAX { Ok(()) } else { Err(CatalogError::TooLarge) }
    }

    /// Makes the change of an effect; effects on rows and sessions change nothing.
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
                renamed.namespace = to.clone();
                renamed.begin_version();
                self.insert(collection);
                Ok(())
            }
            Effect::ModifyCollection { id, options } => self.edit(*id, |collection| {
                collection.options = options.clone();
                Ok(())
            }),
            Effect::NoteArrivals { collection, since, unnoted, .. } => {
                let arrivals = Arrivals { since: *since, unnoted: unnoted.clone() };
                self.note_arrivals(*collection, arrivals)
            }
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
                    // entries were made for this name and these fields
                    let same = spec.name == i.spec.name && spec.fields == i.spec.fields;
                    if !same {
                        return Err(CatalogError::Spec);
                    }
                    i.spec = Arc::new(spec);
                    // An index that was hidden is another one to whoever asks whether it is of use.
                    i.uses = IndexUses::default();
                    Ok(())
                })
            }
            Effect::InsertRow { .. }
            | Effect::ReplaceRow { .. }
            | Effect::UpdateRow { .. }
            | Effect::DeleteRow { .. }
            | Effect::KeepImage { .. }
            | Effect::DropDatabase { .. }
            // What becomes of saved states depends on what is stored.
            | Effect::SaveState { .. }
            | Effect::ForkCollection(_)
            | Effect::ForgetState { .. }
            | Effect::IndexRows { .. }
            | Effect::RecordStatements { .. }
            | Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::ForgetSession { .. }
            | Effect::Noop { .. } => Ok(()),
        }
    }

    /// Notes that documents had arrays on the paths of these fields.
    pub(crate) fn add_multikey(&mut self, collection: CollectionId, index: IndexId, fields: u32) {
        // a missing index has no flag to set
        let _ = self.edit_index(collection, index, |i| {
            i.multikey |= fields;
            Ok(())
        });
    }

    fn create(&mut self, effect: &Effect) -> Result<(), CatalogError> {
        let Effect::CreateCollection { id, namespace, uuid, options, layout, id_index } = effect
        else {
            return Ok(());
        };
        let taken = self.by_id.contains_key(id) || self.find(namespace).is_some();
        if taken || !has_end(id.0) || !has_end(id_index.0) {
            return Err(CatalogError::Taken);
        }
        let place = match layout {
            Layout::ById => Some(IndexPlace::Rows),
            Layout::ByRevision => Some(IndexPlace::Entries),
            Layout::View => None,
        };
        let spec = first_index(options.as_raw(), *layout)?;
        let first = place.map(|place| Index {
            id: *id_index,
            collection: *id,
            spec: Arc::new(spec),
            state: IndexState::Ready,
            place,
            multikey: 0,
            uses: IndexUses::default(),
        });
        if first.is_some() {
            self.use_index_id(*id_index);
        }
        self.insert(Arc::new(Collection {
            id: *id,
            namespace: namespace.clone(),
            uuid: *uuid,
            options: options.clone(),
            layout: *layout,
            version: 1,
            arrivals: None,
            layers: Layers::new(),
            indexes: first.into_iter().map(Arc::new).collect(),
            derived: Derived::default(),
            lasting: Derived::default(),
        }));
        Ok(())
    }

    /// Leaves the version alone: what was planned before holds.
    fn note_arrivals(&mut self, id: CollectionId, arrivals: Arrivals) -> Result<(), CatalogError> {
        let mut collection = self.collection(id).ok_or(CatalogError::NoCollection)?.clone();
        let goes_on =
            |before: &Arrivals| before.since == arrivals.since && before.unnoted.is_some();
        if collection.layout != Layout::ById || !collection.arrivals.as_ref().is_none_or(goes_on) {
            return Err(CatalogError::Arrivals);
        }
        Arc::make_mut(&mut collection).arrivals = Some(arrivals);
        self.insert(collection);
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
        edited.begin_version();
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

/// The index that a collection has from its beginning.
fn first_index(options: RawDoc<'_>, layout: Layout) -> Result<IndexSpec, CatalogError> {
    let collation = options.get("collation").and_then(RawValue::as_document);
    let spec = match (TimeSeries::of(options), collation) {
        // Rows that are keyed by `_id` compare as bytes, and no two of them have the same.
        (Some(_), _) | (_, Some(_)) if layout == Layout::ById => return Err(CatalogError::Spec),
        (Some(series), _) => IndexSpec::parse(series.time_index(options.get("expireAfterSeconds"))),
        (None, Some(collation)) => IndexSpec::on_id_by(collation),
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
    if collection.indexes.iter().any(taken) || !has_end(id.0) {
        return Err(CatalogError::Taken);
    }
    let place = match spec.kind {
        IndexKind::Unknown => IndexPlace::Nowhere,
        IndexKind::Plain
        | IndexKind::Wildcard(_)
        | IndexKind::Text(_)
        | IndexKind::Sphere
        | IndexKind::Plane(_) => IndexPlace::Entries,
    };
    collection.indexes.push(Arc::new(Index {
        id,
        collection: collection.id,
        spec: Arc::new(spec),
        state: IndexState::Building,
        place,
        multikey: 0,
        uses: IndexUses::default(),
    }));
    Ok(())
}

/// The keys of the very last id would form a range without an end, which cannot be dropped.
pub(super) fn has_end(id: u32) -> bool {
    id != u32::MAX
}
