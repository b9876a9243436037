//! Embedded documents within a segment.
//!
//! A scope is the path of an `embeddedDocuments` field, or the empty string for rows. Documents are
//! in post-order, so a document's ancestor is the next document in the ancestor's scope.

use super::Rows;
use super::columns;
use crate::extraction::visit_values;
use crate::terms::Kind;
use quire_bson::{DocBuf, RawValue};
use quire_errors::Result;
use quire_segments::Segment;
use std::sync::Arc;

pub(super) fn members(segment: &Segment, scope: &str) -> Result<Arc<Vec<u32>>> {
    if !scope.is_empty() {
        return columns::documents(segment, &Kind::Scope.prefix(scope));
    }
    segment.cached("rows", || {
        let rows = (0..segment.documents()).filter(|it| !segment.row_key(*it).is_empty());
        Ok((rows.collect(), segment.documents() as usize * size_of::<u32>()))
    })
}

pub(super) fn ancestor(members: &[u32], doc: u32) -> Option<u32> {
    members.get(members.partition_point(|it| *it < doc)).copied()
}

/// Returns `path` relative to `scope`, if it is below it.
pub(super) fn relative<'a>(scope: &str, path: &'a str) -> Option<&'a str> {
    if scope.is_empty() { Some(path) } else { path.strip_prefix(scope)?.strip_prefix('.') }
}

/// Returns the row or embedded document behind `doc`, unless it has been deleted.
pub(super) fn fetch(
    segment: &Segment,
    scope: &str,
    doc: u32,
    rows: &dyn Rows,
) -> Result<Option<DocBuf>> {
    if scope.is_empty() {
        return rows.get(segment.row_key(doc));
    }
    let (roots, siblings) = (members(segment, "")?, members(segment, scope)?);
    let Some(row) = rows.get(segment.row_key(ancestor(&roots, doc).unwrap_or(doc)))? else {
        return Ok(None);
    };
    let first = roots[..roots.partition_point(|it| *it < doc)].last().map_or(0, |it| it + 1);
    let ordinal =
        siblings.partition_point(|it| *it < doc) - siblings.partition_point(|it| *it < first);
    let (mut seen, mut found) = (0, None);
    visit_values(row.as_raw(), scope, &mut |value| {
        if let RawValue::Document(embedded) = value {
            found = found.or((seen == ordinal).then_some(embedded));
            seen += 1;
        }
    });
    Ok(found.map(DocBuf::from))
}
