//! The part of a row's old version that is needed to replace or delete the row.

use super::{PriorRow, SharedDoc};
use crate::{Collection, IndexKind};
use quire_bson::{DocBuf, DocBuilder};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A larger text index is assumed to depend on all fields, because its paths would be listed for each row.
const TEXT_SPEC_BYTES_MAX: usize = 4 << 10;

/// The version of a row that a change replaces or deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PriorVersion {
    pub row: PriorRow,
    /// A document that has the same index keys as the old one; see [`indexed_fields`].
    pub indexed: SharedDoc,
}

/// Returns `doc` without the top-level fields that no index of the collection can depend on.
pub fn indexed_fields(collection: &Collection, doc: &Arc<DocBuf>) -> Arc<DocBuf> {
    let mut names = BTreeSet::from(["_id"]);
    for index in &collection.indexes {
        names.extend(index.spec.fields.iter().map(|field| first_component(&field.path)));
        match &index.spec.kind {
            IndexKind::Plain | IndexKind::Sphere | IndexKind::Plane(_) | IndexKind::Unknown => {}
            IndexKind::Text(rules) => match rules.source_paths() {
                Some(paths) if index.spec.document.as_bytes().len() <= TEXT_SPEC_BYTES_MAX => {
                    names.extend(paths.map(first_component))
                }
                _ => return Arc::clone(doc),
            },
            IndexKind::Wildcard(_) => return Arc::clone(doc),
        }
    }

    let mut indexed = DocBuilder::new();
    for field in doc.as_raw().iter().filter(|field| names.contains(first_component(field.key()))) {
        indexed.append_element(field);
    }
    Arc::new(indexed.finish())
}

fn first_component(path: &str) -> &str {
    path.split_once('.').map_or(path, |(first, _)| first)
}
