//! The set of paths covered by a wildcard index (`wildcardProjection`).

use quire_bson::{Number, RawDoc, RawValue};
use std::cmp::Ordering;

const PATH_OVERHEAD_BYTES: usize = 32;

/// The field paths that a wildcard index includes and excludes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WildcardScope {
    /// Included paths, with their descendants. Empty means all paths.
    included: Vec<Box<str>>,
    /// Excluded paths, with their descendants.
    excluded: Vec<Box<str>>,
    /// The approximate memory of the paths that a projection expands to.
    pub(crate) memory_bytes: usize,
}

impl WildcardScope {
    pub(crate) fn of_index(spec: RawDoc<'_>, wildcard: &str) -> WildcardScope {
        if let Some(root) = wildcard.strip_suffix(".$**") {
            return WildcardScope { included: vec![root.into()], ..WildcardScope::default() };
        }
        let mut scope = WildcardScope::default();
        let projection = spec.get("wildcardProjection").and_then(RawValue::as_document);
        let mut names_id = false;
        for element in projection.unwrap_or(RawDoc::EMPTY) {
            names_id |= element.key() == "_id";
            scope.add(element.key(), element.value());
        }
        // `_id` is excluded unless the projection names it.
        let has_others = scope.included.iter().any(|path| &**path != "_id");
        match names_id {
            true if !has_others && !scope.excluded.is_empty() => scope.included.clear(),
            true => {}
            false => scope.excluded.push("_id".into()),
        }

        let paths = scope.included.iter().chain(&scope.excluded);
        scope.memory_bytes = paths.map(|path| path.len() + PATH_OVERHEAD_BYTES).sum();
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
            value if is_included(value) => self.included.push(path.into()),
            _ => self.excluded.push(path.into()),
        }
    }

    /// Returns whether the index includes `path`.
    pub fn includes(&self, path: &str) -> bool {
        let is_below = |paths: &[Box<str>]| paths.iter().any(|above| is_within(path, above));
        (self.included.is_empty() || is_below(&self.included)) && !is_below(&self.excluded)
    }

    /// Returns whether the index may include `path` or any of its descendants.
    pub fn may_include_under(&self, path: &str) -> bool {
        let mut included = self.included.iter();
        (included.len() == 0
            || included.any(|other| is_within(path, other) || is_within(other, path)))
            && !self.excluded.iter().any(|excluded| is_within(path, excluded))
    }

    /// Returns whether the index includes `path` and all its descendants.
    pub fn includes_subtree(&self, path: &str) -> bool {
        self.includes(path) && !self.excluded.iter().any(|excluded| is_within(excluded, path))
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
    use super::WildcardScope;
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
}
