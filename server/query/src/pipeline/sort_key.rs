//! Exposes sort keys as metadata (`{$meta: "sortKey"}`) to expressions after a `$sort`.

use super::flow::{Stage, StageStep};
use super::parsed::Pipeline;
use super::stage::{Definition, Rows, StageKind, StageSpec};
use crate::Constants;
use crate::context::details::RowDetail;
use crate::document::row::PipelineRow;
use crate::expression::Variables;
use crate::sort::SortPattern;
use quire_bson::{DocBuilder, RawValue, ScratchBuffer};
use quire_errors::Result;

/// A stage that nobody writes: it tells of each document by what it was sorted. It keeps the default
/// [`Definition::writes`], so that no filter that reads the key moves in front of it.
#[derive(Debug)]
struct TellSortKey(SortPattern);

impl Definition for TellSortKey {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        Box::new(Running { pattern: self.0.clone(), known: ScratchBuffer::default() })
    }

    fn rows(&self) -> Rows {
        Rows::OneToOne
    }
}

struct Running {
    pattern: SortPattern,
    known: ScratchBuffer,
}

impl Stage for Running {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let values = self.pattern.values(row)?;
        Ok(StageStep::Row(row.telling(&["sortKey"], &mut self.known, |known| {
            known.append_array("sortKey", |key| {
                values.iter().for_each(|value| _ = key.push(*value));
            });
        })))
    }

    fn needs(&self, wanted: u64) -> u64 {
        wanted
    }
}

fn teller(pattern: &SortPattern) -> StageSpec {
    let mut shown = DocBuilder::new();
    for (path, direction) in pattern.fields() {
        shown.append_i32(path, *direction);
    }
    let shown = shown.finish();
    let kind = StageKind::other(TellSortKey(pattern.clone()));
    StageSpec::new("$_internalSortKey", RawValue::Document(shown.as_raw()), kind)
}

/// Inserts a sort key stage after every `$sort`, if any expression reads the sort key.
pub(super) fn tell_sort_keys(stages: &mut Vec<StageSpec>, constants: &Constants) {
    if !constants.details.has(RowDetail::SortKey) {
        return;
    }
    let with_keys = std::mem::take(stages).into_iter().flat_map(|stage| {
        let key = match &stage.kind {
            StageKind::Sort(sort) => Some(teller(&sort.pattern)),
            _ => None,
        };
        std::iter::once(stage).chain(key)
    });
    *stages = with_keys.collect();
}

impl Pipeline {
    /// Adapts the pipeline to presorted input by prepending a sort key stage, if one is needed.
    #[must_use]
    pub fn over_sorted(mut self, pattern: &SortPattern, constants: &Constants) -> Pipeline {
        if constants.details.has(RowDetail::SortKey) && !pattern.is_empty() {
            self.stages.insert(0, teller(pattern));
        }
        self
    }
}
