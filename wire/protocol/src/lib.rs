//! MongoDB's wire protocol without I/O: decodes bytes into a [`Request`] and encodes replies.
//!
//! All lengths, flags, checksums and BSON documents are validated once, here. No input causes a
//! panic, an endless loop, or an allocation beyond the message size limit.
//!
//! ```text
//! socket -> FrameBuffer -> decode() -> Request -> (commands) -> OpenReply -> socket
//!                             |
//!                             +-> invalid content:    error reply, connection stays open
//!                             +-> protocol violation: connection is closed
//! ```

mod client;
mod compressed;
mod compressor;
mod cursor;
mod decode;
mod frame;
mod header;
mod legacy;
mod limits;
mod op_msg;
mod op_query;
mod op_reply;
mod rejection;
mod reply;
mod request;
mod tls_detection;
mod violation;

pub use client::{ClientReply, MsgRequest, QueryRequest, ReplyDecodeError, compress};
pub use compressed::{Compression, decompression_buffer_bytes, uncompressed_size};
pub use compressor::{Compressor, Compressors};
pub use decode::{decode, decode_with_buffer};
pub use frame::{FrameBuffer, FrameProgress, progress};
pub use header::{HEADER_BYTES, Header, MESSAGE_BYTES_MAX, OpCode};
pub use limits::DecodeLimits;
pub use op_msg::MessageFlags;
pub use rejection::{HTTP_RESPONSE, MessageRejection, Rejected};
pub use reply::{OpenReply, ReplyTo, ReplyTooLarge, write_reply};
pub use request::{DocumentSequence, Request, RequestKind, SequenceDocuments};
pub use tls_detection::{TLS_PROBE_BYTES, is_tls_handshake};
pub use violation::Violation;
