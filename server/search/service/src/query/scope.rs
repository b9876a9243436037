//! Embedded documents within a segment.
//!
//! A scope is the path of an `embeddedDocuments` field, or the empty string for rows. Documents are
//! in post-order, so a document's ancestor is the next document in the ancestor's scope.

use super::Rows;
use super::columns;
use crate::extraction::visit_values;
use crate::terms::TermKind;
use quire_bson::{DocBuf, RawValue};
use quire_errors::Result;
use quire_inverted_index::IndexSegment;
use std::sync::Arc;

pub(super) fn members(segment: &IndexSegment, scope: &str) -> Result<Arc<Vec<u32>>> {
    if !scope.is_empty() {
        return columns::documents(segment, &TermKind::Scope.prefix(scope));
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
    segment: &IndexSegment,
    scope: &str,
    doc: u32,
    rows: &dyn Rows,
) -> Result<Option<DocBuf>> {
    Ok(fetch_siblings(segment, scope, &[doc], rows)?.pop())
}

/// Like [`fetch`], for ascending documents of one row, which is read only once.
pub(super) fn fetch_siblings(
    segment: &IndexSegment,
    scope: &str,
    docs: &[u32],
    rows: &dyn Rows,
) -> Result<Vec<DocBuf>> {
    let Some(&doc) = docs.first() else { return Ok(Vec::new()) };
    if scope.is_empty() {
        return rows.get(segment.row_key(doc)).map(Vec::from_iter);
    }
    let (roots, siblings) = (members(segment, "")?, members(segment, scope)?);
    let Some(row) = rows.get(segment.row_key(ancestor(&roots, doc).unwrap_or(doc)))? else {
        return Ok(Vec::new());
    };
    let first = roots[..roots.partition_point(|it| *it < doc)].last().map_or(0, |it| it + 1);
    let (mut numbers, mut found) =
        (siblings[siblings.partition_point(|it| *it < first)..].iter(), Vec::new());
    visit_values(row.as_raw(), scope, &mut |value| {
        if let RawValue::Document(embedded) = value
            && numbers.next().is_some_and(|it| docs.binary_search(it).is_ok())
        {
            found.push(embedded.into());
        }
    });
    Ok(found)
}
