//! OP_COMPRESSED: wire protocol compression.
//!
//! The declared uncompressed size is checked before anything is allocated, to guard against
//! decompression bombs.
//!
//! | offset | field |
//! |---|---|
//! | 16 | int32 op code of the inner message |
//! | 20 | int32 uncompressed size, without the header |
//! | 24 | byte, compressor id |
//! | 25 | compressed bytes |

use crate::compressor::Compressor;
use crate::header::{HEADER_BYTES, Header, OpCode, i32_at};
use crate::limits::DecodeLimits;
use crate::violation::Violation;

/// Offset of the compressed bytes in a message.
const PAYLOAD_OFFSET: usize = HEADER_BYTES + 9;

/// The compressor of a message and its sizes before and after compression, excluding headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compression {
    pub compressor: Compressor,
    pub plain_bytes: usize,
    pub compressed_bytes: usize,
}

/// Returns the declared uncompressed size of a message, as an estimate of the decoding work.
pub fn uncompressed_size(message: &[u8]) -> usize {
    let is_compressed = i32_at(message, HEADER_BYTES - 4) == Some(OpCode::Compressed.number());
    let plain = i32_at(message, HEADER_BYTES + 4).filter(|_| is_compressed);
    plain.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(message.len())
}

/// Returns the capacity of the buffer for `plain_bytes` of decompressed content. It has one extra byte, to detect
/// data that expands to more than its declared size.
pub fn decompression_buffer_bytes(plain_bytes: usize) -> usize {
    plain_bytes.saturating_add(HEADER_BYTES + 1)
}

/// Decompresses an OP_COMPRESSED message into `out`, and returns the inner message with a reconstructed header.
pub(crate) fn decompress_message(
    message: &[u8],
    outer: Header,
    limits: DecodeLimits,
    mut out: Vec<u8>,
) -> Result<(Vec<u8>, Compression), Violation> {
    let truncated = Violation::Truncated("OP_COMPRESSED");
    let (Some(op_code), Some(claimed), Some(&id), Some(payload)) = (
        i32_at(message, HEADER_BYTES),
        i32_at(message, HEADER_BYTES + 4),
        message.get(PAYLOAD_OFFSET - 1),
        message.get(PAYLOAD_OFFSET..),
    ) else {
        return Err(truncated);
    };
    if op_code == OpCode::Compressed.number() {
        return Err(Violation::NestedCompression);
    }
    let compressor = Compressor::from_id(id)
        .filter(|&compressor| limits.compressors.contains(compressor))
        .ok_or(Violation::Compressor(id))?;
    let length = usize::try_from(claimed)
        .ok()
        .filter(|&n| n <= limits.message_bytes_max.saturating_sub(HEADER_BYTES))
        .ok_or(Violation::DecompressedLength(claimed))?;
    let broken = Violation::Decompression { claimed: length };
    if !compressor.can_expand_to(payload.len(), length) {
        return Err(broken);
    }
    let inner = Header { message_bytes: HEADER_BYTES + length, op_code, ..outer };
    out.clear();
    out.reserve_exact(decompression_buffer_bytes(length));
    inner.write(&mut out);
    compressor.decompress(payload, &mut out, length).ok_or(broken)?;
    Ok((out, Compression { compressor, plain_bytes: length, compressed_bytes: payload.len() }))
}

/// Compresses the message at `out[start..]` in place. Returns `None` and leaves it unchanged unless
/// the result is shorter than `bytes_limit`.
pub(crate) fn compress_message(
    out: &mut Vec<u8>,
    start: usize,
    header: Header,
    compressor: Compressor,
    bytes_limit: usize,
) -> Option<Compression> {
    let payload = out.get(start.saturating_add(HEADER_BYTES)..).unwrap_or_default();
    let plain_bytes = payload.len();
    let announced = i32::try_from(plain_bytes).ok()?;
    let compressed = compressor.compress(payload)?;
    let message_bytes = PAYLOAD_OFFSET + compressed.len();
    if message_bytes >= bytes_limit {
        return None;
    }
    out.truncate(start);
    Header { message_bytes, op_code: OpCode::Compressed.number(), ..header }.write(out);
    out.extend_from_slice(&header.op_code.to_le_bytes());
    out.extend_from_slice(&announced.to_le_bytes());
    out.push(compressor.id());
    out.extend_from_slice(&compressed);
    Some(Compression { compressor, plain_bytes, compressed_bytes: compressed.len() })
}

#[cfg(test)]
mod tests;
