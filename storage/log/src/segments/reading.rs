//! Buffered sequential reading of segment files.
//!
//! Memory use is bounded by the chunk size or one frame, independent of the file's length.

use super::files::SegmentFile;
use super::format::{ALIGN, FrameHead, is_zero};
use std::io;

const PIECE: usize = 256 << 10;

pub(super) struct Pieces<'a> {
    file: &'a dyn SegmentFile,
    length: u64,
    /// File offset of the buffered bytes.
    start: u64,
    held: Vec<u8>,
}

impl<'a> Pieces<'a> {
    pub(super) fn new(file: &'a dyn SegmentFile, length: u64) -> Pieces<'a> {
        Pieces { file, length, start: 0, held: Vec::new() }
    }

    /// Returns `bytes` bytes at `offset`, or `None` if the file is too short.
    pub(super) fn get(&mut self, offset: usize, bytes: usize) -> io::Result<Option<&[u8]>> {
        let offset = offset as u64;
        let left = self.length.saturating_sub(offset);
        if (bytes as u64) > left {
            return Ok(None);
        }
        let held_end = self.start + self.held.len() as u64;
        if offset < self.start || offset + bytes as u64 > held_end {
            let piece = usize::try_from(left).unwrap_or(usize::MAX).min(PIECE.max(bytes));
            self.held.resize(piece, 0);
            self.file.read_at(offset, &mut self.held)?;
            self.start = offset;
        }
        let from = usize::try_from(offset - self.start).unwrap_or(usize::MAX);
        Ok(self.held.get(from..from.saturating_add(bytes)))
    }
}

/// Non-zero data found after the end of the log.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TrailingBytes {
    /// Offset just past the last non-zero byte, if any.
    pub(super) end: Option<usize>,
    /// Numbers of the valid frame headers found there.
    pub(super) frames: Vec<u64>,
}

/// Maximum number of trailing frames reported; more would not change the diagnosis.
const FRAMES_MAX: usize = 4;

/// Scans a file from `offset` to its end for non-zero data.
pub(super) fn remains(pieces: &mut Pieces<'_>, offset: usize) -> io::Result<TrailingBytes> {
    let mut found = TrailingBytes::default();
    let mut at = offset;
    while let Some(block) = pieces.get(at, ALIGN)? {
        if !is_zero(block)
            && let Some(last) = block.iter().rposition(|byte| *byte != 0)
        {
            found.end = Some(at + last + 1);
            let head = FrameHead::read(block).ok().flatten();
            if found.frames.len() < FRAMES_MAX {
                found.frames.extend(head.map(|head| head.number));
            }
        }
        at += ALIGN;
    }
    Ok(found)
}
