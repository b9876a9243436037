//! Query shapes for planning (`planCacheShapeHash`): queries with their values removed.

use quire_bson::DocBuf;
use quire_query::ValueOrder;
use quire_query::filter::Filter;

/// The query shape that keys index filters and the plan cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanShape {
    pub filter: DocBuf,
    pub sort: Vec<(String, i32)>,
    pub order: ValueOrder,
    /// The query's projection. It is part of the shape for matching index filters, but does not
    /// affect the plan.
    pub projection: DocBuf,
}

/// The hash of a [`PlanShape`], identical on every member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlanShapeHash(u32);

impl PlanShape {
    pub fn of(filter: &Filter, sort: &[(String, i32)]) -> PlanShape {
        PlanShape {
            filter: filter.shape(),
            sort: sort.to_vec(),
            order: filter.order().clone(),
            projection: DocBuf::new(),
        }
    }

    pub fn hash(&self) -> PlanShapeHash {
        let mut hash = Fnv::default();
        hash.add(self.filter.as_bytes());
        for (path, direction) in &self.sort {
            hash.add(path.as_bytes());
            hash.add(&direction.to_le_bytes());
        }
        if let Some(collation) = self.order.collation() {
            hash.add(collation.to_document().as_bytes());
        }
        PlanShapeHash(hash.0)
    }
}

impl PlanShapeHash {
    /// Returns the `planCacheKey`: the shape hash combined with the collection's catalog version.
    pub fn with_version(self, version: u64) -> PlanShapeHash {
        let mut hash = Fnv(self.0);
        hash.add(&version.to_le_bytes());
        PlanShapeHash(hash.0)
    }

    pub fn text(self) -> String {
        format!("{:08X}", self.0)
    }
}

/// FNV-1a hash, chosen for being short and stable. Crafted collisions are harmless here.
struct Fnv(u32);

impl Default for Fnv {
    fn default() -> Fnv {
        Fnv(0x811c_9dc5)
    }
}

impl Fnv {
    fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Fnv, PlanShape};
    use quire_bson::{DocBuf, Document, doc};
    use quire_query::Constants;
    use quire_query::filter::Filter;
    use std::sync::Arc;

    fn hash(filter: &Document, sort: &[(&str, i32)]) -> String {
        let filter = DocBuf::from(filter);
        let filter = Filter::parse(filter.as_raw(), &Arc::new(Constants::default())).unwrap();
        let sort: Vec<_> =
            sort.iter().map(|(path, direction)| ((*path).to_owned(), *direction)).collect();
        PlanShape::of(&filter, &sort).hash().text()
    }

    #[test]
    fn fnv_matches_published_vectors() {
        for (text, expected) in [("", 0x811c_9dc5), ("a", 0xe40c_292c), ("foobar", 0xbf9c_f968)] {
            let mut hash = Fnv::default();
            hash.add(text.as_bytes());
            assert_eq!(hash.0, expected, "{text}");
        }
    }

    #[test]
    fn different_shapes_have_different_hashes() {
        let one = hash(&doc! {"a": 1}, &[]);
        assert_eq!(one, hash(&doc! {"a": 2}, &[]));
        for other in [
            hash(&doc! {"b": 1}, &[]),
            hash(&doc! {"a": {"$gt": 1}}, &[]),
            hash(&doc! {"a": 1}, &[("b", 1)]),
            hash(&doc! {"a": 1}, &[("b", -1)]),
        ] {
            assert_ne!(one, other);
        }
        assert_eq!(one.len(), 8);
    }
}
