//! The record of a `collMod` command in the Raft log.
//!
//! The log stores a collection's complete new options, but the oplog and change streams must report
//! what the client requested. The command therefore also logs its request, in a pre-image record
//! ([`quire_documents::Effect::PreImage`]) just before its last catalog change.

use quire_bson::{DocBuf, DocBuilder, RawDoc};

/// A `collMod` request and the state before it, as stored in the log.
#[derive(Clone, Copy, Debug)]
pub struct Modification<'a> {
    pub request: RawDoc<'a>,
    /// `stateBeforeChange` of the change event.
    pub state_before: RawDoc<'a>,
}

impl<'a> Modification<'a> {
    pub fn document(&self) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_doc("request", self.request).append_doc("before", self.state_before);
        b.finish()
    }

    pub fn read(image: RawDoc<'a>) -> Option<Modification<'a>> {
        let (request, state_before) =
            (image.get("request")?.as_document()?, image.get("before")?.as_document()?);
        Some(Modification { request, state_before })
    }
}
