//! The client side of the wire protocol: encodes requests and decodes replies.
//!
//! Used by replica set members, migrations, tests and benchmarks. Replies are validated as strictly
//! as requests.

use crate::compressed;
use crate::compressor::Compressor;
use crate::cursor::MessageCursor;
use crate::header::{HEADER_BYTES, Header, MESSAGE_BYTES_MAX, OpCode, i32_at, set_length};
use crate::limits::DecodeLimits;
use crate::op_msg::{self, MessageFlags, SectionError};
use crate::violation::Violation;
use quire_bson::{DocBuilder, DocumentLimits, RawDoc, shell_value, validate};
use quire_errors::CommandError;
use std::ops::Range;

const QUOTED_ID_BYTES_MAX: usize = 1024;

/// An OP_MSG request to encode.
#[derive(Clone, Copy, Debug)]
pub struct MsgRequest<'a> {
    pub request_id: i32,
    /// With [`MessageFlags::CHECKSUM_PRESENT`] a checksum is appended.
    pub flags: MessageFlags,
    /// The command document, including `$db`.
    pub body: RawDoc<'a>,
    pub sequences: &'a [(&'a str, &'a [RawDoc<'a>])],
}

impl MsgRequest<'_> {
    pub fn write(&self, out: &mut Vec<u8>) {
        let start = out.len();
        header(self.request_id, OpCode::Msg).write(out);
        out.extend_from_slice(&self.flags.bits().to_le_bytes());
        out.push(0);
        out.extend_from_slice(self.body.as_bytes());
        for (name, documents) in self.sequences {
            out.push(1);
            let section = out.len();
            out.extend_from_slice(&[0; 4]);
            out.extend_from_slice(name.as_bytes());
            out.push(0);
            for document in *documents {
                out.extend_from_slice(document.as_bytes());
            }
            let section_bytes = out.len() - section;
            set_length(out, section, section_bytes);
        }
        let message_bytes = out.len() - start + op_msg::checksum_bytes(self.flags);
        set_length(out, start, message_bytes);
        if self.flags.contains(MessageFlags::CHECKSUM_PRESENT) {
            op_msg::append_checksum(out, start);
        }
    }
}

/// An OP_QUERY command to encode, as used in legacy handshakes.
#[derive(Clone, Copy, Debug)]
pub struct QueryRequest<'a> {
    pub request_id: i32,
    pub flags: i32,
    /// The namespace of the command: `<database>.$cmd`.
    pub namespace: &'a str,
    pub number_to_return: i32,
    pub body: RawDoc<'a>,
}

impl QueryRequest<'_> {
    pub fn write(&self, out: &mut Vec<u8>) {
        let start = out.len();
        header(self.request_id, OpCode::Query).write(out);
        out.extend_from_slice(&self.flags.to_le_bytes());
        out.extend_from_slice(self.namespace.as_bytes());
        out.push(0);
        out.extend_from_slice(&0i32.to_le_bytes());
        out.extend_from_slice(&self.number_to_return.to_le_bytes());
        out.extend_from_slice(self.body.as_bytes());
        let message_bytes = out.len() - start;
        set_length(out, start, message_bytes);
    }
}

fn header(request_id: i32, op_code: OpCode) -> Header {
    Header { message_bytes: 0, request_id, response_to: 0, op_code: op_code.number() }
}

