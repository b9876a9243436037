//! Exposes sort keys as metadata (`{$meta: "sortKey"}`) to expressions after a `$sort`.

use super::flow::{Stage, StageStep};
use super::parsed::Pipeline;
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::Constants;
use crate::context::metadata::MetadataKind;
use crate::document::row::PipelineRow;
use crate::expression::Variables;
use crate::sort::SortPattern;
use quire_bson::{DocBuilder, RawValue, ScratchBuffer};
use quire_errors::Result;

/// Attaches the sort key to each document. Reports all fields as written, so that the optimiser
/// cannot move a filter on the sort key ahead of this stage.
#[derive(Debug)]
struct AttachSortKey(SortPattern);

impl StageDefinition for AttachSortKey {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        Box::new(Running { pattern: self.0.clone(), metadata: ScratchBuffer::default() })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }
}

struct Running {
    pattern: SortPattern,
    metadata: ScratchBuffer,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let values = self.pattern.values(row)?;
        Ok(StageStep::Row(row.with_metadata(&["sortKey"], &mut self.metadata, |metadata| {
            metadata.append_array("sortKey", |key| {
                values.iter().for_each(|value| _ = key.push(*value));
            });
        })))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

fn sort_key_stage(pattern: &SortPattern) -> StageSpec {
    let mut spec = DocBuilder::new();
    for (path, direction) in pattern.fields() {
        spec.append_i32(path, *direction);
    }
    let spec = spec.finish();
    let kind = StageKind::other(AttachSortKey(pattern.clone()));
    StageSpec::new("$_internalSortKey", RawValue::Document(spec.as_raw()), kind)
}

/// Inserts a sort key stage after every `$sort`, if any expression reads the sort key.
pub(super) fn attach_sort_keys(stages: &mut Vec<StageSpec>, constants: &Constants) {
    if !constants.metadata.has(MetadataKind::SortKey) {
        return;
    }
    let with_keys = std::mem::take(stages).into_iter().flat_map(|stage| {
        let key = match &stage.kind {
            StageKind::Sort(sort) => Some(sort_key_stage(&sort.pattern)),
            _ => None,
        };
        std::iter::once(stage).chain(key)
    });
    *stages = with_keys.collect();
}

impl Pipeline {
    /// Prepends a stage that attaches sort keys as metadata, if the pipeline reads `{$meta:
    /// "sortKey"}` and its input is already sorted.
    #[must_use]
    pub fn over_sorted(mut self, pattern: &SortPattern, constants: &Constants) -> Pipeline {
        if constants.metadata.has(MetadataKind::SortKey) && !pattern.is_empty() {
            self.stages.insert(0, sort_key_stage(pattern));
        }
        self
    }
}
