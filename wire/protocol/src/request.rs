//! A decoded wire protocol request.
//!
//! It owns the message bytes and lends views of them, so a handler can hold it across awaits
//! without copying and the connection can reuse the buffer afterwards.

use crate::compressed::Compression;
use crate::compressor::Compressor;
use crate::op_msg::{MessageFlags, Sequence};
use crate::reply::ReplyTo;
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use std::ops::Range;

/// The op code family of a request, which determines the reply format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    Msg,
    /// A command sent as OP_QUERY, as in legacy handshakes.
    Query,
    /// A legacy read (OP_QUERY or OP_GET_MORE). `exhaust` streams all batches; `returned` counts
    /// the documents already sent.
    Documents {
        exhaust: bool,
        returned: i32,
    },
    /// A legacy write or OP_KILL_CURSORS, which gets no reply.
    Unanswered,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    pub(crate) message: Vec<u8>,
    pub(crate) request_id: i32,
    pub(crate) kind: RequestKind,
    pub(crate) flags: MessageFlags,
    pub(crate) secondary_ok: bool,
    pub(crate) body: Range<usize>,
    pub(crate) database: Range<usize>,
    pub(crate) sequences: Vec<Sequence>,
    pub(crate) compression: Option<Compression>,
}

impl Request {
    /// Builds a request for a command embedded in another command.
    pub fn embedded(database: &str, body: RawDoc<'_>) -> Request {
        let mut message = body.as_bytes().to_vec();
        let body = 0..message.len();
        message.extend_from_slice(database.as_bytes());
        Request {
            database: body.end..message.len(),
            message,
            request_id: 0,
            kind: RequestKind::Msg,
            flags: MessageFlags::NONE,
            secondary_ok: false,
            body,
            sequences: Vec::new(),
            compression: None,
        }
    }

    pub fn request_id(&self) -> i32 {
        self.request_id
    }

    pub fn kind(&self) -> RequestKind {
        self.kind
    }

    /// Returns the OP_MSG flags, which are empty for OP_QUERY.
    pub fn flags(&self) -> MessageFlags {
        self.flags
    }

    /// Returns whether the client expects no reply (`w: 0`), in which case none may be sent.
    pub fn more_to_come(&self) -> bool {
        self.flags.contains(MessageFlags::MORE_TO_COME)
    }

    /// Returns whether the client accepts multiple replies to this request.
    pub fn exhaust_allowed(&self) -> bool {
        self.flags.contains(MessageFlags::EXHAUST_ALLOWED)
    }

    /// Returns the `secondaryOk` flag of an OP_QUERY. OP_MSG uses `$readPreference` instead.
    pub fn secondary_ok(&self) -> bool {
        self.secondary_ok
    }

    pub fn body(&self) -> RawDoc<'_> {
        RawDoc::from_validated(self.slice(&self.body))
    }

    /// Removes a field from the command and returns it as a one-field document.
    pub fn take_field(&mut self, name: &str) -> Option<DocBuf> {
        self.body().get(name)?;
        let (mut taken, mut kept) = (DocBuilder::new(), DocBuilder::new());
        for field in self.body() {
            let side = if field.key() == name { &mut taken } else { &mut kept };
            side.append_element(field);
        }
        // Append the new command body instead of replacing the old one, because the database name
        // is stored as a byte range within the old body.
        let body_start = self.message.len();
        self.message.extend_from_slice(kept.finish().as_bytes());
        self.body = body_start..self.message.len();
        Some(taken.finish())
    }

    /// Returns the command name, which is the body's first field name.
    pub fn command_name(&self) -> &str {
        self.body().nth(0).map(|field| field.key()).unwrap_or_default()
    }

    /// Returns the target database name, as sent by the client.
    pub fn database(&self) -> &str {
        self.text(&self.database)
    }

    /// Returns the document sequences in message order.
    pub fn sequences(&self) -> impl Iterator<Item = DocumentSequence<'_>> {
        self.sequences.iter().map(|sequence| DocumentSequence {
            name: self.text(&sequence.name),
            documents: self.documents(sequence),
        })
    }

    pub fn sequence(&self, name: &str) -> Option<SequenceDocuments<'_>> {
        let found = self.sequences.iter().find(|s| self.slice(&s.name) == name.as_bytes())?;
        Some(self.documents(found))
    }

    pub fn compressor(&self) -> Option<Compressor> {
        self.compression.map(|compression| compression.compressor)
    }

    /// Returns the compression statistics, or `None` if the request was not compressed.
    pub fn compression(&self) -> Option<Compression> {
        self.compression
    }

    /// Returns the uncompressed message length.
    pub fn message_bytes(&self) -> usize {
        self.message.len()
    }

    /// Returns the encoding parameters for the reply. Handshake and authentication replies are
    /// never compressed.
    pub fn reply_to(&self) -> ReplyTo {
        let compressor =
            self.compressor().filter(|_| Compressor::allows_command(self.command_name()));
        match self.kind {
            RequestKind::Msg => ReplyTo::msg(self.request_id, self.flags, compressor),
            RequestKind::Query => ReplyTo::query(self.request_id, compressor),
            RequestKind::Documents { returned, .. } => {
                ReplyTo::documents(self.request_id, returned, compressor)
            }
            RequestKind::Unanswered => ReplyTo::msg(self.request_id, self.flags, compressor),
        }
    }

    /// Returns the message buffer, for [`crate::FrameBuffer::recycle`].
    pub fn into_buffer(self) -> Vec<u8> {
        self.message
    }

    fn documents(&self, sequence: &Sequence) -> SequenceDocuments<'_> {
        SequenceDocuments { rest: self.slice(&sequence.documents), count: sequence.count }
    }

    fn slice(&self, range: &Range<usize>) -> &[u8] {
        self.message.get(range.clone()).unwrap_or_default()
    }

    fn text(&self, range: &Range<usize>) -> &str {
        std::str::from_utf8(self.slice(range)).unwrap_or_default()
    }
}

impl std::fmt::Debug for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omit field values: they may contain passwords, and debug output is logged.
        f.debug_struct("Request")
            .field("request_id", &self.request_id)
            .field("kind", &self.kind)
            .field("flags", &self.flags)
            .field("command", &self.command_name())
            .field("database", &self.database())
            .field("message_bytes", &self.message.len())
            .field("compression", &self.compression)
            .finish()
    }
}

/// An OP_MSG document sequence (section kind 1).
#[derive(Clone, Debug)]
pub struct DocumentSequence<'a> {
    pub name: &'a str,
    pub documents: SequenceDocuments<'a>,
}

#[derive(Clone, Debug)]
pub struct SequenceDocuments<'a> {
    rest: &'a [u8],
    count: usize,
}

impl<'a> Iterator for SequenceDocuments<'a> {
    type Item = RawDoc<'a>;

    fn next(&mut self) -> Option<RawDoc<'a>> {
        let length = usize::try_from(crate::header::i32_at(self.rest, 0)?).ok()?;
        let (document, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        self.count = self.count.saturating_sub(1);
        Some(RawDoc::from_validated(document))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl ExactSizeIterator for SequenceDocuments<'_> {}
