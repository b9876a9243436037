//! The order in which the background task resumes index builds.
//!
//! Databases take turns, so that the many builds of one delay another's by at most one build.

use quire_documents::{Catalog, Collection, IndexId, IndexState};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// One pass over the unfinished builds, including those that appear during it.
#[derive(Default)]
pub(super) struct ResumeOrder {
    returned: HashSet<IndexId>,
    /// For each database, the number of builds that had been returned after its last turn.
    last_turns: HashMap<String, usize>,
}

impl ResumeOrder {
    /// Returns the next unfinished index and its collection. Each index is returned once.
    pub(super) fn next(&mut self, catalog: &Catalog) -> Option<(Arc<Collection>, IndexId)> {
        let candidates = catalog.collections().filter_map(|collection| {
            let index = collection.indexes.iter().find(|index| {
                index.state == IndexState::Building && !self.returned.contains(&index.id)
            })?;
            Some((collection, index.id))
        });
        let (collection, index) = candidates
            .min_by_key(|(collection, _)| self.last_turns.get(collection.namespace.database()))?;

        self.returned.insert(index);
        self.last_turns.insert(collection.namespace.database().to_owned(), self.returned.len());
        Some((collection.clone(), index))
    }
}

#[cfg(test)]
mod tests {
    use super::ResumeOrder;
    use quire_bson::{DocBuf, doc};
    use quire_documents::{Catalog, Effect, Layout, Namespace};

    fn begin_builds(catalog: &mut Catalog, database: &str, collection: &str, count: usize) {
        let ids = catalog.next_ids();
        let create = Effect::CreateCollection {
            id: ids.collection,
            namespace: Namespace::new(database, collection).unwrap(),
            uuid: [ids.collection.0 as u8; 16],
            options: DocBuf::from(&doc! {}),
            layout: Layout::ByRecordId,
            id_index: ids.index,
        };
        catalog.change(&create).unwrap();

        for field in (0..count).map(|number| format!("f{number}")) {
            let spec = DocBuf::from(&doc! { "v": 2, "name": &field, "key": { &field: 1 } });
            let (collection, id) = (ids.collection, catalog.next_ids().index);
            catalog.change(&Effect::CreateIndex { collection, id, spec }).unwrap();
        }
    }

    #[test]
    fn databases_take_turns() {
        let (mut catalog, mut order) = (Catalog::default(), ResumeOrder::default());
        let mut take = |catalog: &Catalog, count| -> String {
            let builds = std::iter::from_fn(|| order.next(catalog)).take(count);
            builds.map(|(collection, _)| collection.namespace.database().to_owned()).collect()
        };

        begin_builds(&mut catalog, "a", "first", 3);
        begin_builds(&mut catalog, "a", "second", 3);
        assert_eq!(take(&catalog, 2), "aa");

        begin_builds(&mut catalog, "b", "first", 2);
        assert_eq!(take(&catalog, 100), "babaaa");
    }
}
