//! The compressed columns of MongoDB's buckets, as `mongodump` writes them.
//!
//! Owns reading them. A column is a sequence of these, and gives a value, or none, for each measurement:
//!
//! | first byte | what follows |
//! |---|---|
//! | 0 | nothing: it is the end |
//! | type of a value | the value, behind an empty name |
//! | 0x80 to 0xDF | words of small numbers ([`super::numbers`]): by how much each value is more than the one before ([`super::track`]) |
//! | 0xF0 to 0xF2 | documents that are alike ([`super::objects`]) |

use super::objects;
use super::track::Track;
use super::unpacking::Allowance;
use quire_bson::validate::{DEPTH_MAX, validate};
use quire_bson::{DocBuf, DocBuilder, DocumentLimits};
use quire_errors::{CommandError, Result};
use quire_query::interruption::checkpoint;

/// More measurements are in no bucket. MongoDB puts a thousand into one.
const VALUES_MAX: usize = 1 << 16;

/// What a value takes besides: its type and its position. Some have nothing else, and a few bytes tell thousands of them.
const VALUE_BYTES: usize = 8;

pub(super) const LIMITS: DocumentLimits =
    DocumentLimits { bytes_max: 64 << 20, depth_max: DEPTH_MAX };

/// The values of a column, under their positions.
pub(super) struct ColumnValues<'l> {
    values: DocBuilder,
    /// How many measurements there were, with a value or without.
    count: usize,
    pub(super) allowance: &'l mut Allowance,
}

impl ColumnValues<'_> {
    /// Adds what the next measurement has: type and bytes.
    pub(super) fn put(&mut self, value: Option<(u8, &[u8])>) -> Result<()> {
        checkpoint()?;
        if self.count >= VALUES_MAX {
            return Err(damaged());
        }
        self.allowance.spend(VALUE_BYTES)?;
        if let Some((tag, bytes)) = value {
            self.allowance.spend(bytes.len())?;
            self.values.append_raw(self.count.to_string().as_bytes(), tag, bytes);
        }
        self.count += 1;
        Ok(())
    }
}

/// The values of a column as the first version of buckets has them: by their positions.
pub(super) fn expanded(column: &[u8], allowance: &mut Allowance) -> Result<DocBuf> {
    let mut values = ColumnValues { values: DocBuilder::new(), count: 0, allowance };
    let (mut rest, mut track) = (column, Track::default());
    loop {
        let (&control, behind) = rest.split_first().ok_or_else(damaged)?;
        match control {
            0 if behind.is_empty() => break,
            objects::PLAIN_ARRAYS..=objects::WHOLE_ARRAYS => {
                rest = behind;
                track = Track::behind(objects::read(control, &mut rest, &mut values)?);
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
    // Single values were taken as they came.
    validate(values.as_bytes(), LIMITS).map_err(|_| damaged())?;
    Ok(values)
}

pub(super) fn damaged() -> CommandError {
    CommandError::bad_value("a compressed column of a bucket cannot be read")
}

#[cfg(test)]
mod tests;
