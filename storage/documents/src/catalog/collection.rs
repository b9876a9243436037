//! The catalog entry of a collection or view.

use super::{DerivedCache, Index, IndexState, TimeSeries};
use crate::layers::Layers;
use crate::{CollectionId, IndexId, Namespace};
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_collation::{Collation, ValueOrder};
use quire_engine::ValueBound;
use quire_log::Timestamp;
use quire_records::codec::MalformedRecord;
use std::sync::Arc;

/// How the rows of a collection are keyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Rows are keyed by the encoded `_id`, so they also serve as the `_id` index, and natural
    /// order is `_id` order. Used for clustered collections.
    ById,
    /// Rows are keyed by record id, which is their insertion timestamp, so natural order is
    /// insertion order. Used for all other collections.
    ByRecordId,
    View,
}

impl Layout {
    pub(crate) fn tag(self) -> u8 {
        match self {
            Layout::ById => 0,
            Layout::ByRecordId => 1,
            Layout::View => 2,
        }
    }

    pub(crate) fn from_tag(tag: u8) -> Result<Layout, MalformedRecord> {
        match tag {
            0 => Ok(Layout::ById),
            1 => Ok(Layout::ByRecordId),
            2 => Ok(Layout::View),
            unknown => Err(MalformedRecord::Tag(unknown)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capped {
    pub bytes_max: i64,
    pub documents_max: Option<i64>,
}

/// A collection or view. `options` are stored as passed to `create`, for `listCollections`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collection {
    pub id: CollectionId,
    pub namespace: Namespace,
    pub uuid: [u8; 16],
    /// Shared between versions, like `search_indexes`, because each new multikey flag copies the entry.
    pub options: Arc<DocBuf>,
    pub layout: Layout,
    /// Incremented on every change that can invalidate a query plan.
    pub version: u64,
    /// The built-in index (on `_id`, or on the time field of a time series), then the others in
    /// creation order.
    pub indexes: Vec<Arc<Index>>,
    /// The definitions of the search indexes, as an array that this crate does not interpret.
    pub search_indexes: Arc<DocBuf>,
    /// A power of two that no document's size has exceeded.
    pub(crate) document_bytes_bound: u32,
    /// The copy-on-write layers that hold the rows and each index, newest first. Empty unless the
    /// collection shares data with a named snapshot.
    pub(crate) layers: Layers,
    /// A cache of values computed from the collection's catalog entry, cleared whenever the entry's
    /// version changes.
    pub derived: DerivedCache,
    /// State that this member keeps for the collection and does not replicate. It survives changes
    /// to the collection's catalog entry.
    pub local_state: DerivedCache,
}

impl Collection {
    /// The collection option that enables change stream pre-images.
    pub const IMAGES: &str = "changeStreamPreAndPostImages";

    /// Definitions up to this size count for no tenant when a reader keeps them after a change.
    pub const NEGLIGIBLE_DEFINITION_BYTES: usize = 8 << 10;

    pub(super) const INITIAL_DOCUMENT_BYTES_BOUND: u32 = 128 << 10;

    /// Returns how many rows may be fetched together. The engine loads them all before the memory limit
    /// can intervene.
    pub fn rows_per_fetch(&self) -> usize {
        const FETCH_BYTES_MAX: u32 = 16 << 20;
        FETCH_BYTES_MAX.div_ceil(self.document_bytes_bound.max(1)) as usize
    }

    pub(crate) fn value_bound(&self) -> ValueBound {
        match self.document_bytes_bound {
            Collection::INITIAL_DOCUMENT_BYTES_BOUND => ValueBound(0),
            raised => ValueBound(raised as usize),
        }
    }

    /// Returns the size of the options and of all index definitions.
    pub(super) fn definition_bytes(&self) -> usize {
        let specs = self.indexes.iter().map(|index| index.spec.document.as_bytes().len());
        specs.sum::<usize>() + self.options.as_bytes().len() + self.search_indexes.as_bytes().len()
    }

    /// Returns the memory of the definitions, including the parsed paths of wildcard and text indexes.
    pub fn memory_bytes(&self) -> usize {
        let parsed: usize = self.indexes.iter().map(|index| index.spec.kind.memory_bytes()).sum();
        self.definition_bytes() + parsed
    }

    /// Increments the catalog entry's version and clears the values cached from the entry. Must be
    /// called on every change that can affect a query plan.
    pub(super) fn bump_version(&mut self) {
        self.version = self.version.saturating_add(1);
        self.derived = DerivedCache::default();
    }

    pub fn is_view(&self) -> bool {
        self.layout == Layout::View
    }

    /// Returns whether the collection has index entries that depend on more than a row's `_id`.
    pub fn has_secondary_entries(&self) -> bool {
        self.indexes.iter().any(|index| index.is_maintained() && !index.is_on_id())
    }

    pub fn option(&self, name: &str) -> Option<RawValue<'_>> {
        self.options.as_raw().get(name)
    }

    /// Returns whether this is a clustered collection, whose natural order is `_id` order.
    pub fn is_clustered(&self) -> bool {
        self.option("clusteredIndex").is_some()
    }

    pub fn clustered_name(&self) -> Option<&str> {
        self.option("clusteredIndex")?.as_document()?.get("name")?.as_str()
    }

    pub fn time_series(&self) -> Option<TimeSeries<'_>> {
        TimeSeries::of(self.options.as_raw())
    }

    pub fn secondary_indexes(&self) -> &[Arc<Index>] {
        self.indexes.get(1..).unwrap_or_default()
    }

    /// Returns the indexes visible to clients: all except a time series' internal time index.
    pub fn visible_indexes(&self) -> &[Arc<Index>] {
        if self.time_series().is_some() { self.secondary_indexes() } else { &self.indexes }
    }

    pub fn capped(&self) -> Option<Capped> {
        self.option("capped").and_then(RawValue::as_bool).filter(|capped| *capped)?;
        let bytes_max = self.option("size").and_then(integer_option).unwrap_or(i64::MAX);
        let documents_max = self.option("max").and_then(integer_option).filter(|max| *max > 0);
        Some(Capped { bytes_max, documents_max })
    }

    /// Returns whether pre-images are stored in the log. Time series always need them, so that the
    /// oplog can report the bucket of an updated or deleted measurement.
    pub fn stores_pre_images(&self) -> bool {
        let images = self.option(Collection::IMAGES).and_then(RawValue::as_document);
        images.and_then(|images| images.get("enabled")?.as_bool()) == Some(true)
            || self.option("timeseries").is_some()
    }

    /// Returns the comparison order of the collection's default collation.
    pub fn order(&self) -> ValueOrder {
        match self.id_index() {
            Some(index) => index.spec.order.clone(),
            None => {
                let own = self.option("collation").and_then(RawValue::as_document);
                let own = own.and_then(|own| Collation::from_document(own).ok().flatten());
                ValueOrder::new(own)
            }
        }
    }

    /// Returns the `_id` index. Views and time series have none.
    pub fn id_index(&self) -> Option<&Arc<Index>> {
        self.indexes.first().filter(|index| index.is_on_id())
    }

    /// Returns the `_id` index if it maps each `_id` to a record id, as it does unless the rows
    /// themselves are keyed by `_id`.
    pub fn stored_id_index(&self) -> Option<&Arc<Index>> {
        self.id_index().filter(|index| index.is_maintained())
    }

    /// Returns whether there is an `_id` index without a collation, whose keys are those of
    /// [`id_row_key`].
    pub fn has_binary_id_keys(&self) -> bool {
        self.id_index().is_some_and(|index| index.spec.order.collation().is_none())
    }

    /// Returns the key of `id` in the `_id` index.
    pub fn id_key(&self, id: RawValue<'_>) -> Vec<u8> {
        match self.id_index() {
            Some(index) => id_row_key(index.spec.order.key(id).value()),
            None => id_row_key(id),
        }
    }

    pub fn index(&self, id: IndexId) -> Option<&Arc<Index>> {
        self.indexes.iter().find(|index| index.id == id)
    }

    pub fn index_by_name(&self, name: &str) -> Option<&Arc<Index>> {
        match self.clustered_name() == Some(name) {
            true => self.indexes.first(),
            false => self.indexes.iter().find(|index| index.spec.name == name),
        }
    }

    pub fn ready_indexes(&self) -> impl Iterator<Item = &Arc<Index>> {
        self.indexes.iter().filter(|index| index.state == IndexState::Ready)
    }

    /// Returns the row key for a new document.
    pub fn row_key(&self, doc: RawDoc<'_>, revision: Timestamp) -> Vec<u8> {
        match self.layout {
            Layout::ById | Layout::View => id_row_key(doc.get("_id").unwrap_or(RawValue::Null)),
            Layout::ByRecordId => match self.time_series() {
                Some(series) => series.row_key(doc, revision).encode(),
                None => revision.0.to_be_bytes().to_vec(),
            },
        }
    }
}

/// Encodes an `_id` without a collation. The result is its key in the `_id` index, and the row key
/// in a collection keyed by `_id`.
pub fn id_row_key(id: RawValue<'_>) -> Vec<u8> {
    let mut key = Vec::with_capacity(16);
    quire_keys::encode_value(&mut key, id);
    key
}

/// Reads an integer option, which drivers may send as an int32, int64 or double.
fn integer_option(value: RawValue<'_>) -> Option<i64> {
    match value {
        RawValue::Int32(n) => Some(i64::from(n)),
        RawValue::Int64(n) => Some(n),
        RawValue::Double(x) if x.is_finite() => Some(x as i64),
        _ => None,
    }
}
