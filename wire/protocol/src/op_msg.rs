//! OP_MSG parsing: flags, sections and checksum. Validates every document in the message.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | flags |
//! | section kind 0 | the command document, exactly once |
//! | section kind 1 | int32 section length (including itself), name NUL, documents |
//! | 4, with `checksumPresent` | CRC-32C of all preceding bytes, including the header |

use crate::cursor::MessageCursor;
use crate::header::{HEADER_BYTES, i32_at};
use crate::violation::Violation;
use quire_errors::{Code, CommandError};
use std::ops::Range;

/// The flags of an OP_MSG. A receiver must reject unknown flags in bits 0 to 15, and may ignore
/// those in bits 16 to 31.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageFlags(u32);

impl MessageFlags {
    pub const NONE: MessageFlags = MessageFlags(0);
    pub const CHECKSUM_PRESENT: MessageFlags = MessageFlags(1);
    /// The sender will send another message without waiting for a reply.
    pub const MORE_TO_COME: MessageFlags = MessageFlags(1 << 1);
    /// The client accepts multiple replies to this request.
    pub const EXHAUST_ALLOWED: MessageFlags = MessageFlags(1 << 16);

    const REQUIRED: u32 = 0xFFFF;

    /// Parses the flag bits, rejecting unknown required bits.
    pub(crate) fn parse(bits: u32) -> Result<MessageFlags, Violation> {
        let known = MessageFlags::CHECKSUM_PRESENT.0 | MessageFlags::MORE_TO_COME.0;
        if bits & MessageFlags::REQUIRED & !known == 0 {
            Ok(MessageFlags(bits))
        } else {
            Err(Violation::IllegalFlags(bits))
        }
    }

    pub fn bits(self) -> u32 {
        self.0
    }

    pub fn contains(self, other: MessageFlags) -> bool {
        self.0 & other.0 == other.0
    }

    #[must_use]
    pub fn with(self, other: MessageFlags, wanted: bool) -> MessageFlags {
        if wanted { MessageFlags(self.0 | other.0) } else { self }
    }

    #[must_use]
    pub fn without(self, other: MessageFlags) -> MessageFlags {
        MessageFlags(self.0 & !other.0)
    }
}

const FLAGS_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 4;

/// Maximum number of document sequences in a message (`bulkWrite` uses two). A message with more
/// closes the connection.
const SEQUENCES_MAX: usize = 2;

/// A document sequence (section kind 1), as offsets into its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sequence {
    pub(crate) name: Range<usize>,
    pub(crate) documents: Range<usize>,
    pub(crate) count: usize,
}

/// The sections of a message, as offsets into it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sections {
    pub(crate) body: Range<usize>,
    pub(crate) sequences: Vec<Sequence>,
}

/// Why the sections of an OP_MSG could not be parsed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SectionError {
    Invalid(CommandError),
    Fatal(Violation),
}

impl From<CommandError> for SectionError {
    fn from(error: CommandError) -> SectionError {
        SectionError::Invalid(error)
    }
}

/// Parses the flags of a complete OP_MSG.
pub(crate) fn flags(message: &[u8]) -> Result<MessageFlags, Violation> {
    let bits = i32_at(message, HEADER_BYTES).ok_or(Violation::Truncated("OP_MSG"))?;
    MessageFlags::parse(bits.cast_unsigned())
}

/// Splits a complete OP_MSG into its sections. The checksum is verified only if `check` is true.
pub(crate) fn sections(
    message: &[u8],
    flags: MessageFlags,
    check: bool,
) -> Result<Sections, SectionError> {
    let contents = match flags.contains(MessageFlags::CHECKSUM_PRESENT) {
        true => without_checksum(message, check)?,
        false => message,
    };
    let mut cursor = MessageCursor::new(contents, HEADER_BYTES + FLAGS_BYTES);
    let mut body = None;
    let mut sequences = Vec::new();
    while !cursor.at_end() {
        match cursor.byte()? {
            0 if body.is_some() => {
                return Err(invalid_section(40430, "Multiple body sections in message"));
            }
            0 => body = Some(cursor.document()?),
            1 if sequences.len() >= SEQUENCES_MAX => {
                return Err(SectionError::Fatal(Violation::TooManySequences));
            }
            1 => sequences.push(sequence(contents, &mut cursor, &sequences)?),
            2 => {
                let message = "Unsupported Security Token provided";
                return Err(CommandError::new(Code::Unauthorized, message).into());
            }
            kind => return Err(invalid_section(40432, format!("Unknown section kind {kind}"))),
        }
    }
    let body = body.ok_or_else(|| invalid_section(40587, "OP_MSG messages must have a body"))?;
    Ok(Sections { body, sequences })
}

/// Parses a document sequence, rejecting a duplicate name.
fn sequence(
    message: &[u8],
    cursor: &mut MessageCursor<'_>,
    earlier: &[Sequence],
) -> Result<Sequence, SectionError> {
    let length = cursor.int32()?;
    let rest = usize::try_from(length).ok().and_then(|n| n.checked_sub(4)).ok_or_else(|| {
        let message = format!("document sequence of {length} bytes is too short");
        CommandError::new(Code::Overflow, message)
    })?;
    let mut part = cursor.part(rest)?;
    let name = part.cstring()?;
    let text = message.get(name.clone()).unwrap_or_default();
    if earlier.iter().any(|s| message.get(s.name.clone()) == Some(text)) {
        let text = String::from_utf8_lossy(text);
        return Err(invalid_section(40431, format!("Duplicate document sequence: {text}")));
    }
    let start = part.at();
    let mut count = 0;
    while !part.at_end() {
        part.document()?;
        count += 1;
    }
    Ok(Sequence { name, documents: start..part.at(), count })
}

/// Rejects a body field that has the same name as a document sequence.
pub(crate) fn reject_duplicate_field(
    message: &[u8],
    sequences: &[Sequence],
    field: &[u8],
) -> Result<(), CommandError> {
    if !sequences.iter().any(|sequence| message.get(sequence.name.clone()) == Some(field)) {
        return Ok(());
    }
    let name = String::from_utf8_lossy(field);
    let text = format!("Duplicate field between body and document sequence {name}");
    Err(CommandError::location(40433, text))
}

/// Returns the message without its checksum, which is verified if `check` is true.
fn without_checksum(message: &[u8], check: bool) -> Result<&[u8], SectionError> {
    let split = message.len().saturating_sub(CHECKSUM_BYTES);
    if split <= HEADER_BYTES + FLAGS_BYTES {
        let text = "Invalid message size for an OpMsg containing a checksum";
        return Err(invalid_section(51252, text));
    }
    let (contents, checksum) = message.split_at(split);
    if !check || crc32c::crc32c(contents).to_le_bytes() == checksum {
        Ok(contents)
    } else {
        Err(SectionError::Fatal(Violation::Checksum))
    }
}

/// Appends the checksum of the message at `start`, whose length field must be final.
pub(crate) fn append_checksum(out: &mut Vec<u8>, start: usize) {
    let checksum = crc32c::crc32c(out.get(start..).unwrap_or_default());
    out.extend_from_slice(&checksum.to_le_bytes());
}

/// Returns the number of bytes that [`append_checksum`] will add.
pub(crate) fn checksum_bytes(flags: MessageFlags) -> usize {
    if flags.contains(MessageFlags::CHECKSUM_PRESENT) { CHECKSUM_BYTES } else { 0 }
}

fn invalid_section(number: i32, message: impl Into<String>) -> SectionError {
    SectionError::Invalid(CommandError::location(number, message))
}
