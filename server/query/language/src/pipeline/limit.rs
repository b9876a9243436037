//! The `$limit` and `$skip` stages.

use super::flow::{Stage, StageStep};
use super::stage::{StageKind, StageSpec};
use crate::Constants;
use crate::document::row::{Flow, PipelineRow};
use quire_bson::{Number, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) struct Limit {
    left: u64,
}

impl Limit {
    pub(super) fn new(limit: u64) -> Limit {
        Limit { left: limit }
    }
}

impl Stage for Limit {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        if self.left == 0 {
            return Ok(StageStep::NoRow(Flow::End));
        }
        self.left = self.left.saturating_sub(1);
        // After the last row, ask to be resumed, so that this stage can end the scan without
        // reading another row.
        Ok(if self.left == 0 { StageStep::RowThenResume(row) } else { StageStep::Row(row) })
    }

    fn resume(&mut self) -> Result<StageStep<'_>> {
        Ok(StageStep::NoRow(if self.left == 0 { Flow::End } else { Flow::More }))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted.min(self.left)
    }
}

pub(super) struct Skip {
    left: u64,
}

impl Skip {
    pub(super) fn new(skip: u64) -> Skip {
        Skip { left: skip }
    }
}

impl Stage for Skip {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        if self.left == 0 {
            return Ok(StageStep::Row(row));
        }
        self.left = self.left.saturating_sub(1);
        Ok(StageStep::NoRow(Flow::More))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted.saturating_add(self.left)
    }
}

pub(super) fn parse_limit(
    name: &'static str,
    spec: RawValue<'_>,
    _: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let limit = non_negative(name, 5_107_201, spec)?;
    if limit == 0 {
        return Err(CommandError::location(15958, "the limit must be positive"));
    }
    Ok(vec![StageSpec::new(name, spec, StageKind::Limit(limit))])
}

pub(super) fn parse_skip(
    name: &'static str,
    spec: RawValue<'_>,
    _: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let skip = non_negative(name, 5_107_200, spec)?;
    Ok(vec![StageSpec::new(name, spec, StageKind::Skip(skip))])
}

fn non_negative(name: &str, number: i32, spec: RawValue<'_>) -> Result<u64> {
    let reject = |what: &str| {
        CommandError::location(
            number,
            format!(
                "invalid argument to {name} stage: Expected {what} in: {}",
                crate::document::render::element(name, spec)
            ),
        )
    };
    if Number::from_raw(spec).is_none() {
        return Err(reject("a number"));
    }
    let exact = crate::expression::exact_integer(spec).ok_or_else(|| reject("an integer"))?;
    u64::try_from(exact).map_err(|_| reject("a non-negative number"))
}
