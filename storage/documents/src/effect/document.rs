//! Reference-counted documents, so that logging and applying a write does not copy its document.

use quire_bson::{DocBuf, RawDoc};
use quire_log::Bytes;
use std::sync::Arc;

/// A document that shares its buffer with another owner. Equality is bytewise.
#[derive(Clone)]
pub enum SharedDoc {
    /// A document shared with the leader's table of uncommitted writes. Later writes to the same
    /// document read it from that table.
    Planned(Arc<DocBuf>),
    /// A document that shares the buffer of the log entry it was decoded from.
    Read(Bytes),
}

impl SharedDoc {
    pub fn as_raw(&self) -> RawDoc<'_> {
        match self {
            SharedDoc::Planned(doc) => doc.as_raw(),
            SharedDoc::Read(bytes) => RawDoc::from_validated(bytes),
        }
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.as_raw().as_bytes()
    }
}

impl From<DocBuf> for SharedDoc {
    fn from(doc: DocBuf) -> SharedDoc {
        SharedDoc::Planned(Arc::new(doc))
    }
}

impl From<Arc<DocBuf>> for SharedDoc {
    fn from(doc: Arc<DocBuf>) -> SharedDoc {
        SharedDoc::Planned(doc)
    }
}

impl PartialEq for SharedDoc {
    fn eq(&self, other: &SharedDoc) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for SharedDoc {}

impl std::fmt::Debug for SharedDoc {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.as_raw().fmt(f)
    }
}
