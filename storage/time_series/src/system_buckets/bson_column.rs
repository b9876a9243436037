//! Decoder for BSON columns, the compressed format of MongoDB's time series buckets.
//!
//! A column yields one optional value per measurement, and is a sequence of these blocks:
//!
//! | control byte | contents |
//! |---|---|
//! | 0 | end of the column |
//! | a BSON type | a literal value with an empty field name |
//! | 0x80 to 0xDF | Simple-8b words holding deltas from the previous value |
//! | 0xF0 to 0xF2 | interleaved documents with the same structure |

mod delta_stream;
mod interleaved;
mod simple8b;

use super::unpack::UnpackBudget;
use delta_stream::DeltaStream;
use quire_bson::validate::{DEPTH_MAX, validate};
use quire_bson::{DocBuf, DocBuilder, DocumentLimits};
use quire_errors::{CommandError, Result};

/// Maximum measurements per bucket. MongoDB writes at most 1000 by default.
const VALUES_MAX: usize = 1 << 16;

/// Bytes counted against the unpacking memory limit for each value, in addition to its data.
/// Run-length encoding can produce thousands of empty values from a few bytes.
const VALUE_BYTES: usize = 8;

pub(super) const LIMITS: DocumentLimits =
    DocumentLimits { bytes_max: 64 << 20, depth_max: DEPTH_MAX };

pub(super) struct ColumnValues<'l> {
    values: DocBuilder,
    /// Number of measurements decoded so far, including those with no value in this column.
    count: usize,
    pub(super) budget: &'l mut UnpackBudget,
}

impl ColumnValues<'_> {
    /// Appends the next measurement's value as BSON type and bytes; `None` if it is missing.
    pub(super) fn put(&mut self, value: Option<(u8, &[u8])>) -> Result<()> {
        (self.budget.checkpoint)()?;
        if self.count >= VALUES_MAX {
            return Err(invalid_column());
        }
        self.budget.spend(VALUE_BYTES)?;
        if let Some((tag, bytes)) = value {
            self.budget.spend(bytes.len())?;
            self.values.append_raw(self.count.to_string().as_bytes(), tag, bytes);
        }
        self.count += 1;
        Ok(())
    }
}

/// Decompresses a column into the version 1 bucket format: a document keyed by measurement index.
pub(super) fn decompress(column: &[u8], budget: &mut UnpackBudget) -> Result<DocBuf> {
    let mut values = ColumnValues { values: DocBuilder::new(), count: 0, budget };
    let (mut rest, mut track) = (column, DeltaStream::default());
    loop {
        let (&control, tail) = rest.split_first().ok_or_else(invalid_column)?;
        match control {
            0 if tail.is_empty() => break,
            interleaved::PLAIN_ARRAYS..=interleaved::WHOLE_ARRAYS => {
                rest = tail;
                track = DeltaStream::after(interleaved::read(control, &mut rest, &mut values)?);
            }
            _ => {
                track.load(&mut rest)?;
                while track.advance()? {
                    values.put(track.value())?;
                }
            }
        }
    }
    let values = values.values.finish();
    // Validate the decoded column, because its literal values were copied from the input unchecked.
    validate(values.as_bytes(), LIMITS).map_err(|_| invalid_column())?;
    Ok(values)
}

pub(super) fn invalid_column() -> CommandError {
    CommandError::bad_value("invalid compressed column in time series bucket")
}

#[cfg(test)]
mod tests;
