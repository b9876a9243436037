//! Per-connection limits on incoming messages.

use crate::compressor::Compressors;
use crate::header::MESSAGE_BYTES_MAX;

/// The messages that a connection accepts. Unauthenticated connections get stricter limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodeLimits {
    /// Maximum message size including the header, both before and after decompression.
    pub message_bytes_max: usize,
    pub compressors: Compressors,
    /// Whether request checksums are verified and replies carry one. Otherwise checksums are
    /// ignored.
    pub checksums: bool,
    /// Whether op codes older than OP_MSG are supported. Otherwise only handshake commands may use
    /// OP_QUERY.
    pub legacy_op_codes: bool,
}

impl DecodeLimits {
    /// Returns limits without compression, which would let a short message cause much work.
    pub fn unauthenticated(message_bytes_max: usize) -> DecodeLimits {
        DecodeLimits {
            message_bytes_max,
            compressors: Compressors::NONE,
            ..DecodeLimits::default()
        }
    }
}

impl Default for DecodeLimits {
    fn default() -> DecodeLimits {
        DecodeLimits {
            message_bytes_max: MESSAGE_BYTES_MAX,
            compressors: Compressors::ALL,
            checksums: true,
            legacy_op_codes: false,
        }
    }
}
