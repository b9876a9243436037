//! Sources of documents that are generated on demand rather than stored, such as change streams and
//! virtual collections.
//!
//! A change stream source also provides a resume token and notifies waiting readers of new events.

use crate::wait::{BoxedFuture, Signal};
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_documents::ReadView;
use quire_errors::Result;
use quire_query::PipelineRow;
use std::collections::VecDeque;
use std::sync::Arc;

/// Generates documents on demand, in batches.
pub trait DocumentGenerator: Send {
    /// Returns the next batch of documents from `view`. An empty batch means that none are left.
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>>;

    /// Returns a resume token that resumes after all the events generated so far, or `None` if the
    /// source is not a change stream.
    fn resume_token(&self) -> Option<DocBuf> {
        None
    }

    /// Returns true if the last batch was empty only because the source reached its work limit or
    /// is blocked, so the caller should try again.
    fn has_backlog(&self) -> bool {
        false
    }

    /// Takes the event for which a blocked source waits. The source must report a backlog meanwhile.
    fn take_blocker(&mut self) -> Option<BoxedFuture<'static, ()>> {
        None
    }

    /// Returns true if the source will never produce more documents.
    fn is_exhausted(&self) -> bool {
        false
    }

    /// Returns the signal that fires when more documents may be available, or `None` if readers
    /// should poll after every applied log entry.
    fn wake_signal(&self) -> Option<Arc<Signal>> {
        None
    }

    /// Returns true if more documents may be available. May return false only if `wake_signal` will
    /// announce new ones.
    fn may_have_more(&self) -> bool {
        true
    }

    /// Returns the function that turns a generated document into a pipeline row.
    fn as_row(&self) -> fn(RawDoc<'_>) -> PipelineRow<'_> {
        plain_row
    }

    /// Returns the memory that the source holds between batches.
    fn bytes(&self) -> usize {
        0
    }

    /// Frees memory that can be rebuilt, while the cursor is idle.
    fn release_memory(&mut self) {}
}

/// Buffers generated documents for a cursor.
pub struct GeneratedDocuments {
    generator: Box<dyn DocumentGenerator>,
    buffered: VecDeque<DocBuf>,
    /// For a change stream, the resume token of the last event returned, or the initial token.
    last_token: Option<DocBuf>,
}

impl GeneratedDocuments {
    pub fn by(generator: Box<dyn DocumentGenerator>) -> GeneratedDocuments {
        let last_token = generator.resume_token();
        GeneratedDocuments { generator, buffered: VecDeque::new(), last_token }
    }

    pub(crate) fn next(&mut self, view: &ReadView) -> Result<Option<DocBuf>> {
        if self.buffered.is_empty() {
            self.buffered = self.generator.next_batch(view)?.into();
        }
        let next = self.buffered.pop_front();
        if let (Some(last_token), Some(event)) = (&mut self.last_token, &next) {
            last_token.copy_from(event_row(event.as_raw()).meta);
        }
        Ok(next)
    }

    /// Returns the function that wraps a document as a pipeline row. A change event's resume token
    /// is copied to the metadata, so that later stages cannot alter it.
    pub(crate) fn as_row(&self) -> fn(RawDoc<'_>) -> PipelineRow<'_> {
        if self.is_change_stream() { event_row } else { self.generator.as_row() }
    }

    pub(crate) fn is_change_stream(&self) -> bool {
        self.last_token.is_some()
    }

    /// Returns a change stream resume token that resumes after all the events returned so far.
    pub(crate) fn resume_token(&self) -> Option<DocBuf> {
        if self.buffered.is_empty() {
            self.generator.resume_token()
        } else {
            self.last_token.clone()
        }
    }

    /// Returns true if the source has more input to scan.
    pub(crate) fn has_backlog(&self) -> bool {
        self.generator.has_backlog()
    }

    pub(crate) fn take_blocker(&mut self) -> Option<BoxedFuture<'static, ()>> {
        self.generator.take_blocker()
    }

    pub(crate) fn wake_signal(&self) -> Option<Arc<Signal>> {
        self.generator.wake_signal()
    }

    pub(crate) fn may_have_more(&self) -> bool {
        !self.buffered.is_empty() || self.generator.may_have_more()
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.buffered.is_empty() && self.generator.is_exhausted()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.buffered
            .iter()
            .map(|doc| doc.as_bytes().len())
            .fold(self.generator.bytes(), usize::saturating_add)
    }

    pub(crate) fn release_memory(&mut self) {
        self.generator.release_memory();
    }
}

pub(crate) fn plain_row(doc: RawDoc<'_>) -> PipelineRow<'_> {
    doc.into()
}

fn event_row(doc: RawDoc<'_>) -> PipelineRow<'_> {
    let id = doc.get("_id").and_then(RawValue::as_document);
    PipelineRow { doc, meta: id.unwrap_or(RawDoc::EMPTY) }
}