/// Compresses the message at `out[start..]` in place. It may grow, but a server compresses its
/// reply only if the request was compressed.
pub fn compress(out: &mut Vec<u8>, start: usize, compressor: Compressor) {
    let message = out.get(start..).unwrap_or_default();
    if let Ok(Some(header)) = Header::parse(message, usize::MAX) {
        compressed::compress_message(out, start, header, compressor, MESSAGE_BYTES_MAX);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplyDecodeError {
    #[error(transparent)]
    Violation(#[from] Violation),
    #[error("invalid reply: {0}")]
    Invalid(#[from] CommandError),
    #[error("invalid document with _id {id}: {error}")]
    Document { id: String, error: CommandError },
}

impl ReplyDecodeError {
    fn in_sections(fault: SectionError, message: &[u8]) -> ReplyDecodeError {
        match (fault, invalid_document_id(message)) {
            (SectionError::Fatal(violation), _) => ReplyDecodeError::Violation(violation),
            (SectionError::Invalid(error), None) => ReplyDecodeError::Invalid(error),
            (SectionError::Invalid(error), Some(id)) => ReplyDecodeError::Document { id, error },
        }
    }
}

/// Returns the `_id` of the first invalid document in the cursor batch of an invalid OP_MSG. This
/// only looks up fields, which does not recurse and tolerates malformed bytes.
fn invalid_document_id(message: &[u8]) -> Option<String> {
    // The body follows the flags and the section kind.
    let body = message.get(HEADER_BYTES + 5..)?;
    let body = body.get(..usize::try_from(i32_at(body, 0)?).ok()?)?;
    let cursor = RawDoc::from_validated(body).get("cursor")?.as_document()?;
    let batch = cursor.get("firstBatch").or_else(|| cursor.get("nextBatch"))?.as_array()?;

    let limits = DocumentLimits::default();
    let invalid = batch.iter().find(|item| validate(item.value_bytes(), limits).is_err())?;
    let id = invalid.value().as_document()?.iter().find(|field| field.key_bytes() == b"_id")?;

    // Validate the `_id` by itself before formatting it.
    let mut only_id = DocBuilder::new();
    only_id.append_element(id);
    let only_id = only_id.finish();
    let limits = DocumentLimits { bytes_max: QUOTED_ID_BYTES_MAX, ..limits };
    validate(only_id.as_bytes(), limits).ok()?.get("_id").map(shell_value)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientReply {
    message: Vec<u8>,
    header: Header,
    flags: u32,
    body: Range<usize>,
    compressor: Option<Compressor>,
}

impl ClientReply {
    /// Decodes a complete OP_MSG or OP_REPLY message, which may be compressed.
    pub fn decode(message: Vec<u8>, limits: DecodeLimits) -> Result<ClientReply, ReplyDecodeError> {
        let outer = parse_header(&message, limits)?;
        let (message, compressor) = if outer.op_code == OpCode::Compressed.number() {
            let (inner, compression) =
                compressed::decompress_message(&message, outer, limits, Vec::new())?;
            (inner, Some(compression.compressor))
        } else {
            (message, None)
        };
        let header = parse_header(&message, limits)?;
        let (flags, body) = match OpCode::from_number(header.op_code) {
            Some(OpCode::Msg) => {
                let flags = op_msg::flags(&message)?;
                let sections = op_msg::sections(&message, flags, true)
                    .map_err(|fault| ReplyDecodeError::in_sections(fault, &message))?;
                (flags.bits(), sections.body)
            }
            Some(OpCode::Reply) => op_reply(&message)?,
            _ => return Err(Violation::OpCode(header.op_code).into()),
        };
        Ok(ClientReply { message, header, flags, body, compressor })
    }

    pub fn header(&self) -> Header {
        self.header
    }

    /// Returns the flag bits of the OP_MSG or OP_REPLY.
    pub fn flags(&self) -> u32 {
        self.flags
    }

    /// Returns whether the server will send another reply to the same request.
    pub fn more_to_come(&self) -> bool {
        self.header.op_code == OpCode::Msg.number()
            && self.flags & MessageFlags::MORE_TO_COME.bits() != 0
    }

    pub fn body(&self) -> RawDoc<'_> {
        RawDoc::from_validated(self.message.get(self.body.clone()).unwrap_or_default())
    }

    pub fn compressor(&self) -> Option<Compressor> {
        self.compressor
    }
}

fn parse_header(message: &[u8], limits: DecodeLimits) -> Result<Header, Violation> {
    let header = Header::parse(message, limits.message_bytes_max)?;
    header
        .filter(|header| header.message_bytes == message.len())
        .ok_or(Violation::Truncated("reply"))
}

/// Returns the flags and the byte range of the first document of an OP_REPLY.
fn op_reply(message: &[u8]) -> Result<(u32, Range<usize>), ReplyDecodeError> {
    let flags = i32_at(message, HEADER_BYTES).ok_or(Violation::Truncated("OP_REPLY"))?;
    // Skip `responseFlags`, `cursorID`, `startingFrom` and `numberReturned`.
    let mut cursor = MessageCursor::new(message, HEADER_BYTES + 20);
    Ok((flags.cast_unsigned(), cursor.document()?))
}
