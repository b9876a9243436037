//! The record of a `collMod` in the log.
//!
//! The effects of a `collMod` hold complete new options, but the oplog and change streams report the request. So the
//! command stores it in a [`quire_documents::Effect::PreImage`] before its last effect.

use quire_bson::{DocBuf, DocBuilder, RawDoc};

/// A `collMod` request and the state before it, as stored in the log.
#[derive(Clone, Copy, Debug)]
pub struct Modification<'a> {
    /// The options that the command set.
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

    pub(crate) fn read(image: RawDoc<'a>) -> Option<Modification<'a>> {
        let (request, state_before) =
            (image.get("request")?.as_document()?, image.get("before")?.as_document()?);
        Some(Modification { request, state_before })
    }
}
