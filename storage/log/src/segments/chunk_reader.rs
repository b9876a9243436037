//! Buffered sequential reading of segment files.
//!
//! Memory use is bounded by the chunk size or one frame, independent of the file's length.

use super::files::SegmentFile;
use super::format::{ALIGN, FrameHeader, is_zero};
use std::io;

const CHUNK_BYTES: usize = 256 << 10;

pub(super) struct ChunkReader<'a> {
    file: &'a dyn SegmentFile,
    length: u64,
    start: u64,
    buffer: Vec<u8>,
}

impl<'a> ChunkReader<'a> {
    pub(super) fn new(file: &'a dyn SegmentFile, length: u64) -> ChunkReader<'a> {
        ChunkReader { file, length, start: 0, buffer: Vec::new() }
    }

    /// Returns the requested bytes, or `None` if the file is too short.
    pub(super) fn get(&mut self, offset: usize, bytes: usize) -> io::Result<Option<&[u8]>> {
        let offset = offset as u64;
        let left = self.length.saturating_sub(offset);
        if (bytes as u64) > left {
            return Ok(None);
        }
        let buffer_end = self.start + self.buffer.len() as u64;
        if offset < self.start || offset + bytes as u64 > buffer_end {
            let chunk_bytes =
                usize::try_from(left).unwrap_or(usize::MAX).min(CHUNK_BYTES.max(bytes));
            self.buffer.resize(chunk_bytes, 0);
            self.file.read_at(offset, &mut self.buffer)?;
            self.start = offset;
        }
        let from = usize::try_from(offset - self.start).unwrap_or(usize::MAX);
        Ok(self.buffer.get(from..from.saturating_add(bytes)))
    }
}

/// Non-zero data found after the end of the log.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TrailingBytes {
    /// Offset just past the last non-zero byte, if any.
    pub(super) end: Option<usize>,
    /// Sequence numbers of the valid frame headers found after the end of the log.
    pub(super) frames: Vec<u64>,
}

/// Maximum number of trailing frames to report. A few are enough to diagnose corruption.
const FRAMES_MAX: usize = 4;

/// Scans a file from `offset` to its end for non-zero data.
pub(super) fn scan_trailing_bytes(
    reader: &mut ChunkReader<'_>,
    offset: usize,
) -> io::Result<TrailingBytes> {
    let mut found = TrailingBytes::default();
    let mut at = offset;
    while let Some(block) = reader.get(at, ALIGN)? {
        if !is_zero(block)
            && let Some(last) = block.iter().rposition(|byte| *byte != 0)
        {
            found.end = Some(at + last + 1);
            let head = FrameHeader::read(block).ok().flatten();
            if found.frames.len() < FRAMES_MAX {
                found.frames.extend(head.map(|head| head.number));
            }
        }
        at += ALIGN;
    }
    Ok(found)
}
