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
mod greeting;
mod header;
mod limits;
mod old;
mod op_msg;
mod op_query;
mod op_reply;
mod rejection;
mod reply;
mod request;
mod violation;

pub use client::{ClientReply, MsgRequest, QueryRequest, ReplyFault, compress};
pub use compressed::{Compression, announced_bytes};
pub use compressor::{Compressor, Compressors};
pub use decode::decode;
pub use frame::{FrameBuffer, FrameProgress, progress};
pub use greeting::{TELLING_BYTES, begins_tls};
pub use header::{HEADER_BYTES, Header, MESSAGE_BYTES_MAX, OpCode};
pub use limits::DecodeLimits;
pub use op_msg::MessageFlags;
pub use rejection::{HTTP_ANSWER, MessageRefusal, Rejected};
pub use reply::{OpenReply, ReplyTo, ReplyTooLarge, write_reply};
pub use request::{DocumentSequence, Request, RequestKind, SequenceDocuments};
pub use violation::Violation;
