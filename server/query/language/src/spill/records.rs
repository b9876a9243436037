//! The record format of spill files: a pipeline row with its sort key.
//!
//! Each record is `length | checksum | key length | key | row`, with little-endian 32-bit numbers.
//! The CRC-32C covers everything after it, so corrupt bytes are never interpreted as BSON.

use super::SpillFile;
use crate::document::row::PipelineRow;
use quire_errors::{CommandError, Result};
use std::ops::Range;

const HEADER_BYTES: usize = 8;
const NUMBER_BYTES: usize = 4;

const WRITTEN_BYTES: usize = 256 << 10;

const RELEASED_BYTES_MIN: u64 = 1 << 20;

/// Appends records to a spill file through a buffer.
pub(super) struct RecordWriter {
    file: Box<dyn SpillFile>,
    buffer: Vec<u8>,
    written: u64,
}

impl RecordWriter {
    pub(super) fn new(file: Box<dyn SpillFile>) -> RecordWriter {
        RecordWriter { file, buffer: Vec::new(), written: 0 }
    }

    pub(super) fn put(&mut self, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
        append_record(&mut self.buffer, key, row)?;
        if self.buffer.len() >= WRITTEN_BYTES { self.flush() } else { Ok(()) }
    }

    /// Returns the offset of the next record.
    pub(super) fn position(&self) -> u64 {
        self.written.saturating_add(self.buffer.len() as u64)
    }

    /// Returns the file, for reading records that have already been flushed.
    pub(super) fn file(&self) -> &dyn SpillFile {
        self.file.as_ref()
    }

    pub(super) fn file_mut(&mut self) -> &mut dyn SpillFile {
        self.file.as_mut()
    }

    /// Writes the buffer to the file and frees it.
    pub(super) fn flush(&mut self) -> Result<()> {
        let buffer = std::mem::take(&mut self.buffer);
        self.file.append(&buffer)?;
        self.written = self.written.saturating_add(buffer.len() as u64);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Box<dyn SpillFile>> {
        self.flush()?;
        Ok(self.file)
    }
}

pub(super) fn append_record(buffer: &mut Vec<u8>, key: &[u8], row: PipelineRow<'_>) -> Result<()> {
    let [doc, meta] = row.parts();
    let key_bytes = number(key.len())?;
    let content: [&[u8]; 4] = [&key_bytes, key, doc, meta];
    let length = number(content.iter().map(|part| part.len()).sum())?;
    let checksum = content.iter().fold(0, |sum, part| crc32c::crc32c_append(sum, part));
    let header: [&[u8]; 2] = [&length, &checksum.to_le_bytes()];
    for part in header.into_iter().chain(content) {
        buffer.extend_from_slice(part);
    }
    Ok(())
}

fn number(count: usize) -> Result<[u8; NUMBER_BYTES]> {
    let count = u32::try_from(count)
        .map_err(|_| CommandError::internal("a document is too large for a spill file"))?;
    Ok(count.to_le_bytes())
}

/// Reads the records in one range of a file. The current record is available from
/// [`RecordReader::load`] until the reader advances or goes idle.
pub(super) struct RecordReader {
    /// The unread file range, starting at the current record.
    rest: Range<u64>,
    /// The offset up to which disk space has been released.
    released: u64,
    /// Buffered bytes; the current record begins at `start`.
    buffer: Vec<u8>,
    start: usize,
    /// The key and row ranges of the current record, relative to `start`.
    current: Option<(Range<usize>, Range<usize>)>,
}

impl RecordReader {
    pub(super) fn new(part: Range<u64>) -> RecordReader {
        RecordReader {
            released: part.start,
            rest: part,
            buffer: Vec::new(),
            start: 0,
            current: None,
        }
    }

    /// Loads the current record, reading ahead in the file. Returns false if none are left.
    pub(super) fn load(&mut self, file: &dyn SpillFile, ahead: usize) -> Result<bool> {
        if self.current.is_some() {
            return Ok(true);
        }
        if self.rest.is_empty() {
            return Ok(false);
        }
        let header = self.bytes(file, HEADER_BYTES, ahead)?;
        let (length, checksum) = (number_at(header, 0), number_at(header, NUMBER_BYTES));
        let end = HEADER_BYTES.saturating_add(length as usize);
        let record = self.bytes(file, end, ahead)?;
        let content = record.get(HEADER_BYTES..).unwrap_or_default();
        let key_end = NUMBER_BYTES.saturating_add(number_at(content, 0) as usize);
        if crc32c::crc32c(content) != checksum || key_end > content.len() {
            return Err(corrupt_error());
        }
        let key_end = HEADER_BYTES + key_end;
        self.current = Some((HEADER_BYTES + NUMBER_BYTES..key_end, key_end..end));
        Ok(true)
    }

    /// Returns the first bytes of the current record, reading from the file if necessary.
    fn bytes(&mut self, file: &dyn SpillFile, wanted: usize, ahead: usize) -> Result<&[u8]> {
        let buffered = self.buffer.len().saturating_sub(self.start);
        if buffered < wanted {
            let left = usize::try_from(self.rest.end.saturating_sub(self.rest.start));
            let left = left.unwrap_or(usize::MAX);
            if wanted > left {
                return Err(corrupt_error());
            }
            self.buffer.drain(..self.start);
            self.start = 0;
            let missing = wanted.max(ahead).min(left).saturating_sub(buffered);
            self.buffer.reserve_exact(missing);
            let at = self.rest.start.saturating_add(buffered as u64);
            file.read(at, missing, &mut self.buffer)?;
        }
        self.buffer.get(self.start..self.start.saturating_add(wanted)).ok_or_else(corrupt_error)
    }

    pub(super) fn key(&self) -> &[u8] {
        self.part(|(key, _)| key)
    }

    pub(super) fn row(&self) -> PipelineRow<'_> {
        PipelineRow::of_parts(self.part(|(_, row)| row))
    }

    fn part(&self, pick: impl FnOnce(&(Range<usize>, Range<usize>)) -> &Range<usize>) -> &[u8] {
        let part = self.current.as_ref().map(pick).cloned().unwrap_or_default();
        let record = self.buffer.get(self.start..).unwrap_or_default();
        record.get(part).unwrap_or_default()
    }

    pub(super) fn advance(&mut self) {
        let Some((_, row)) = self.current.take() else { return };
        self.start = self.start.saturating_add(row.end);
        self.rest.start = self.rest.start.saturating_add(row.end as u64);
    }

    /// Frees the disk space of consumed records, once enough has accumulated to justify a system
    /// call.
    pub(super) fn release_consumed(&mut self, file: &mut dyn SpillFile) {
        if self.rest.start.saturating_sub(self.released) >= RELEASED_BYTES_MIN {
            file.release(self.released..self.rest.start);
            self.released = self.rest.start;
        }
    }

    /// Extends the file range that this reader covers, after more records have been written.
    pub(super) fn extend(&mut self, end: u64) {
        self.rest.end = end;
    }

    /// Frees the read buffer, keeping only the file offset at which to continue.
    pub(super) fn rest(&mut self) {
        *self = RecordReader { released: self.released, ..RecordReader::new(self.rest.clone()) };
    }
}

fn number_at(bytes: &[u8], at: usize) -> u32 {
    let number = bytes.get(at..).and_then(|rest| rest.first_chunk());
    number.map_or(0, |bytes| u32::from_le_bytes(*bytes))
}

fn corrupt_error() -> CommandError {
    CommandError::internal("a query spill file is corrupt")
}
