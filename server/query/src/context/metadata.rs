//! Document metadata that a query requests with `$meta`.
//!
//! Scans and stages produce metadata only on request, because it adds work for every document.

use std::sync::atomic::{AtomicU8, Ordering};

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

/// The set of metadata that a command requests.
#[derive(Debug, Default)]
pub struct RequestedMetadata(AtomicU8);

impl Clone for RequestedMetadata {
    fn clone(&self) -> RequestedMetadata {
        RequestedMetadata(AtomicU8::new(self.0.load(Ordering::Relaxed)))
    }
}

impl RequestedMetadata {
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
        RequestedMetadata(AtomicU8::new(self.0.load(Ordering::Relaxed) & !of_filter))
    }

    /// Adds the metadata requested by another pipeline over the same documents.
    pub(crate) fn add_all(&self, others: &RequestedMetadata) {
        self.0.fetch_or(others.0.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}
