//! Wire protocol violations.

use quire_errors::Code;

/// A protocol violation, which closes the connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    #[error("message length {length} is outside the allowed range of 16 to {message_bytes_max}")]
    Length { length: i32, message_bytes_max: usize },
    #[error("received an HTTP request on the native driver port")]
    Http,
    #[error("SSL handshake received but server is started without SSL support")]
    Tls,
    #[error("Message type {0} is not supported.")]
    OpCode(i32),
    #[error("{0} is no longer supported")]
    LegacyOpCode(&'static str),
    #[error("{0} message is too short for its fixed fields")]
    Truncated(&'static str),
    #[error("Message contains illegal flags value: Ob{0:032b}")]
    IllegalFlags(u32),
    #[error("Too many document sequences in OP_MSG")]
    TooManySequences,
    #[error("OP_MSG checksum does not match contents")]
    Checksum,
    #[error("Compression algorithm specified in message is not available: {0}")]
    Compressor(u8),
    #[error("Decompressed message would be larger than maximum message size: {0}")]
    DecompressedLength(i32),
    #[error(
        "compressed data is corrupt, has too many blocks, or does not match its declared size of {claimed} bytes"
    )]
    Decompression { claimed: usize },
    #[error("nested OP_COMPRESSED messages are not allowed")]
    NestedCompression,
}

impl Violation {
    /// Returns the error code to log.
    pub fn code(&self) -> Code {
        match self {
            Violation::IllegalFlags(_) => Code::IllegalOpMsgFlag,
            Violation::TooManySequences => Code::TooManyDocumentSequences,
            Violation::Checksum => Code::ChecksumMismatch,
            Violation::Tls => Code::SSLHandshakeFailed,
            Violation::Compressor(_) => Code::InternalError,
            Violation::DecompressedLength(_) | Violation::Decompression { .. } => Code::BadValue,
            Violation::Length { .. }
            | Violation::Http
            | Violation::OpCode(_)
            | Violation::LegacyOpCode(_)
            | Violation::Truncated(_)
            | Violation::NestedCompression => Code::ProtocolError,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Violation;

    #[test]
    fn illegal_flags_are_formatted_in_binary() {
        let text = Violation::IllegalFlags(0b101).to_string();
        assert_eq!(
            text,
            "Message contains illegal flags value: Ob00000000000000000000000000000101"
        );
    }
}
