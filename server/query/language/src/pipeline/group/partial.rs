//! Partial aggregation: the part of `$group` that another thread runs on a morsel of the input.
//!
//! The first groups of a morsel are aggregated locally and merged later. With many groups that
//! would save nothing, so for the documents of all other groups only the key and the accumulator
//! arguments are computed. Merging the states and then these records preserves both the order of
//! the groups and the order of the input within each group.

use super::records::RecordEncoder;
use super::table::{GroupTable, Located};
use super::{GroupSpec, environment};
use crate::document::field_extractor::{ExtractedFields, FieldExtractor};
use crate::document::row::PipelineRow;
use crate::expression::Variables;
use crate::limits::interruption::checkpoint;
use crate::pipeline::flow::{PartialResult, PartialStage};
use crate::pipeline::row_buffer::RowBuffer;
use quire_errors::Result;
use std::sync::Arc;

/// Maximum number of `_id`s and accumulator states per morsel, which bounds the cost of a merge.
const VALUES_MAX: usize = 512;

pub(super) struct PartialGroup {
    spec: Arc<GroupSpec>,
    extractor: Option<FieldExtractor>,
    variables: Variables,
    groups: GroupTable,
    groups_max: usize,
    /// The number of documents of this morsel that were aggregated locally.
    aggregated: usize,
    inputs: RowBuffer,
    encoder: RecordEncoder,
}

/// The state records and input records of one morsel, with their group keys.
pub(super) struct MorselGroups {
    states: RowBuffer,
    inputs: RowBuffer,
}

impl PartialGroup {
    pub(super) fn new(spec: &Arc<GroupSpec>, variables: &Variables) -> PartialGroup {
        let is_mergeable = spec.fields.iter().all(|(_, field)| field.is_mergeable());
        PartialGroup {
            spec: Arc::clone(spec),
            extractor: spec.extractor(),
            variables: variables.clone(),
            groups: GroupTable::in_memory(&spec.workspace),
            groups_max: if is_mergeable { VALUES_MAX.div_ceil(spec.fields.len() + 1) } else { 0 },
            aggregated: 0,
            inputs: RowBuffer::new(&spec.workspace),
            encoder: RecordEncoder::new(spec),
        }
    }
}

impl PartialStage for PartialGroup {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<()> {
        let (spec, mut fields) = (&*self.spec, ExtractedFields::new());
        let env = environment(row, &self.variables, self.extractor.as_ref(), &mut fields);
        match self.groups.locate(spec, env)? {
            Located::New(id) if self.groups.len() >= self.groups_max => {
                let record = self.encoder.input(row.doc, &id, spec.arguments(env))?;
                self.inputs.push(self.groups.located_key(), record)
            }
            located => {
                self.aggregated = self.aggregated.saturating_add(1);
                self.groups.add_located(spec, env, located)
            }
        }
    }

    fn bytes(&self) -> usize {
        self.groups.bytes().saturating_add(self.inputs.bytes())
    }

    fn take(&mut self) -> Result<PartialResult> {
        let mut states = RowBuffer::new(&self.spec.workspace);
        self.groups
            .drain(&self.spec, |key, id, slots| states.push(key, self.encoder.states(id, slots)))?;
        self.groups.release_memory();
        // Stop aggregating if the local groups received only a small part of the documents.
        if std::mem::take(&mut self.aggregated) < self.inputs.len() / 4 {
            self.groups_max = 0;
        }
        let inputs = std::mem::replace(&mut self.inputs, RowBuffer::new(&self.spec.workspace));
        Ok(PartialResult::new(MorselGroups { states, inputs }))
    }
}

impl MorselGroups {
    pub(super) fn merge_into(
        mut self,
        groups: &mut GroupTable,
        spec: &GroupSpec,
        variables: &Variables,
    ) -> Result<()> {
        while let Some((key, record)) = self.states.pop() {
            checkpoint()?;
            groups.add_states(spec, variables, key, record)?;
        }
        while let Some((key, record)) = self.inputs.pop() {
            checkpoint()?;
            groups.add_input(spec, variables, Some(key), record)?;
        }
        Ok(())
    }
}
