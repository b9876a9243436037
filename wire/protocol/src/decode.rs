//! Decodes a wire message into a request, or rejects it.
//!
//! Checks run in this order: length, compression, op code, flags and checksum, sections, `$db`.

use crate::compressed::Compression;
use crate::compressor::Compressor;
use crate::header::{Header, OpCode};
use crate::legacy::{self, Translated};
use crate::limits::DecodeLimits;
use crate::op_msg::{self, MessageFlags, SectionError, Sections};
use crate::op_query::{self, LegacyQuery};
use crate::rejection::{MessageRejection, Rejected};
use crate::reply::ReplyTo;
use crate::request::{Request, RequestKind};
use crate::violation::Violation;
use crate::{compressed, op_reply};
use quire_bson::{RawDoc, RawValue, fields};
use quire_errors::{CommandError, Result as CommandResult};
use std::ops::Range;

/// Decodes one complete message, as returned by [`crate::FrameBuffer`].
pub fn decode(message: Vec<u8>, limits: DecodeLimits) -> Result<Request, Rejected> {
    decode_with_buffer(message, limits, Vec::new())
}

/// Like [`decode`], but decompresses into `buffer`, which grows if it is too small.
pub fn decode_with_buffer(
    message: Vec<u8>,
    limits: DecodeLimits,
    buffer: Vec<u8>,
) -> Result<Request, Rejected> {
    let header = checked_header(&message, limits)?;
    if header.op_code == OpCode::Compressed.number() {
        let (message, compression) =
            compressed::decompress_message(&message, header, limits, buffer)?;
        let header = checked_header(&message, limits)?;
        decode_plain(message, header, Some(compression), limits)
    } else {
        decode_plain(message, header, None, limits)
    }
}

impl Request {
    /// Returns the next `getMore` of a legacy exhaust cursor, or `None` after the last batch. Its
    /// request id is `response_id`, which the client expects in the next `responseTo`.
    pub fn next_exhaust_request(&self, answer: RawDoc<'_>, response_id: i32) -> Option<Request> {
        let RequestKind::Documents { exhaust: true, returned } = self.kind else { return None };
        let (id, documents) = op_reply::batch(answer).filter(|(id, _)| *id != 0)?;
        let names = ["find", "collection"].into_iter();
        let collection = names.filter_map(|name| self.body().get(name)?.as_str()).next()?;
        let batch_size = self.body().get("batchSize");
        let message =
            legacy::exhaust_get_more(self.database(), collection, id, batch_size, response_id);
        let mut next = decode(message, DecodeLimits::default()).ok()?;
        let count = i32::try_from(documents.iter().count()).unwrap_or(i32::MAX);
        next.kind =
            RequestKind::Documents { exhaust: true, returned: returned.saturating_add(count) };
        (next.secondary_ok, next.compression) = (true, self.compression);
        Some(next)
    }
}

/// Parses the header and checks that its length field matches the message.
fn checked_header(message: &[u8], limits: DecodeLimits) -> Result<Header, Violation> {
    let header = Header::parse(message, limits.message_bytes_max)?;
    header.filter(|header| header.message_bytes == message.len()).ok_or(Violation::Length {
        length: i32::try_from(message.len()).unwrap_or(i32::MAX),
        message_bytes_max: limits.message_bytes_max,
    })
}

fn decode_plain(
    message: Vec<u8>,
    header: Header,
    compression: Option<Compression>,
    limits: DecodeLimits,
) -> Result<Request, Rejected> {
    let op_code = OpCode::from_number(header.op_code).ok_or(Violation::OpCode(header.op_code))?;
    match op_code {
        OpCode::GetMore
        | OpCode::Insert
        | OpCode::Update
        | OpCode::Delete
        | OpCode::KillCursors
            if limits.legacy_op_codes =>
        {
            decode_legacy(&message, header, op_code, compression, limits)
        }
        OpCode::Msg => decode_msg(message, header, compression, limits.checksums),
        OpCode::Query => decode_query(message, header, compression, limits),
        OpCode::GetMore => {
            let reply_to = ReplyTo::query(header.request_id, compressor(compression));
            Err(Rejected::WithReply(MessageRejection::query_failure(reply_to, "OP_GET_MORE")))
        }
        OpCode::Insert => Err(Violation::LegacyOpCode("OP_INSERT").into()),
        OpCode::Update => Err(Violation::LegacyOpCode("OP_UPDATE").into()),
        OpCode::Delete => Err(Violation::LegacyOpCode("OP_DELETE").into()),
        OpCode::KillCursors => Err(Violation::LegacyOpCode("OP_KILL_CURSORS").into()),
        OpCode::Compressed => Err(Violation::NestedCompression.into()),
        OpCode::Reply => Err(Violation::OpCode(header.op_code).into()),
    }
}

