//! The contents of one member at the end of a run, which every workload's checker inspects.

use mongodb::bson::Document;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct FinalState {
    pub(crate) collections: BTreeMap<String, FinalCollection>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct FinalCollection {
    /// The collection's `listCollections` entry.
    pub(crate) listed: Document,
    pub(crate) indexes: Vec<Document>,
    /// The documents, in natural order.
    pub(crate) documents: Vec<Document>,
}

impl FinalState {
    pub(crate) fn documents(&self, collection: &str) -> &[Document] {
        self.collections.get(collection).map_or(&[], |found| &found.documents)
    }
}

#[cfg(test)]
impl FinalState {
    pub(crate) fn with(collection: &str, documents: Vec<Document>) -> FinalState {
        let found = FinalCollection { documents, ..FinalCollection::default() };
        FinalState { collections: [(collection.to_owned(), found)].into() }
    }
}
