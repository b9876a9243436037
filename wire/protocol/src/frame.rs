//! Message framing: splits a connection's byte stream into messages.
//!
//! The receive buffer grows with the bytes received, not with the declared length, so idle peers
//! that declare 48 MB use almost no memory.

use crate::header::{HEADER_BYTES, message_length};
use crate::rejection::MessageRejection;
use crate::tls_detection::is_tls_handshake;
use crate::violation::Violation;
use quire_errors::CommandError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameProgress {
    /// The first message is incomplete by at least this many bytes.
    Missing(usize),
    /// The first message is complete and has this length.
    Complete(usize),
}

/// Returns whether `received` starts with a complete message.
pub fn progress(received: &[u8], message_bytes_max: usize) -> Result<FrameProgress, Violation> {
    Ok(match message_length(received, message_bytes_max)? {
        None => FrameProgress::Missing(HEADER_BYTES.saturating_sub(received.len())),
        Some(length) if length > received.len() => FrameProgress::Missing(length - received.len()),
        Some(length) => FrameProgress::Complete(length),
    })
}

/// Initial buffer capacity, enough for a handshake.
const FIRST_READ_BYTES: usize = 512;

const READ_BYTES_MIN: usize = 4 * 1024;

/// The capacity that a message gets for its declared length alone.
const DECLARED_BYTES_MAX: usize = 20 * 1024;

/// Limits the size of reused buffers.
const READ_BYTES_MAX: usize = 64 * 1024;

/// The receive buffer of one connection.
///
/// Without pipelining, nothing is copied or allocated: the caller takes the buffer as the message
/// and gives it back with [`FrameBuffer::recycle`].
#[derive(Debug, Default)]
pub struct FrameBuffer {
    bytes: Vec<u8>,
    /// Offset of the first unconsumed message.
    start: usize,
    spare: Vec<u8>,
    /// The number of bytes that must still be read and discarded from a message that was rejected
    /// for lack of memory.
    skipped: usize,
    /// Whether a complete message has been received. TLS detection applies only before the first
    /// one.
    has_seen_message: bool,
}

impl FrameBuffer {
    pub fn new() -> FrameBuffer {
        FrameBuffer::default()
    }

    /// Returns the buffer, with spare capacity for the next socket read. The caller must only
    /// append.
    pub fn read_buffer(&mut self) -> &mut Vec<u8> {
        if self.bytes.capacity() == 0 {
            self.bytes = std::mem::take(&mut self.spare);
        }
        if self.start > 0 {
            self.bytes.drain(..self.start);
            self.start = 0;
        }
        // While a long message arrives, the buffer at most doubles. Spare capacity is not free, because
        // the allocator reuses pages that are already resident.
        let missing = match progress(&self.bytes, usize::MAX) {
            _ if self.skipped > 0 => self.skipped,
            Ok(FrameProgress::Missing(missing)) => missing,
            Ok(FrameProgress::Complete(_)) | Err(_) => READ_BYTES_MIN,
        };
        if self.bytes.capacity() == 0 && missing <= FIRST_READ_BYTES {
            self.bytes.reserve_exact(FIRST_READ_BYTES);
        } else if self.bytes.capacity() - self.bytes.len() < missing.min(READ_BYTES_MIN) {
            let received = self.bytes.len();
            let ahead_max = match DECLARED_BYTES_MAX.saturating_sub(received) {
                declared if declared >= READ_BYTES_MIN => declared,
                _ => received,
            };
            self.bytes.reserve_exact(missing.clamp(READ_BYTES_MIN, ahead_max));
        }
        &mut self.bytes
    }

    /// Removes and returns the next message, if it is complete.
    pub fn next_message(&mut self, message_bytes_max: usize) -> Result<Option<Vec<u8>>, Violation> {
        if self.skipped > 0 {
            self.discard_skipped();
        }
        let received = self.bytes.get(self.start..).unwrap_or_default();
        if !self.has_seen_message {
            // The first bytes of a TLS handshake can look like a valid message length.
            match is_tls_handshake(received) {
                Some(false) => {}
                Some(true) => return Err(Violation::Tls),
                None => return Ok(None),
            }
        }
        let length = match progress(received, message_bytes_max)? {
            FrameProgress::Missing(_) => return Ok(None),
            FrameProgress::Complete(length) => length,
        };
        self.has_seen_message = true;
        if self.start == 0 && length == self.bytes.len() {
            return Ok(Some(std::mem::replace(&mut self.bytes, std::mem::take(&mut self.spare))));
        }

        // Keep only the bytes after a long message, so that they do not pin its buffer.
        if self.start == 0 && length > READ_BYTES_MIN.max(self.bytes.len() - length) {
            let rest = self.bytes.split_off(length);
            return Ok(Some(std::mem::replace(&mut self.bytes, rest)));
        }

        // Copy a short message out, so that each byte is copied once, however many messages one
        // socket read returned.
        let mut message = std::mem::take(&mut self.spare);
        message.extend_from_slice(received.get(..length).unwrap_or_default());
        self.start += length;
        if self.start == self.bytes.len() {
            self.bytes.clear();
            self.start = 0;
        }
        Ok(Some(message))
    }

    /// Discards the partly received message, including bytes yet to arrive, when there is no memory
    /// for it. Returns the error reply to send, or `None` if the connection must be closed instead.
    pub fn skip_message(&mut self, error: CommandError) -> Option<MessageRejection> {
        let received = self.bytes.get(self.start..).unwrap_or_default();
        let rejection = MessageRejection::for_partial_message(received, error)?;
        let length = message_length(received, usize::MAX).ok()??;
        self.skipped = length.saturating_sub(received.len());
        self.bytes = Vec::new();
        self.start = 0;
        Some(rejection)
    }

    fn discard_skipped(&mut self) {
        let here = self.skipped.min(self.pending_bytes());
        self.skipped -= here;
        self.start += here;
        if self.start == self.bytes.len() {
            self.bytes.clear();
            self.start = 0;
        }
    }

    /// Returns the number of received bytes not yet consumed.
    pub fn pending_bytes(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Returns a processed message's buffer for reuse. Large buffers are dropped.
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= READ_BYTES_MAX && self.spare.capacity() < buffer.capacity() {
            buffer.clear();
            self.spare = buffer;
        }
    }

    /// Releases spare capacity, for idle connections.
    pub fn shrink(&mut self) {
        self.spare = Vec::new();
        self.bytes.drain(..self.start);
        self.start = 0;
        self.bytes.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests;