fn compressor(compression: Option<Compression>) -> Option<Compressor> {
    compression.map(|compression| compression.compressor)
}

fn decode_msg(
    message: Vec<u8>,
    header: Header,
    compression: Option<Compression>,
    checksums: bool,
) -> Result<Request, Rejected> {
    let sent = op_msg::flags(&message)?;
    let flags = if checksums { sent } else { sent.without(MessageFlags::CHECKSUM_PRESENT) };
    let reject = |error| {
        let reply_to = ReplyTo::msg(header.request_id, flags, compressor(compression));
        let wanted = !flags.contains(MessageFlags::MORE_TO_COME);
        Rejected::WithReply(MessageRejection::command(wanted.then_some(reply_to), error))
    };
    let sections = op_msg::sections(&message, sent, checksums).map_err(|fault| match fault {
        SectionError::Invalid(error) => reject(error),
        SectionError::Fatal(violation) => Rejected::Closed(violation),
    })?;
    let database = database(&message, &sections).map_err(reject)?;
    Ok(Request {
        request_id: header.request_id,
        kind: RequestKind::Msg,
        flags,
        secondary_ok: false,
        body: sections.body,
        database,
        sequences: sections.sequences,
        compression,
        message,
    })
}

fn decode_query(
    message: Vec<u8>,
    header: Header,
    compression: Option<Compression>,
    limits: DecodeLimits,
) -> Result<Request, Rejected> {
    let reply_to = ReplyTo::query(header.request_id, compressor(compression));
    let query = op_query::parse(&message, limits.legacy_op_codes)
        .map_err(|error| Rejected::WithReply(MessageRejection::command(Some(reply_to), error)))?;
    match query {
        LegacyQuery::Collection if limits.legacy_op_codes => {
            decode_legacy(&message, header, OpCode::Query, compression, limits)
        }
        LegacyQuery::Collection => {
            Err(Rejected::WithReply(MessageRejection::query_failure(reply_to, "OP_QUERY")))
        }
        LegacyQuery::Command(command) => Ok(Request {
            request_id: header.request_id,
            kind: RequestKind::Query,
            flags: MessageFlags::NONE,
            secondary_ok: command.secondary_ok,
            body: command.body,
            database: command.database,
            sequences: Vec::new(),
            compression,
            message,
        }),
    }
}

/// Decodes a message with a legacy op code by translating it to OP_MSG.
fn decode_legacy(
    message: &[u8],
    header: Header,
    op_code: OpCode,
    compression: Option<Compression>,
    limits: DecodeLimits,
) -> Result<Request, Rejected> {
    let reply_to = ReplyTo::query(header.request_id, compressor(compression));
    let reject = |error| {
        let rejection = MessageRejection::failed_query(reply_to, error);
        Rejected::WithReply(if legacy::is_unanswered(op_code) {
            rejection.without_reply()
        } else {
            rejection
        })
    };
    let translated = legacy::translate(message, header, op_code).map_err(reject)?;
    let header = checked_header(&translated.message, limits)?;
    let request = decode_msg(translated.message, header, compression, false)?;
    let Translated { kind, secondary_ok, .. } = translated;
    Ok(Request { kind, secondary_ok, ..request })
}

/// Returns the byte range of the value of `$db`, which must be a string and occur once. The same
/// pass rejects body fields that duplicate a document sequence.
fn database(message: &[u8], sections: &Sections) -> CommandResult<Range<usize>> {
    let Sections { body, sequences } = sections;
    let document = RawDoc::from_validated(message.get(body.clone()).unwrap_or_default());
    let mut at = body.start + 4;
    let mut found = None;
    for field in document.iter() {
        let value_at = at + 1 + field.key_bytes().len() + 1;
        at = value_at + field.value_bytes().len();
        op_msg::reject_duplicate_field(message, sequences, field.key_bytes())?;
        if field.key_bytes() != b"$db" {
            continue;
        }
        if found.is_some() {
            return Err(fields::duplicate("$db"));
        }
        let RawValue::String(text) = field.value() else {
            let type_name = field.value().type_name();
            let message = format!("wrong type for field ($db) {type_name} != string");
            return Err(CommandError::location(13111, message));
        };
        found = Some(value_at + 4..value_at + 4 + text.len());
    }
    found.ok_or_else(|| CommandError::location(40571, "OP_MSG requests require a $db argument"))
}

#[cfg(test)]
pub(crate) mod tests;
