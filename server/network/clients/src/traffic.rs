//! Connection and network traffic counters for `serverStatus`.
//!
//! Bytes are counted both as sent on the wire and uncompressed.

use quire_protocol::{Compression, Compressor, HEADER_BYTES};
use quire_request::host::{CodecBytes, CompressionCounts, NetworkCounts};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The process's connection, request and byte counters.
#[derive(Debug, Default)]
pub struct Traffic {
    pub current: AtomicU64,
    pub created: AtomicU64,
    pub rejected: AtomicU64,
    pub active: AtomicU64,
    /// Connections over the limit, kept open while the server checks whether the client is a
    /// replica set member.
    pub(crate) undecided: AtomicU64,
    requests: AtomicU64,
    received: Bytes,
    sent: Bytes,
    compressors: [Codec; 4],
}

#[derive(Debug, Default)]
struct Bytes {
    on_the_wire: AtomicU64,
    plain: AtomicU64,
}

/// The input and output byte counts of one wire compressor.
#[derive(Debug, Default)]
struct Codec {
    compressed: Flow,
    decompressed: Flow,
}

#[derive(Debug, Default)]
struct Flow {
    input: AtomicU64,
    output: AtomicU64,
}

impl Flow {
    fn add(&self, input: usize, output: usize) {
        self.input.fetch_add(input as u64, Ordering::Relaxed);
        self.output.fetch_add(output as u64, Ordering::Relaxed);
    }

    fn counts(&self) -> CodecBytes {
        let (input, output) = (&self.input, &self.output);
        CodecBytes {
            bytes_in: input.load(Ordering::Relaxed),
            bytes_out: output.load(Ordering::Relaxed),
        }
    }
}

impl Traffic {
    /// Counts a request as active until the guard is dropped.
    pub(crate) fn begin(self: Arc<Self>) -> Active {
        self.active.fetch_add(1, Ordering::Relaxed);
        Active(self)
    }

    pub(crate) fn received(&self, bytes: usize, compression: Option<Compression>) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.received.on_the_wire.fetch_add(bytes as u64, Ordering::Relaxed);
        self.received.plain.fetch_add(plain_bytes(bytes, compression), Ordering::Relaxed);
        if let Some((codec, output)) =
            compression.and_then(|output| Some((self.codec(output)?, output)))
        {
            codec.decompressed.add(output.compressed_bytes, output.plain_bytes);
        }
    }

    /// Counts a reply that has been encoded for sending.
    pub(crate) fn wrote(&self, bytes: usize, compression: Option<Compression>) {
        self.sent.plain.fetch_add(plain_bytes(bytes, compression), Ordering::Relaxed);
        if let Some((codec, output)) =
            compression.and_then(|output| Some((self.codec(output)?, output)))
        {
            codec.compressed.add(output.plain_bytes, output.compressed_bytes);
        }
    }

    pub(crate) fn sent(&self, bytes: usize) {
        self.sent.on_the_wire.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn codec(&self, compression: Compression) -> Option<&Codec> {
        self.compressors.get(usize::from(compression.compressor.id()))
    }

    pub fn network(&self) -> NetworkCounts {
        NetworkCounts {
            bytes_in: self.received.plain.load(Ordering::Relaxed),
            bytes_out: self.sent.plain.load(Ordering::Relaxed),
            physical_bytes_in: self.received.on_the_wire.load(Ordering::Relaxed),
            physical_bytes_out: self.sent.on_the_wire.load(Ordering::Relaxed),
            requests: self.requests.load(Ordering::Relaxed),
        }
    }

    pub fn compression(&self, name: &str) -> CompressionCounts {
        let compressor = Compressor::from_name(name);
        let codec = compressor.and_then(|found| self.compressors.get(usize::from(found.id())));
        codec.map_or_else(CompressionCounts::default, |codec| CompressionCounts {
            compressed: codec.compressed.counts(),
            decompressed: codec.decompressed.counts(),
        })
    }
}

fn plain_bytes(bytes: usize, compression: Option<Compression>) -> u64 {
    compression.map_or(bytes, |output| output.plain_bytes.saturating_add(HEADER_BYTES)) as u64
}

pub(crate) struct Active(Arc<Traffic>);

impl Drop for Active {
    fn drop(&mut self) {
        self.0.active.fetch_sub(1, Ordering::Relaxed);
    }
}
