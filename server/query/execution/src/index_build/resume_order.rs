//! The order in which the background task resumes index builds.
//!
//! Databases take turns, so that the many builds of one delay another's by at most one build.

use quire_documents::{Catalog, Collection, IndexId, IndexState};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// One pass over the unfinished builds. A database can join during the pass, but cannot prolong it by
/// creating indexes after its first turn. Failed builds are retried only in the next pass.
#[derive(Default)]
pub(super) struct ResumeOrder {
    returned: HashSet<IndexId>,
    databases: HashMap<String, Turns>,
}

struct Turns {
    /// The number of builds that had been returned after the database's last turn.
    last: usize,
    /// The first index id that was unused at the database's first turn.
    index_end: IndexId,
}

impl ResumeOrder {
    /// Returns the next unfinished index and its collection. Each index is returned once.
    pub(super) fn next(&mut self, catalog: &Catalog) -> Option<(Arc<Collection>, IndexId)> {
        let candidates = catalog.collections().filter_map(|collection| {
            let turns = self.databases.get(collection.namespace.database());
            let index = collection.indexes.iter().find(|index| {
                index.state == IndexState::Building
                    && !self.returned.contains(&index.id)
                    && turns.is_none_or(|turns| index.id < turns.index_end)
            })?;
            Some((turns.map(|turns| turns.last), collection, index.id))
        });
        let (_, collection, index) = candidates.min_by_key(|(last_turn, ..)| *last_turn)?;

        self.returned.insert(index);
        let first_turn = Turns { last: 0, index_end: catalog.next_ids().index };
        let database = collection.namespace.database().to_owned();
        self.databases.entry(database).or_insert(first_turn).last = self.returned.len();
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

        begin_builds(&mut catalog, "a", "too_late", 3);
        begin_builds(&mut catalog, "b", "first", 2);
        assert_eq!(take(&catalog, 100), "babaaa");
    }
}
