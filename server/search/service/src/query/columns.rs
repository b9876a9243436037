//! Per-document values, un-inverted from a segment's terms and cached with the segment.

use crate::terms::{self, TermKind};
use quire_errors::Result;
use quire_inverted_index::{IndexSegment, IndexTerm};
use quire_query::interruption::checkpoint;
use std::ops::{Bound::Unbounded, ControlFlow};
use std::sync::Arc;

pub(super) fn each_term(
    segment: &IndexSegment,
    prefix: &str,
    mut visit: impl FnMut(&str, IndexTerm<'_>) -> Result<()>,
) -> Result<()> {
    segment.scan_terms(prefix, (Unbounded, Unbounded), None, &mut |text, term| {
        checkpoint()?;
        visit(text, term).map(ControlFlow::Continue)
    })
}

pub(super) fn each_document(term: &IndexTerm<'_>, mut visit: impl FnMut(u32)) -> Result<()> {
    term.postings(|docs, _| docs.iter().for_each(|doc| visit(*doc)))
}

/// Returns the documents that contain a term.
pub(super) fn documents(segment: &IndexSegment, term: &str) -> Result<Arc<Vec<u32>>> {
    segment.cached(term, || {
        let mut docs = Vec::new();
        if let Some(term) = segment.term(term)? {
            term.postings(|block, _| docs.extend_from_slice(block))?;
        }
        Ok(with_size(docs))
    })
}

fn with_size<T>(values: Vec<T>) -> (Vec<T>, usize) {
    let bytes = values.capacity() * size_of::<T>();
    (values, bytes)
}

#[derive(Default)]
pub(super) struct Lengths {
    /// Empty if no document has the field.
    pub norms: Vec<u8>,
    pub documents: u64,
    pub tokens: u64,
}

pub(super) fn lengths(segment: &IndexSegment, field_prefix: &str) -> Result<Arc<Lengths>> {
    segment.cached(field_prefix, || {
        let mut lengths = Lengths::default();
        each_term(segment, &TermKind::Length.prefix(field_prefix), |text, term| {
            let (norm, tokens) = terms::decode_length(text).unwrap_or_default();
            lengths.norms.resize(segment.documents() as usize, 0);
            lengths.documents += u64::from(term.document_count());
            lengths.tokens += u64::from(term.document_count()) * tokens;
            each_document(&term, |doc| lengths.norms[doc as usize] = norm)
        })?;
        let bytes = lengths.norms.len();
        Ok((lengths, bytes))
    })
}

/// Returns each document's greatest number or date, or NaN if it has none.
pub(super) fn numbers(segment: &IndexSegment, prefix: &str) -> Result<Arc<Vec<f64>>> {
    segment.cached(prefix, || {
        let mut numbers = vec![f64::NAN; segment.documents() as usize];
        each_term(segment, prefix, |text, term| {
            let number = terms::decode_double(text).unwrap_or(f64::NAN);
            each_document(&term, |doc| numbers[doc as usize] = number.max(numbers[doc as usize]))
        })?;
        Ok(with_size(numbers))
    })
}

type Points = Vec<(u32, [f64; 2])>;

/// Returns the points of a field in document order.
pub(super) fn points(segment: &IndexSegment, path: &str) -> Result<Arc<Points>> {
    let prefix = TermKind::Point.prefix(path);
    segment.cached(&prefix, || {
        let mut points = Vec::new();
        each_term(segment, &prefix, |text, term| {
            let point = terms::decode_point(text).unwrap_or_default();
            each_document(&term, |doc| points.push((doc, point)))
        })?;
        points.sort_unstable_by_key(|(doc, _)| *doc);
        points.shrink_to_fit();
        Ok(with_size(points))
    })
}

/// A sort key for each document. Keys are comparable across segments and types.
pub(super) struct SortColumn {
    keys: Vec<u8>,
    spans: Vec<(u32, u32)>,
}

impl SortColumn {
    /// An array sorts by its least element, or by its greatest in descending order.
    pub fn of(segment: &IndexSegment, path: &str, is_descending: bool) -> Result<Arc<SortColumn>> {
        segment.cached(&format!("sort {is_descending} {path}"), || {
            let mut column =
                SortColumn { keys: Vec::new(), spans: vec![(0, 0); segment.documents() as usize] };
            for kind in [
                TermKind::Number,
                TermKind::Token,
                TermKind::Uuid,
                TermKind::ObjectId,
                TermKind::Boolean,
                TermKind::Date,
            ] {
                each_term(segment, &kind.prefix(path), |text, term| {
                    let start = column.keys.len() as u32;
                    column.keys.push(kind as u8);
                    column.keys.extend_from_slice(text.as_bytes());
                    each_document(&term, |doc| {
                        let span = &mut column.spans[doc as usize];
                        if is_descending || span.1 == 0 {
                            *span = (start, column.keys.len() as u32);
                        }
                    })
                })?;
            }
            column.keys.shrink_to_fit();
            let bytes = column.bytes();
            Ok((column, bytes))
        })
    }

    fn bytes(&self) -> usize {
        self.keys.len() + size_of_val(&self.spans[..])
    }

    /// Returns `None` for a null or missing value.
    pub fn key(&self, doc: u32) -> Option<&[u8]> {
        let (start, end) = *self.spans.get(doc as usize)?;
        self.keys.get(start as usize..end as usize).filter(|it| !it.is_empty())
    }
}
