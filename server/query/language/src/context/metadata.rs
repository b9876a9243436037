//! Document metadata that a query requests with `$meta`.
//!
//! Scans and stages produce metadata only on request, because it adds work for every document.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, OnceLock};

/// The `$meta` names of the metadata that `$text` and `$near` filters compute.
pub(crate) const TEXT_SCORE: &str = "textScore";
pub(crate) const DISTANCE: &str = "geoNearDistance";
pub(crate) const NEAREST_POINT: &str = "geoNearPoint";

/// The `$meta` name of the random number by which `$sample` chose a document.
pub(crate) const RANDOM_VALUE: &str = "randVal";

/// A kind of document metadata that a scan or stage can provide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataKind {
    IndexKey = 1 << 0,
    RecordId = 1 << 1,
    /// The random number by which `$sample` selected the document.
    RandomValue = 1 << 2,
    SortKey = 1 << 3,
    /// `{$meta: "score"}`. Set by stages that compute a relevance score.
    Score = 1 << 4,
    /// The `$text` relevance score. A `$text` filter sets this flag to mark the score as available.
    TextScore = 1 << 5,
    /// The distance from the `$near` point. Set by a `$near` filter.
    Distance = 1 << 6,
    /// Asks a `$text` or `$near` filter to compute each document's text score or distance.
    FilterMetadata = 1 << 7,
}

/// Connects a pipeline's search stage with the stages that follow it.
#[derive(Debug, Default)]
pub struct SearchState {
    /// The value of `$$SEARCH_META`, once the search has run.
    pub metadata: OnceLock<quire_bson::Bson>,
    /// The collection that the inputs of a hybrid search read.
    pub collection: OnceLock<String>,
    pub(crate) has_metadata: AtomicBool,
    /// Set once the stages of a view that hides its source have been parsed.
    pub(crate) is_hidden: AtomicBool,
    pub(crate) lacks_score_details: AtomicBool,
    pub(crate) follows_sub_pipeline: AtomicBool,
    pub(crate) is_metadata_used: AtomicBool,
    pub(crate) are_tokens_used: AtomicBool,
}

impl SearchState {
    pub fn is_metadata_used(&self) -> bool {
        self.is_metadata_used.load(Ordering::Relaxed)
    }

    pub fn are_tokens_used(&self) -> bool {
        self.are_tokens_used.load(Ordering::Relaxed)
    }
}

/// The set of metadata that a command requests.
#[derive(Debug, Default)]
pub struct RequestedMetadata(AtomicU8, OnceLock<Arc<SearchState>>);

impl Clone for RequestedMetadata {
    fn clone(&self) -> RequestedMetadata {
        RequestedMetadata(AtomicU8::new(self.0.load(Ordering::Relaxed)), self.1.clone())
    }
}

impl RequestedMetadata {
    /// Returns `None` unless the pipeline starts with a search.
    pub(crate) fn search(&self) -> Option<&Arc<SearchState>> {
        self.1.get()
    }

    pub fn search_state(&self) -> &Arc<SearchState> {
        self.1.get_or_init(Arc::default)
    }

    pub fn has(&self, kind: MetadataKind) -> bool {
        self.0.load(Ordering::Relaxed) & kind as u8 != 0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }

    pub fn add(&self, kind: MetadataKind) {
        self.0.fetch_or(kind as u8, Ordering::Relaxed);
    }

    pub(crate) fn remove(&self, kind: MetadataKind) {
        self.0.fetch_and(!(kind as u8), Ordering::Relaxed);
    }

    /// Returns a copy without the metadata that filters produce: the text score and `$near`
    /// distance.
    pub(crate) fn without_filter(&self) -> RequestedMetadata {
        let of_filter =
            [MetadataKind::TextScore, MetadataKind::Distance, MetadataKind::FilterMetadata];
        let of_filter = of_filter.into_iter().fold(0, |all, kind| all | kind as u8);
        RequestedMetadata(
            AtomicU8::new(self.0.load(Ordering::Relaxed) & !of_filter),
            OnceLock::new(),
        )
    }

    /// Adds the metadata requested by another pipeline over the same documents.
    pub(crate) fn add_all(&self, others: &RequestedMetadata) {
        let _ = others.search().map(|state| self.1.set(state.clone()));
        self.0.fetch_or(others.0.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}
