//! The `$sort` stage: a stable blocking sort, or a top-k sort when a `$limit` follows.

use super::flow::{ALL_ROWS, Output, PartialResult, PartialStage, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::sorter::Sorter;
use super::stage::{StageKind, StageSpec};
use crate::Constants;
use crate::context::workspace::Workspace;
use crate::document::field_path;
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, PipelineRow};
use crate::sort::{SortBound, SortPattern};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(super) struct SortSpec {
    pub(super) pattern: SortPattern,
    pub(super) limit: Option<u64>,
    /// The fields that later stages need.
    pub(super) retained: FieldSet,
    workspace: Workspace,
}

impl SortSpec {
    /// Creates a sort that keeps all fields and at most `limit` documents.
    pub(super) fn new(
        pattern: SortPattern,
        limit: Option<u64>,
        constants: &Constants,
    ) -> Box<SortSpec> {
        let workspace = constants.workspace.clone();
        Box::new(SortSpec { pattern, limit, retained: FieldSet::ALL, workspace })
    }

    /// Returns the operand in MongoDB's `explain` format.
    pub(super) fn explain(&self, pattern: RawValue<'_>) -> DocBuf {
        let mut out = DocBuilder::new();
        out.append("sortKey", pattern);
        if let Some(limit) = self.limit {
            out.append_i64("limit", i64::try_from(limit).unwrap_or(i64::MAX));
        }
        out.finish()
    }
}

pub(super) struct Sort {
    pattern: SortPattern,
    retained: FieldPicker,
    sorter: Sorter,
    /// In a top-k sort, the cutoff beyond which documents are discarded. Set once `limit` documents
    /// are held.
    bound: Option<SortBound>,
    key: Vec<u8>,
}

impl Sort {
    pub(super) fn new(spec: &SortSpec) -> Sort {
        Sort {
            pattern: spec.pattern.clone(),
            retained: FieldPicker::new(&spec.retained),
            sorter: Sorter::new("Sort", spec.limit, &spec.workspace),
            bound: None,
            key: Vec::new(),
        }
    }
}

impl Stage for Sort {
    fn sorts(&self) -> bool {
        true
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        if self.bound.is_some_and(|bound| self.pattern.is_past_cutoff(row.doc, bound)) {
            return Ok(StageStep::NoRow(Flow::More));
        }
        self.key.clear();
        self.pattern.write_key(row, &mut self.key)?;
        if self.sorter.would_retain(&self.key) {
            self.sorter.add(&self.key, row.with(self.retained.pick(row.doc)))?;
            self.bound = self.sorter.cutoff_key().and_then(|last| self.pattern.bound(last));
        }
        Ok(StageStep::NoRow(Flow::More))
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        self.sorter.finish(output)
    }

    fn partial(&self) -> Option<Box<dyn PartialStage>> {
        let sort = Sort {
            pattern: self.pattern.clone(),
            retained: self.retained.clone(),
            sorter: self.sorter.for_morsel(),
            bound: self.bound,
            key: Vec::new(),
        };
        Some(Box::new(PartialSort { sort, bound: self.bound }))
    }

    fn merge(&mut self, result: PartialResult) -> Result<()> {
        self.sorter.merge(result.into_inner()?)?;
        self.bound = self.sorter.cutoff_key().and_then(|last| self.pattern.bound(last));
        Ok(())
    }

    fn on_idle(&mut self) -> usize {
        self.sorter.on_idle()
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

/// Sorts the rows of each morsel.
struct PartialSort {
    sort: Sort,
    /// The cutoff of the whole sort when this part was created, which holds for every morsel.
    bound: Option<SortBound>,
}

impl PartialStage for PartialSort {
    fn push(&mut self, row: PipelineRow<'_>) -> Result<()> {
        self.sort.push(row)?;
        self.sort.bound = self.sort.bound.or(self.bound);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.sort.sorter.bytes()
    }

    fn take(&mut self) -> Result<PartialResult> {
        self.sort.bound = self.bound;
        self.sort.sorter.take_run().map(PartialResult::new)
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(pattern) = spec else {
        return Err(CommandError::location(15973, "the $sort key specification must be an object"));
    };
    if pattern.is_empty() {
        return Err(CommandError::location(15976, "$sort stage must have at least one sort key"));
    }
    let pattern = read_pattern(pattern, constants)?;
    let sort = SortSpec::new(pattern, None, constants);
    Ok(vec![StageSpec::new(name, spec, StageKind::Sort(sort))])
}

pub(super) fn read_pattern(pattern: RawDoc<'_>, constants: &Arc<Constants>) -> Result<SortPattern> {
    if pattern.get("$natural").is_some() {
        // Pipeline sorts do not support `$natural`. Report it as an invalid field path.
        field_path::components("$natural")?;
    }
    SortPattern::parse_with(pattern, constants)
}
