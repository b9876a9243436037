//! Writing replies into the connection's buffer.
//!
//! Owns the layout of OP_MSG and OP_REPLY answers: the header goes out first, the body is written
//! behind it in place, lengths, checksum and compression follow when it is complete.

use crate::compressed::{self, Compression};
use crate::compressor::Compressor;
use crate::header::{HEADER_BYTES, Header, OpCode, set_length};
use crate::op_msg::{self, MessageFlags};
use crate::op_reply;
use quire_bson::DocBuilder;

/// OP_REPLY's flags.
const QUERY_FAILURE: i32 = 1 << 1;
const AWAIT_CAPABLE: i32 = 1 << 3;

/// What an answer must know of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyTo {
    response_to: i32,
    form: Form,
    compressor: Option<Compressor>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Msg {
        checksum: bool,
    },
    Reply {
        flags: i32,
    },
    /// An OP_REPLY that is made of a cursor's documents, so many of which were answered before.
    Documents {
        starting_from: i32,
    },
}

impl ReplyTo {
    /// An OP_MSG answer, with a checksum when the request had one.
    pub fn msg(request_id: i32, request: MessageFlags, compressor: Option<Compressor>) -> ReplyTo {
        let checksum = request.contains(MessageFlags::CHECKSUM_PRESENT);
        ReplyTo { response_to: request_id, form: Form::Msg { checksum }, compressor }
    }

    /// An OP_REPLY answer.
    pub fn query(request_id: i32, compressor: Option<Compressor>) -> ReplyTo {
        let form = Form::Reply { flags: AWAIT_CAPABLE };
        ReplyTo { response_to: request_id, form, compressor }
    }

    /// An OP_REPLY with the documents of a cursor.
    pub(crate) fn documents(
        request_id: i32,
        starting_from: i32,
        compressor: Option<Compressor>,
    ) -> ReplyTo {
        ReplyTo { response_to: request_id, form: Form::Documents { starting_from }, compressor }
    }

    /// Whether the answer is to be compressed.
    pub fn is_compressed(self) -> bool {
        self.compressor.is_some()
    }

    /// The next answer of an exhaust stream answers the one before it.
    #[must_use]
    pub fn following(self, response_id: i32) -> ReplyTo {
        ReplyTo { response_to: response_id, ..self }
    }

    /// The same answer with OP_REPLY's failure flag; OP_MSG has none.
    pub(crate) fn failing(self) -> ReplyTo {
        match self.form {
            Form::Msg { .. } => self,
            Form::Reply { .. } | Form::Documents { .. } => {
                ReplyTo { form: Form::Reply { flags: QUERY_FAILURE }, ..self }
            }
        }
    }
}

/// A reply is longer than a message may be; the buffer is as it was before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("reply of {reply_bytes} bytes is longer than a message may be")]
pub struct ReplyTooLarge {
    pub reply_bytes: usize,
}

/// A reply whose body is being written. Between [`OpenReply::begin`] and [`OpenReply::finish`]
/// exactly one BSON document is appended to the buffer, unless it is to follow it.
#[derive(Debug)]
#[must_use = "a reply that is not finished has no length"]
pub struct OpenReply {
    start: usize,
    header: Header,
    flags: MessageFlags,
    /// The body's documents are to stand in its place; so many were answered before.
    unfolds: Option<i32>,
    compressor: Option<Compressor>,
}

