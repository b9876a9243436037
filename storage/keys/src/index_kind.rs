//! Index types: regular, wildcard, text, `2dsphere` and `2d`.

mod wildcard;

pub use wildcard::{WildcardScope, is_within};

use crate::{FieldOrder, IndexField};
use quire_bson::RawDoc;
use quire_geometry::PlaneGrid;
use quire_text_index::TextRules;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexKind {
    Plain,
    /// A wildcard index, with an entry for each field path of a document.
    Wildcard(Arc<WildcardScope>),
    /// A full-text index, with an entry for each term.
    Text(Arc<TextRules>),
    Sphere,
    Plane(PlaneGrid),
    /// An unrecognised index type. It has no entries.
    Unknown,
}

impl IndexKind {
    /// Returns the approximate memory of the parsed options, in constant time.
    pub fn memory_bytes(&self) -> usize {
        match self {
            IndexKind::Wildcard(scope) => scope.memory_bytes,
            IndexKind::Text(rules) => rules.memory_bytes(),
            IndexKind::Plain | IndexKind::Sphere | IndexKind::Plane(_) | IndexKind::Unknown => 0,
        }
    }

    /// Determines the index type from the specification and its key fields.
    pub(crate) fn of(spec: RawDoc<'_>, fields: &[IndexField]) -> IndexKind {
        let has = |order| fields.iter().any(|field| field.order == order);
        if has(FieldOrder::Unknown) {
            return IndexKind::Unknown;
        }
        if has(FieldOrder::Terms) {
            return IndexKind::Text(Arc::new(TextRules::of_index(spec)));
        }
        if has(FieldOrder::Sphere) {
            return IndexKind::Sphere;
        }
        if has(FieldOrder::Plane) {
            return IndexKind::Plane(PlaneGrid::of_index(spec));
        }
        match fields.iter().find(|field| crate::is_wildcard(&field.path)) {
            Some(field) => {
                IndexKind::Wildcard(Arc::new(WildcardScope::of_index(spec, &field.path)))
            }
            None => IndexKind::Plain,
        }
    }
}
