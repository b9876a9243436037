//! Multisets of documents, for matching time series measurements, which have no unique key.

use quire_bson::{DocBuf, RawDoc};
use std::collections::HashMap;

/// A set of documents that counts duplicates. Documents are equal if their bytes are.
pub(crate) struct Multiset {
    counts: HashMap<Vec<u8>, usize>,
}

impl Multiset {
    pub(crate) fn new(documents: &[DocBuf]) -> Multiset {
        let mut counts = HashMap::new();
        for doc in documents {
            *counts.entry(doc.as_bytes().to_vec()).or_default() += 1;
        }
        Multiset { counts }
    }

    /// Removes one occurrence of the document. Returns false if the multiset has none.
    pub(crate) fn remove(&mut self, doc: RawDoc<'_>) -> bool {
        match self.counts.get_mut(doc.as_bytes()) {
            Some(count) if *count > 0 => {
                *count -= 1;
                true
            }
            _ => false,
        }
    }

    /// Splits `documents` into those that the multiset contains and the rest, preserving their
    /// order. Each match consumes one occurrence from the multiset.
    pub(crate) fn remove_all(&mut self, documents: Vec<DocBuf>) -> MultisetMatches {
        let (matched, unmatched) = documents.into_iter().partition(|doc| self.remove(doc.as_raw()));
        MultisetMatches { matched, unmatched }
    }
}

/// A list of documents, split by whether each was found in a multiset.
pub(crate) struct MultisetMatches {
    pub(crate) matched: Vec<DocBuf>,
    pub(crate) unmatched: Vec<DocBuf>,
}

/// The documents to remove from one list and to add to it in order to obtain another list.
pub(crate) struct MultisetDifference {
    pub(crate) removed: Vec<DocBuf>,
    pub(crate) added: Vec<DocBuf>,
}

impl MultisetDifference {
    /// Compares two lists of documents. Documents that occur in both cancel out in pairs.
    pub(crate) fn between(before: Vec<DocBuf>, after: Vec<DocBuf>) -> MultisetDifference {
        let mut unpaired = Multiset::new(&before);
        let added = unpaired.remove_all(after).unmatched;
        let removed = unpaired.remove_all(before).matched;
        MultisetDifference { removed, added }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::doc;

    fn documents(values: &[i32]) -> Vec<DocBuf> {
        values.iter().map(|value| DocBuf::from(&doc! { "value": value })).collect()
    }

    #[test]
    fn duplicates_cancel_in_pairs() {
        let difference =
            MultisetDifference::between(documents(&[1, 1, 2, 3]), documents(&[4, 1, 2, 2]));

        assert_eq!(difference.removed, documents(&[1, 3]));
        assert_eq!(difference.added, documents(&[4, 2]));
    }
}
