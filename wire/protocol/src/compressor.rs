//! Wire protocol compressors: ids, names and codecs.
//!
//! Decompression succeeds only if the output has exactly the declared length. A codec cannot be
//! interrupted, so its time per byte must be small for any input.

mod zstd_frames;

use miniz_oxide::deflate::compress_to_vec_zlib;
use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::{DecompressorOxide, decompress, inflate_flags};

/// The fastest level. The default one can take five seconds for one reply.
const ZLIB_LEVEL: u8 = 1;

/// A wire protocol compressor. The discriminant is its id in OP_COMPRESSED.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Compressor {
    /// No compression. For tests; offered only if configured explicitly.
    Noop = 0,
    Snappy = 1,
    Zlib = 2,
    Zstd = 3,
}

/// Commands that are never compressed, because they carry secrets or precede compression
/// negotiation.
const NEVER_COMPRESSED: &[&str] = &[
    "hello",
    "isMaster",
    "ismaster",
    "saslStart",
    "saslContinue",
    "getnonce",
    "authenticate",
    "createUser",
    "updateUser",
    "copydbSaslStart",
    "copydbgetnonce",
    "copydb",
];

impl Compressor {
    const ALL: [Compressor; 4] =
        [Compressor::Noop, Compressor::Snappy, Compressor::Zlib, Compressor::Zstd];

    pub fn from_id(id: u8) -> Option<Compressor> {
        Compressor::ALL.into_iter().find(|compressor| compressor.id() == id)
    }

    /// Looks up a compressor by the name used in `hello`.
    pub fn from_name(name: &str) -> Option<Compressor> {
        Compressor::ALL.into_iter().find(|compressor| compressor.name() == name)
    }

    pub fn id(self) -> u8 {
        self as u8
    }

    pub fn name(self) -> &'static str {
        match self {
            Compressor::Noop => "noop",
            Compressor::Snappy => "snappy",
            Compressor::Zlib => "zlib",
            Compressor::Zstd => "zstd",
        }
    }

    /// Returns false for commands whose requests and replies must not be compressed.
    pub fn allows_command(command: &str) -> bool {
        !NEVER_COMPRESSED.contains(&command)
    }

    /// Checks that the declared decompressed size is possible, before memory is allocated for it.
    pub(crate) fn can_expand_to(self, input: usize, output: usize) -> bool {
        // At most, Snappy expands 3 bytes to 64, and deflate expands 2 bits to 258 bytes. Zstandard
        // has no such bound, but its output buffer uses no memory until it is written.
        let ratio_max = match self {
            Compressor::Noop => 1,
            Compressor::Snappy => 22,
            Compressor::Zlib => 1_032,
            Compressor::Zstd => usize::MAX,
        };
        output <= input.saturating_mul(ratio_max)
    }

    pub(crate) fn compress(self, input: &[u8]) -> Option<Vec<u8>> {
        match self {
            Compressor::Noop => Some(input.to_vec()),
            Compressor::Snappy => snap::raw::Encoder::new().compress_vec(input).ok(),
            Compressor::Zlib => Some(compress_to_vec_zlib(input, ZLIB_LEVEL)),
            Compressor::Zstd => zstd::bulk::compress(input, zstd::DEFAULT_COMPRESSION_LEVEL).ok(),
        }
    }

    /// Decompresses `input` onto the end of `out`. Returns `None` unless the output is exactly
    /// `length` bytes.
    pub(crate) fn decompress(self, input: &[u8], out: &mut Vec<u8>, length: usize) -> Option<()> {
        let start = out.len();
        match self {
            Compressor::Noop => out.extend_from_slice(input),
            Compressor::Snappy => decompress_snappy(input, out, length)?,
            Compressor::Zlib => decompress_zlib(input, out, length)?,
            Compressor::Zstd => decompress_zstd(input, out, length)?,
        }
        (out.len() == start.checked_add(length)?).then_some(())
    }
}

fn decompress_snappy(input: &[u8], out: &mut Vec<u8>, length: usize) -> Option<()> {
    if snap::raw::decompress_len(input).ok()? != length {
        return None;
    }
    let start = out.len();
    out.resize(start.checked_add(length)?, 0);
    let written = snap::raw::Decoder::new().decompress(input, out.get_mut(start..)?).ok()?;
    (written == length).then_some(())
}

/// Returns how many blocks may produce `length` bytes. A block of a few bytes can make the decoder spend
/// microseconds on its code tables. Real encoders put tens of kilobytes into each.
fn blocks_max(length: usize) -> usize {
    16 + length / 512
}

fn decompress_zlib(input: &[u8], out: &mut Vec<u8>, length: usize) -> Option<()> {
    const FLAGS: u32 = inflate_flags::TINFL_FLAG_PARSE_ZLIB_HEADER
        | inflate_flags::TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF
        | inflate_flags::TINFL_FLAG_STOP_ON_BLOCK_BOUNDARY;

    let start = out.len();
    out.resize(start.checked_add(length)?, 0);
    let output = out.get_mut(start..)?;

    let mut codec = DecompressorOxide::new();
    let mut unread = input;
    let mut position = 0;
    for _ in 0..blocks_max(length) {
        let (status, read, written) = decompress(&mut codec, unread, output, position, FLAGS);
        unread = unread.get(read..)?;
        position += written;
        match status {
            TINFLStatus::BlockBoundary => {}
            TINFLStatus::Done if unread.is_empty() && position == length => return Some(()),
            _ => return None,
        }
    }
    None
}

fn decompress_zstd(input: &[u8], out: &mut Vec<u8>, length: usize) -> Option<()> {
    if zstd_frames::count_blocks(input)? > blocks_max(length) {
        return None;
    }

    let start = out.len();
    out.reserve_exact(length);
    let mut writer = std::io::Cursor::new(out);
    writer.set_position(u64::try_from(start).ok()?);
    let mut codec = zstd::bulk::Decompressor::new().ok()?;
    codec.decompress_to_buffer(input, &mut writer).ok()?;
    Some(())
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compressors(u8);

impl Compressors {
    pub const NONE: Compressors = Compressors(0);
    pub const ALL: Compressors = Compressors(0b1111);

    pub fn contains(self, compressor: Compressor) -> bool {
        self.0 & (1 << compressor.id()) != 0
    }
}

impl FromIterator<Compressor> for Compressors {
    fn from_iter<I: IntoIterator<Item = Compressor>>(compressors: I) -> Compressors {
        compressors
            .into_iter()
            .fold(Compressors::NONE, |set, compressor| Compressors(set.0 | (1 << compressor.id())))
    }
}

#[cfg(test)]
mod tests;
