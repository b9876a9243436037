//! A file as a line of records: a row of a pipeline and its sort key each.
//!
//! Owns their form, `length | checksum | key length | key | row`, numbers in 32 bits with the little
//! end first. The checksum covers what is behind it: a disk may be damaged, and nobody may take for a
//! document what is none.

use super::SpillFile;
use crate::document::row::PipelineRow;
use quire_errors::{CommandError, Result};
use std::ops::Range;

/// Length and checksum.
const HEADER_BYTES: usize = 8;
const NUMBER_BYTES: usize = 4;

/// What is gathered before it is written.
const WRITTEN_BYTES: usize = 256 << 10;

const RELEASED_BYTES_MIN: u64 = 1 << 20;

/// Writes records behind each other.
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

    /// Where the next record will stand.
    pub(super) fn position(&self) -> u64 {
        self.written.saturating_add(self.buffer.len() as u64)
    }

    /// What is written already, for those who read it meanwhile.
    pub(super) fn file(&self) -> &dyn SpillFile {
        self.file.as_ref()
    }

    pub(super) fn file_mut(&mut self) -> &mut dyn SpillFile {
        self.file.as_mut()
    }

    /// Writes what is gathered, and keeps no memory for more.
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

/// Appends a record to what will be written.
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
        .map_err(|_| CommandError::internal("a document is too long for a temporary file"))?;
    Ok(count.to_le_bytes())
}

/// Reads the records of a part of a file. It has the current one at hand from [`RecordReader::load`]
/// until it goes on or rests.
pub(super) struct RecordReader {
    /// Where the current record stands, and where the part ends.
    rest: Range<u64>,
    /// The disk space of the part is released up to here.
    released: u64,
    /// What was read, from the current record on.
    buffer: Vec<u8>,
    start: usize,
    /// Key and row of the current record, within what was read from it on.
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

    /// Has the current record at hand; false when there is none. Reads `ahead` bytes at once.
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
            return Err(damaged());
        }
        let key_end = HEADER_BYTES + key_end;
        self.current = Some((HEADER_BYTES + NUMBER_BYTES..key_end, key_end..end));
        Ok(true)
    }

    /// The first bytes from the current record on.
    fn bytes(&mut self, file: &dyn SpillFile, wanted: usize, ahead: usize) -> Result<&[u8]> {
        let there = self.buffer.len().saturating_sub(self.start);
        if there < wanted {
            let left = usize::try_from(self.rest.end.saturating_sub(self.rest.start));
            let left = left.unwrap_or(usize::MAX);
            if wanted > left {
                return Err(damaged());
            }
            self.buffer.drain(..self.start);
            self.start = 0;
            let missing = wanted.max(ahead).min(left).saturating_sub(there);
            self.buffer.reserve_exact(missing);
            let at = self.rest.start.saturating_add(there as u64);
            file.read(at, missing, &mut self.buffer)?;
        }
        self.buffer.get(self.start..self.start.saturating_add(wanted)).ok_or_else(damaged)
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

    /// Goes on to the next record.
    pub(super) fn advance(&mut self) {
        let Some((_, row)) = self.current.take() else { return };
        self.start = self.start.saturating_add(row.end);
        self.rest.start = self.rest.start.saturating_add(row.end as u64);
    }

    /// Frees the disk space of the records before the current one, once that is worth a system call.
    pub(super) fn release_consumed(&mut self, file: &mut dyn SpillFile) {
        if self.rest.start.saturating_sub(self.released) >= RELEASED_BYTES_MIN {
            file.release(self.released..self.rest.start);
            self.released = self.rest.start;
        }
    }

    /// More was written behind its part.
    pub(super) fn extend(&mut self, end: u64) {
        self.rest.end = end;
    }

    /// Keeps its place alone.
    pub(super) fn rest(&mut self) {
        *self = RecordReader { released: self.released, ..RecordReader::new(self.rest.clone()) };
    }
}

fn number_at(bytes: &[u8], at: usize) -> u32 {
    let number = bytes.get(at..).and_then(|rest| rest.first_chunk());
    number.map_or(0, |bytes| u32::from_le_bytes(*bytes))
}

fn damaged() -> CommandError {
    CommandError::internal("a temporary file of a query is damaged")
}
