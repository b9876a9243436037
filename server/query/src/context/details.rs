//! What expressions ask to be told of documents besides their fields (`{$meta: …}`).
//!
//! Scans and stages tell it only where a query asks: it is work for every document.

use std::sync::atomic::{AtomicU8, Ordering};

/// What a filter knows of the documents that it finds, by the names that `$meta` has for it.
pub(crate) const TEXT_SCORE: &str = "textScore";
pub(crate) const DISTANCE: &str = "geoNearDistance";
pub(crate) const NEAREST_PLACE: &str = "geoNearPoint";

/// The `$meta` name of the random number by which `$sample` chose a document.
pub(crate) const RANDOM_VALUE: &str = "randVal";

/// What a scan or a stage tells of a document when it is asked to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowDetail {
    /// The key by which an index found it.
    IndexKey = 1 << 0,
    /// Its place in the collection.
    RecordId = 1 << 1,
    /// The number by which it came into a sample.
    RandomValue = 1 << 2,
    /// The values that it was sorted by.
    SortKey = 1 << 3,
    /// How well it fits what was asked. The stages that know it tell it always, and say so.
    Score = 1 << 4,
    /// How well it fits the `$text` that found it, which says that it knows.
    TextScore = 1 << 5,
    /// How far it is from the point of the `$near` that found it, which says that it knows.
    Distance = 1 << 6,
    /// What the filter knows that found it: one of the two above.
    FilterKnows = 1 << 7,
}

/// Details that something in a command asks for.
#[derive(Debug, Default)]
pub struct AskedDetails(AtomicU8);

impl Clone for AskedDetails {
    fn clone(&self) -> AskedDetails {
        AskedDetails(AtomicU8::new(self.0.load(Ordering::Relaxed)))
    }
}

impl AskedDetails {
    pub fn has(&self, detail: RowDetail) -> bool {
        self.0.load(Ordering::Relaxed) & detail as u8 != 0
    }

    pub fn add(&self, detail: RowDetail) {
        self.0.fetch_or(detail as u8, Ordering::Relaxed);
    }

    pub(crate) fn remove(&self, detail: RowDetail) {
        self.0.fetch_and(!(detail as u8), Ordering::Relaxed);
    }

    /// The same for other documents, which this filter has not found.
    pub(crate) fn without_filter(&self) -> AskedDetails {
        let of_filter = [RowDetail::TextScore, RowDetail::Distance, RowDetail::FilterKnows];
        let of_filter = of_filter.into_iter().fold(0, |all, detail| all | detail as u8);
        AskedDetails(AtomicU8::new(self.0.load(Ordering::Relaxed) & !of_filter))
    }

    /// Adds those that a pipeline over the same documents asks for.
    pub(crate) fn add_all(&self, others: &AskedDetails) {
        self.0.fetch_or(others.0.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}
