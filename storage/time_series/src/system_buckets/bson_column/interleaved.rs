//! Decoder for the interleaved mode of BSON columns, which compresses similar documents field by
//! field.
//!
//! A reference document lists all fields in order. Each scalar field has its own stream of deltas,
//! starting from its value in the reference document. The blocks of all streams are stored in the
//! order in which the decoder needs them. A zero byte in place of the first stream's next block
//! ends the section.

use super::delta_stream::{DeltaStream, TrackedValue};
use super::{ColumnValues, LIMITS, invalid_column};
use crate::system_buckets::unpack::UnpackBudget;
use quire_bson::validate::validate_first;
use quire_bson::{DocBuilder, RawDoc};
use quire_errors::Result;

/// Control byte of the legacy interleaved mode, which treats arrays as scalar values.
pub(super) const PLAIN_ARRAYS: u8 = 0xF0;
/// Control byte of the interleaved mode with an array at the root. Each array element has its own
/// delta stream.
pub(super) const WHOLE_ARRAYS: u8 = 0xF2;

const DOCUMENT: u8 = 0x03;
const ARRAY: u8 = 0x04;

/// Decodes the interleaved section that follows the control byte `control`. Appends its documents
/// to `values` and returns the last one.
pub(super) fn read(
    control: u8,
    rest: &mut &[u8],
    values: &mut ColumnValues<'_>,
) -> Result<Option<TrackedValue>> {
    let (fields, tail) = validate_first(rest, LIMITS).map_err(|_| invalid_column())?;
    *rest = tail;
    let mut objects =
        InterleavedDecoder { traverses_arrays: control != PLAIN_ARRAYS, tracks: Vec::new() };
    objects.begin(fields);
    let tag = if control == WHOLE_ARRAYS { ARRAY } else { DOCUMENT };
    let mut last = None;
    loop {
        let first = objects.tracks.first().ok_or_else(invalid_column)?;
        if first.is_over() && rest.first() == Some(&0) {
            *rest = rest.get(1..).unwrap_or_default();
            return Ok(last);
        }
        let object = objects.next(fields, (&mut 0, &mut *rest), values.budget)?;
        let is_present = !object.is_empty() || fields.is_empty();
        last = is_present.then(|| (tag, object.finish().into_bytes()));
        values.put(last.as_ref().map(|(tag, object)| (*tag, object.as_slice())))?;
    }
}

struct InterleavedDecoder<'a> {
    traverses_arrays: bool,
    /// One delta stream per scalar field, in field order.
    tracks: Vec<DeltaStream<'a>>,
}

impl<'a> InterleavedDecoder<'a> {
    fn is_nested(&self, tag: u8) -> bool {
        tag == DOCUMENT || tag == ARRAY && self.traverses_arrays
    }

    fn begin(&mut self, fields: RawDoc<'_>) {
        for field in fields {
            match self.is_nested(field.tag()) {
                true => self.begin(RawDoc::from_validated(field.value_bytes())),
                false => {
                    let value = (field.tag(), field.value_bytes().to_vec());
                    self.tracks.push(DeltaStream::after(Some(value)));
                }
            }
        }
    }

    /// Decodes the next document or subdocument. `track` is the index of the next stream to read.
    fn next(
        &mut self,
        fields: RawDoc<'_>,
        (track, rest): (&mut usize, &mut &'a [u8]),
        budget: &mut UnpackBudget,
    ) -> Result<DocBuilder> {
        let mut object = DocBuilder::new();
        for field in fields {
            budget.spend(1)?;
            if self.is_nested(field.tag()) {
                let within = RawDoc::from_validated(field.value_bytes());
                let inner = self.next(within, (&mut *track, &mut *rest), budget)?;
                if !inner.is_empty() || within.is_empty() {
                    let inner = inner.finish();
                    object.append_raw(field.key_bytes(), field.tag(), inner.as_bytes());
                }
                continue;
            }
            let own = self.tracks.get_mut(*track).ok_or_else(invalid_column)?;
            *track += 1;
            if !own.advance()? {
                own.load(rest)?;
                own.advance()?;
            }
            if let Some((tag, value)) = own.value() {
                object.append_raw(field.key_bytes(), tag, value);
            }
        }
        Ok(object)
    }
}
