//! A decoded request.
//!
//! Owns the message's bytes and gives out views of them, so that a handler can hold a request across
//! waits without copying a document, and the connection gets its buffer back afterwards.

use crate::compressed::Compression;
use crate::compressor::Compressor;
use crate::op_msg::{MessageFlags, Sequence};
use crate::reply::ReplyTo;
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use std::ops::Range;

/// Which op code a request came in, and so which one its answer goes out in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    Msg,
    /// The old handshake form.
    Query,
    /// Documents are asked for by an op code of old, and answered as that was: all batches after each
    /// other if they are wanted so. `returned` were answered before.
    Documents {
        exhaust: bool,
        returned: i32,
    },
    /// An op code of old that nothing answers.
    Unanswered,
}

/// A validated request that owns its message.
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
    /// A command that no client sent as a message: it is a part of another one.
    pub fn part(database: &str, body: RawDoc<'_>) -> Request {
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

    /// The OP_MSG flags; none for an OP_QUERY.
    pub fn flags(&self) -> MessageFlags {
        self.flags
    }

    /// True when the client does not read an answer (`w: 0`): none may be sent.
    pub fn more_to_come(&self) -> bool {
        self.flags.contains(MessageFlags::MORE_TO_COME)
    }

    /// True when the client can take many replies to this request.
    pub fn exhaust_allowed(&self) -> bool {
        self.flags.contains(MessageFlags::EXHAUST_ALLOWED)
    }

    /// True when an OP_QUERY allowed a secondary to answer. OP_MSG says so by `$readPreference`.
    pub fn secondary_ok(&self) -> bool {
        self.secondary_ok
    }

    /// The command document.
    pub fn body(&self) -> RawDoc<'_> {
        RawDoc::from_validated(self.slice(&self.body))
    }

    /// Takes a field out of the command, and gives it in a document of its own.
    pub fn take_field(&mut self, name: &str) -> Option<DocBuf> {
        self.body().get(name)?;
        let (mut taken, mut kept) = (DocBuilder::new(), DocBuilder::new());
        for field in self.body() {
            let side = if field.key() == name { &mut taken } else { &mut kept };
            side.append_element(field);
        }
        // The name of the database still stands in the old one.
        let begins = self.message.len();
        self.message.extend_from_slice(kept.finish().as_bytes());
        self.body = begins..self.message.len();
        Some(taken.finish())
    }

    /// The name of the command: the first field of the body.
    pub fn command_name(&self) -> &str {
        self.body().nth(0).map(|field| field.key()).unwrap_or_default()
    }

    /// The database the command is sent to, as the client wrote it.
    pub fn database(&self) -> &str {
        self.text(&self.database)
    }

    /// The document sequences, in the order they came in.
    pub fn sequences(&self) -> impl Iterator<Item = DocumentSequence<'_>> {
        self.sequences.iter().map(|sequence| DocumentSequence {
            name: self.text(&sequence.name),
            documents: self.documents(sequence),
        })
    }

    /// The documents of the sequence `name`.
    pub fn sequence(&self, name: &str) -> Option<SequenceDocuments<'_>> {
        let found = self.sequences.iter().find(|s| self.slice(&s.name) == name.as_bytes())?;
        Some(self.documents(found))
    }

    /// What the request was compressed with.
    pub fn compressor(&self) -> Option<Compressor> {
        self.compression.map(|compression| compression.compressor)
    }

    /// What compression had made of it; `None` when it came as it is.
    pub fn compression(&self) -> Option<Compression> {
        self.compression
    }

    /// The length of the message, uncompressed.
    pub fn message_bytes(&self) -> usize {
        self.message.len()
    }

    /// What a reply needs to know of the request. A command that must not be compressed is answered
    /// uncompressed, whatever the client did.
    pub fn reply_to(&self) -> ReplyTo {
        let compressor = self.compressor().filter(|_| Compressor::may_carry(self.command_name()));
        match self.kind {
            RequestKind::Msg => ReplyTo::msg(self.request_id, self.flags, compressor),
            RequestKind::Query => ReplyTo::query(self.request_id, compressor),
            RequestKind::Documents { returned, .. } => {
                ReplyTo::documents(self.request_id, returned, compressor)
            }
            RequestKind::Unanswered => ReplyTo::msg(self.request_id, self.flags, compressor),
        }
    }

    /// Gives the message's buffer back, for [`crate::FrameBuffer::recycle`].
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
        // Field values stay out: a request may carry passwords and a debug line ends in a log.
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

/// A named run of documents beside the body.
#[derive(Clone, Debug)]
pub struct DocumentSequence<'a> {
    pub name: &'a str,
    pub documents: SequenceDocuments<'a>,
}

/// The documents of a sequence, in order.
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
