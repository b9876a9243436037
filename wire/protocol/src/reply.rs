//! Encodes OP_MSG and OP_REPLY responses into the connection's send buffer.
//!
//! The body is written in place after the header. Length, checksum and compression are applied once
//! it is complete.

use crate::compressed::{self, Compression};
use crate::compressor::Compressor;
use crate::header::{HEADER_BYTES, Header, OpCode, set_length};
use crate::op_msg::{self, MessageFlags};
use crate::op_reply;
use quire_bson::DocBuilder;

const QUERY_FAILURE: i32 = 1 << 1;
const AWAIT_CAPABLE: i32 = 1 << 3;

/// The properties of a request that determine how its reply is encoded.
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
    /// An OP_REPLY holding a cursor batch; `starting_from` counts the documents already returned.
    Documents {
        starting_from: i32,
    },
}

impl ReplyTo {
    /// Selects an OP_MSG reply, with a checksum if the request had one.
    pub fn msg(request_id: i32, request: MessageFlags, compressor: Option<Compressor>) -> ReplyTo {
        let checksum = request.contains(MessageFlags::CHECKSUM_PRESENT);
        ReplyTo { response_to: request_id, form: Form::Msg { checksum }, compressor }
    }

    /// Selects an OP_REPLY with one document.
    pub fn query(request_id: i32, compressor: Option<Compressor>) -> ReplyTo {
        let form = Form::Reply { flags: AWAIT_CAPABLE };
        ReplyTo { response_to: request_id, form, compressor }
    }

    pub(crate) fn documents(
        request_id: i32,
        starting_from: i32,
        compressor: Option<Compressor>,
    ) -> ReplyTo {
        ReplyTo { response_to: request_id, form: Form::Documents { starting_from }, compressor }
    }

    pub fn is_compressed(self) -> bool {
        self.compressor.is_some()
    }

    #[must_use]
    pub fn without_compression(self) -> ReplyTo {
        ReplyTo { compressor: None, ..self }
    }

    /// Returns the `ReplyTo` for the next reply of an exhaust stream, given the previous reply's
    /// id.
    #[must_use]
    pub fn next_in_stream(self, response_id: i32) -> ReplyTo {
        ReplyTo { response_to: response_id, ..self }
    }

    /// Sets the `QueryFailure` flag of an OP_REPLY. No effect on OP_MSG.
    pub(crate) fn with_query_failure(self) -> ReplyTo {
        match self.form {
            Form::Msg { .. } => self,
            Form::Reply { .. } | Form::Documents { .. } => {
                ReplyTo { form: Form::Reply { flags: QUERY_FAILURE }, ..self }
            }
        }
    }
}

/// A reply exceeded the message size limit and was removed from the buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("reply of {reply_bytes} bytes exceeds the maximum message size")]
pub struct ReplyTooLarge {
    pub reply_bytes: usize,
}

/// A reply under construction. The caller appends exactly one BSON document between starting and
/// finishing it, unless the body is sent separately.
#[derive(Debug)]
#[must_use = "an unfinished reply has no length field"]
pub struct OpenReply {
    start: usize,
    header: Header,
    flags: MessageFlags,
    /// If set, the body is rewritten as a legacy cursor batch with this `startingFrom`.
    legacy_starting_from: Option<i32>,
    compressor: Option<Compressor>,
}

impl OpenReply {
    /// Appends the header and the fields that precede the body. `more_to_come` signals a further
    /// reply to the same request and is ignored for OP_REPLY.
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
        let mut legacy_starting_from = None;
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
                // The OP_REPLY fields for a command reply: cursor id 0, starting from 0, one
                // document.
                out.extend_from_slice(&[0; 12]);
                out.extend_from_slice(&1i32.to_le_bytes());
                MessageFlags::NONE
            }
            Form::Documents { starting_from } => {
                out.extend_from_slice(&[0; op_reply::PREFIX_BYTES]);
                legacy_starting_from = Some(starting_from);
                MessageFlags::NONE
            }
        };
        OpenReply { start, header, flags, legacy_starting_from, compressor: reply_to.compressor }
    }

    /// Returns whether the body is sent unmodified (no compression, checksum or legacy rewrite), so
    /// that it can be sent from a separate buffer.
    pub fn is_body_verbatim(&self) -> bool {
        let has_checksum = self.flags.contains(MessageFlags::CHECKSUM_PRESENT);
        self.compressor.is_none() && self.legacy_starting_from.is_none() && !has_checksum
    }

    /// Completes a reply whose body is sent from a separate buffer. Valid only if the body needs no
    /// compression, checksum or legacy rewrite.
    pub fn finish_with_external_body(
        self,
        out: &mut Vec<u8>,
        body_bytes: usize,
        message_bytes_max: usize,
    ) -> Result<(), ReplyTooLarge> {
        debug_assert!(
            self.is_body_verbatim(),
            "the reply body cannot be sent separately if it needs compression, a checksum or \
             rewriting"
        );
        let reply_bytes = out.len().saturating_sub(self.start).saturating_add(body_bytes);
        if reply_bytes > message_bytes_max {
            out.truncate(self.start);
            return Err(ReplyTooLarge { reply_bytes });
        }
        set_length(out, self.start, reply_bytes);
        Ok(())
    }

    /// Completes the reply and returns the compression statistics. An oversized reply is removed
    /// from the buffer, so that the caller can send an error instead.
    pub fn finish(
        self,
        out: &mut Vec<u8>,
        message_bytes_max: usize,
    ) -> Result<Option<Compression>, ReplyTooLarge> {
        let OpenReply { start, mut header, flags, legacy_starting_from, compressor } = self;
        if let Some(starting_from) = legacy_starting_from {
            op_reply::rewrite_response(out, start.saturating_add(HEADER_BYTES), starting_from);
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
        Ok(compressor.and_then(|compressor| {
            compressed::compress_message(out, start, header, compressor, header.message_bytes)
        }))
    }
}

/// Appends a complete reply whose body is written by `fill`.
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
