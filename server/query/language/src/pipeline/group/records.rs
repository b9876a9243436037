//! The records in which `$group` passes unfinished work to a spill file or another thread.
//!
//! A record is a document that starts with the group's `_id`. An input record continues with one
//! input document's accumulator arguments, and a state record with the saved accumulator states.

use super::GroupSpec;
use super::state::{AccumulatorSlot, AccumulatorState};
use crate::document::row::{PipelineRow, check_row_size};
use crate::expression::Evaluated;
use quire_bson::{Bson, RawDoc, RawElement, ScratchBuffer};
use quire_errors::Result;
use std::collections::BTreeSet;

/// The field names that mark a value as present or missing.
const PRESENT: &str = "";
const MISSING: &str = "-";

pub(super) struct RecordEncoder {
    /// The top-level fields in the accumulators' `sortBy` patterns.
    ranked_by: BTreeSet<Box<str>>,
    values: ScratchBuffer,
    ranked: ScratchBuffer,
}

impl RecordEncoder {
    pub(super) fn new(spec: &GroupSpec) -> RecordEncoder {
        let rankings = spec.fields.iter().filter_map(|(_, field)| field.ranking());
        let paths = rankings.flat_map(|pattern| pattern.fields());
        RecordEncoder {
            ranked_by: paths
                .filter_map(|(path, _)| path.split('.').next())
                .map(Box::from)
                .collect(),
            values: ScratchBuffer::default(),
            ranked: ScratchBuffer::default(),
        }
    }

    /// Encodes an input record. Its metadata holds the fields of `doc` that accumulators sort by.
    pub(super) fn input<'a>(
        &mut self,
        doc: RawDoc<'_>,
        id: &Evaluated<'_>,
        mut arguments: impl Iterator<Item = Result<Evaluated<'a>>>,
    ) -> Result<PipelineRow<'_>> {
        let values = self.values.try_make(|values| {
            id.with_raw(|id| _ = values.append(PRESENT, id));
            arguments.try_for_each(|argument| {
                let argument = argument?;
                let name = if matches!(argument, Evaluated::Missing) { MISSING } else { PRESENT };
                argument.with_raw(|argument| _ = values.append(name, argument));
                check_row_size(values.len())
            })
        })?;
        let ranked_by = &self.ranked_by;
        let meta = match ranked_by.is_empty() {
            true => RawDoc::EMPTY,
            false => self.ranked.make(|ranked| {
                let fields = doc.iter().filter(|field| ranked_by.contains(field.key()));
                fields.for_each(|field| _ = ranked.append_element(field));
            }),
        };
        Ok(PipelineRow { doc: values, meta })
    }

    /// Encodes a state record.
    pub(super) fn states(
        &mut self,
        id: &Bson,
        states: impl Iterator<Item = AccumulatorSlot>,
    ) -> PipelineRow<'_> {
        let record = self.values.make(|values| {
            values.append_bson(PRESENT, id);
            states.for_each(|mut state| _ = values.append_bson(PRESENT, &state.save()));
        });
        record.into()
    }
}

pub(super) fn argument(value: RawElement<'_>) -> Evaluated<'_> {
    if value.key() == MISSING { Evaluated::Missing } else { Evaluated::Borrowed(value.value()) }
}