impl OpenReply {
    /// Appends everything that stands before the body. `more_to_come` announces a further reply to
    /// the same request and means nothing in an OP_REPLY.
    pub fn begin(
        out: &mut Vec<u8>,
        reply_to: ReplyTo,
        response_id: i32,
        more_to_come: bool,
    ) -> OpenReply {
        let start = out.len();
        let op_code = match reply_to.form {
            Form::Msg { .. } => OpCode::Msg,
            Form::Reply { .. } | Form::Documents { .. } => OpCode::Reply,
        };
        let header = Header {
            message_bytes: 0,
            request_id: response_id,
            response_to: reply_to.response_to,
            op_code: op_code.number(),
        };
        header.write(out);
        let mut unfolds = None;
        let flags = match reply_to.form {
            Form::Msg { checksum } => {
                let flags = MessageFlags::NONE
                    .with(MessageFlags::CHECKSUM_PRESENT, checksum)
                    .with(MessageFlags::MORE_TO_COME, more_to_come);
                out.extend_from_slice(&flags.bits().to_le_bytes());
                out.push(0);
                flags
            }
            Form::Reply { flags } => {
                out.extend_from_slice(&flags.to_le_bytes());
                // cursor id 0, starting from 0, one document
                out.extend_from_slice(&[0; 12]);
                out.extend_from_slice(&1i32.to_le_bytes());
                MessageFlags::NONE
            }
            Form::Documents { starting_from } => {
                out.extend_from_slice(&[0; op_reply::PREFIX_BYTES]);
                unfolds = Some(starting_from);
                MessageFlags::NONE
            }
        };
        OpenReply { start, header, flags, unfolds, compressor: reply_to.compressor }
    }

    /// Whether the body goes out as it is, so that it may as well be sent from elsewhere.
    pub fn leaves_body_alone(&self) -> bool {
        let has_checksum = self.flags.contains(MessageFlags::CHECKSUM_PRESENT);
        self.compressor.is_none() && self.unfolds.is_none() && !has_checksum
    }

    /// Completes a reply whose body follows the buffer on the wire and does not stand in it; only for
    /// one that [`OpenReply::leaves_body_alone`].
    pub fn finish_before(
        self,
        out: &mut Vec<u8>,
        body_bytes: usize,
        message_bytes_max: usize,
    ) -> Result<(), ReplyTooLarge> {
        debug_assert!(self.leaves_body_alone(), "something is to be done with the body");
        let reply_bytes = out.len().saturating_sub(self.start).saturating_add(body_bytes);
        if reply_bytes > message_bytes_max {
            out.truncate(self.start);
            return Err(ReplyTooLarge { reply_bytes });
        }
        set_length(out, self.start, reply_bytes);
        Ok(())
    }

    /// Completes the reply. One that would be longer than `message_bytes_max` is taken out of the
    /// buffer again, so that an error can be answered instead. Gives what compression made of it.
    pub fn finish(
        self,
        out: &mut Vec<u8>,
        message_bytes_max: usize,
    ) -> Result<Option<Compression>, ReplyTooLarge> {
        let OpenReply { start, mut header, flags, unfolds, compressor } = self;
        if let Some(starting_from) = unfolds {
            op_reply::unfold(out, start.saturating_add(HEADER_BYTES), starting_from);
        }
        let reply_bytes = out.len().saturating_sub(start) + op_msg::checksum_bytes(flags);
        if reply_bytes > message_bytes_max {
            out.truncate(start);
            return Err(ReplyTooLarge { reply_bytes });
        }
        header.message_bytes = reply_bytes;
        set_length(out, start, reply_bytes);
        if flags.contains(MessageFlags::CHECKSUM_PRESENT) {
            op_msg::append_checksum(out, start);
        }
        Ok(compressor.and_then(|compressor| compressed::close(out, start, header, compressor)))
    }
}

/// Appends a whole reply whose body `fill` writes.
pub fn write_reply(
    out: &mut Vec<u8>,
    reply_to: ReplyTo,
    response_id: i32,
    message_bytes_max: usize,
    fill: impl FnOnce(&mut DocBuilder),
) -> Result<(), ReplyTooLarge> {
    let open = OpenReply::begin(out, reply_to, response_id, false);
    let mut builder = DocBuilder::in_buffer(std::mem::take(out));
    fill(&mut builder);
    *out = builder.finish_buffer();
    open.finish(out, message_bytes_max).map(|_| ())
}

#[cfg(test)]
mod tests;
