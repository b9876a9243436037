//! The set of paths covered by a wildcard index (`wildcardProjection`).

use quire_bson::{Number, RawDoc, RawValue};
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::ops::Bound::{Included, Unbounded};

/// No path in an index specification has more components. A field name in a document can have millions of dots.
const COMPONENTS_MAX: usize = 1024;

/// The field paths that a wildcard index includes and excludes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WildcardScope {
    /// Included paths, with their descendants. Empty means all paths.
    included: PathSet,
    /// Excluded paths, with their descendants.
    excluded: PathSet,
}

impl WildcardScope {
    pub(crate) fn of_index(spec: RawDoc<'_>, wildcard: &str) -> WildcardScope {
        let mut scope = WildcardScope::default();
        if let Some(root) = wildcard.strip_suffix(".$**") {
            scope.included.insert(root);
            return scope;
        }

        let projection = spec.get("wildcardProjection").and_then(RawValue::as_document);
        let mut names_id = false;
        for element in projection.unwrap_or(RawDoc::EMPTY) {
            names_id |= element.key() == "_id";
            scope.add(element.key(), element.value());
        }
        // `_id` is excluded unless the projection names it.
        let has_others = scope.included.paths.iter().any(|path| &**path != "_id");
        match names_id {
            true if !has_others && !scope.excluded.is_empty() => {
                scope.included = PathSet::default()
            }
            true => {}
            false => scope.excluded.insert("_id"),
        }
        scope
    }

    /// Adds one projection field, which is a flag or a nested projection.
    fn add(&mut self, path: &str, value: RawValue<'_>) {
        match value {
            RawValue::Document(below) => {
                for element in below {
                    self.add(&format!("{path}.{}", element.key()), element.value());
                }
            }
            value if is_included(value) => self.included.insert(path),
            _ => self.excluded.insert(path),
        }
    }

    /// Returns whether the index includes `path`.
    pub fn includes(&self, path: &str) -> bool {
        (self.included.is_empty() || self.included.covers(path)) && !self.excluded.covers(path)
    }

    /// Returns whether the index may include `path` or any of its descendants.
    pub fn may_include_under(&self, path: &str) -> bool {
        self.includes(path) || self.included.has_descendant_of(path) && !self.excluded.covers(path)
    }

    /// Returns whether the index includes `path` and all its descendants.
    pub fn includes_subtree(&self, path: &str) -> bool {
        self.includes(path) && !self.excluded.has_descendant_of(path)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.included.bytes + self.excluded.bytes
    }
}

/// Dotted paths. A projection can have very many, and is searched for each field of a document or a query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct PathSet {
    paths: BTreeSet<Box<str>>,
    /// The approximate memory of `paths`.
    bytes: usize,
}

impl PathSet {
    fn insert(&mut self, path: &str) {
        const OVERHEAD_BYTES: usize = 40;
        if self.paths.insert(path.into()) {
            self.bytes += path.len() + OVERHEAD_BYTES;
        }
    }

    fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Returns whether the set has `path` or one of its ancestors.
    fn covers(&self, path: &str) -> bool {
        let ancestors =
            path.match_indices('.').take(COMPONENTS_MAX).filter_map(|(dot, _)| path.get(..dot));
        ancestors.chain([path]).any(|above| self.paths.contains(above))
    }

    fn has_descendant_of(&self, path: &str) -> bool {
        let prefix = format!("{path}.");
        let mut following = self.paths.range::<str, _>((Included(prefix.as_str()), Unbounded));
        following.next().is_some_and(|next| next.starts_with(&prefix))
    }
}

/// Returns whether `path` equals `above` or is nested in it.
pub fn is_within(path: &str, above: &str) -> bool {
    path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn is_included(value: RawValue<'_>) -> bool {
    value.as_bool().unwrap_or_else(|| {
        Number::from_raw(value).is_none_or(|n| n.compare(Number::Int32(0)) != Ordering::Equal)
    })
}

#[cfg(test)]
mod tests {
    use super::{PathSet, WildcardScope, is_within};
    use quire_bson::{DocBuf, Document, doc};

    fn scope(projection: Document, wildcard: &str) -> WildcardScope {
        let spec = DocBuf::from(&doc! { "wildcardProjection": projection });
        WildcardScope::of_index(spec.as_raw(), wildcard)
    }

    #[test]
    fn projection_determines_indexed_paths() {
        for (projection, wildcard, inside, outside) in [
            (doc! {}, "$**", &["a", "a.b", "id"][..], &["_id", "_id.x"][..]),
            (doc! {}, "a.$**", &["a", "a.b", "a.b.c"], &["b", "ab", "_id"]),
            (doc! { "a.b": 1, "c": true }, "$**", &["a.b", "a.b.x", "c"], &["a", "a.c", "_id"]),
            (doc! { "a": { "b": 1 } }, "$**", &["a.b"], &["a", "b"]),
            (doc! { "a": 0 }, "$**", &["b", "ab"], &["a", "a.b", "_id"]),
            (doc! { "a": 0, "_id": 1 }, "$**", &["b", "_id"], &["a"]),
            (doc! { "a": 1, "_id": 0 }, "$**", &["a"], &["b", "_id"]),
            (doc! { "_id": 1 }, "$**", &["_id"], &["a"]),
        ] {
            let scope = scope(projection.clone(), wildcard);
            assert!(inside.iter().all(|path| scope.includes(path)), "{projection}: {scope:?}");
            assert!(!outside.iter().any(|path| scope.includes(path)), "{projection}: {scope:?}");
        }
    }

    #[test]
    fn ancestors_of_indexed_paths_are_traversed() {
        let scope = scope(doc! { "a.b": 1 }, "$**");
        assert!(scope.may_include_under("a") && scope.may_include_under("a.b.c"));
        assert!(!scope.may_include_under("b") && !scope.may_include_under("a.c"));
        assert!(scope.includes_subtree("a.b") && !scope.includes_subtree("a"));
    }

    #[test]
    fn path_set_agrees_with_a_linear_search() {
        // `-` and `/` sort directly before and after the dot.
        let paths = ["a", "a-b", "a.b", "a.b.c", "a.bc", "a/b", "ab", "é.a", "é"];
        for subset in 0..1 << paths.len() {
            let stored =
                || (0..paths.len()).filter(move |bit| subset >> bit & 1 == 1).map(|bit| paths[bit]);
            let mut set = PathSet::default();
            stored().for_each(|path| set.insert(path));

            for path in paths {
                assert_eq!(set.covers(path), stored().any(|above| is_within(path, above)));
                assert_eq!(
                    set.has_descendant_of(path),
                    stored().any(|below| below != path && is_within(below, path))
                );
            }
        }
    }
}
