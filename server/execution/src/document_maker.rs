//! Sources of documents that are generated on demand rather than stored, such as change streams and
//! virtual collections.
//!
//! A change stream source also provides a resume token and notifies waiting readers of new events.

use crate::wait::Signal;
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_documents::ReadView;
use quire_errors::Result;
use quire_query::PipelineRow;
use std::collections::VecDeque;
use std::sync::Arc;

/// Generates documents on demand, in batches.
pub trait DocumentMaker: Send {
    /// Returns the next batch of documents from `view`. An empty batch means that none are left.
    fn more(&mut self, view: &ReadView) -> Result<Vec<DocBuf>>;

    /// Returns the change stream resume token that follows all generated documents, or `None` for
    /// other sources.
    fn resume_token(&self) -> Option<DocBuf> {
        None
    }

    /// Returns true if the last batch was empty only because the source reached its work limit, so
    /// the caller should try again.
    fn is_behind(&self) -> bool {
        false
    }

    /// Returns true if the source will never produce more documents.
    fn is_over(&self) -> bool {
        false
    }

    /// Returns the signal that fires when more documents may be available. `None` means after every
    /// applied entry.
    fn news(&self) -> Option<Arc<Signal>> {
        None
    }

    /// Returns true if more documents may be available. May return false only if the source's
    /// signal fires when that changes.
    fn may_have_more(&self) -> bool {
        true
    }

    /// Frees memory that can be rebuilt, while the cursor is idle.
    fn rest(&mut self) {}
}

/// Buffers generated documents for a cursor.
pub struct ComputedDocuments {
    maker: Box<dyn DocumentMaker>,
    waiting: VecDeque<DocBuf>,
    /// For a change stream, the resume token of the last event returned, or the initial token.
    passed: Option<DocBuf>,
}

impl ComputedDocuments {
    pub fn by(maker: Box<dyn DocumentMaker>) -> ComputedDocuments {
        let passed = maker.resume_token();
        ComputedDocuments { maker, waiting: VecDeque::new(), passed }
    }

    pub(crate) fn next(&mut self, view: &ReadView) -> Result<Option<DocBuf>> {
        if self.waiting.is_empty() {
            self.waiting = self.maker.more(view)?.into();
        }
        let next = self.waiting.pop_front();
        if let (Some(passed), Some(event)) = (&mut self.passed, &next) {
            passed.copy_from(event_row(event.as_raw()).meta);
        }
        Ok(next)
    }

    /// Returns the function that wraps a document as a pipeline row. A change event keeps its `_id`
    /// (the resume token) as metadata, whatever later stages do to the document.
    pub(crate) fn as_row(&self) -> fn(RawDoc<'_>) -> PipelineRow<'_> {
        if self.tells_changes() { event_row } else { plain_row }
    }

    pub(crate) fn tells_changes(&self) -> bool {
        self.passed.is_some()
    }

    /// Returns the change stream resume token that follows all events returned so far.
    pub(crate) fn resume_token(&self) -> Option<DocBuf> {
        if self.waiting.is_empty() { self.maker.resume_token() } else { self.passed.clone() }
    }

    /// Returns true if the source found nothing yet but has more input to scan.
    pub(crate) fn is_behind(&self) -> bool {
        self.maker.is_behind()
    }

    pub(crate) fn news(&self) -> Option<Arc<Signal>> {
        self.maker.news()
    }

    pub(crate) fn may_have_more(&self) -> bool {
        !self.waiting.is_empty() || self.maker.may_have_more()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.waiting.is_empty() && self.maker.is_over()
    }

    /// Returns the size of the buffered documents.
    pub(crate) fn bytes(&self) -> usize {
        self.waiting.iter().map(|doc| doc.as_bytes().len()).fold(0, usize::saturating_add)
    }

    pub(crate) fn rest(&mut self) {
        self.maker.rest();
    }
}

/// Wraps a document as a pipeline row without metadata.
pub(crate) fn plain_row(doc: RawDoc<'_>) -> PipelineRow<'_> {
    doc.into()
}

fn event_row(doc: RawDoc<'_>) -> PipelineRow<'_> {
    let id = doc.get("_id").and_then(RawValue::as_document);
    PipelineRow { doc, meta: id.unwrap_or(RawDoc::EMPTY) }
}
