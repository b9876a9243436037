//! The `$count` stage.

use super::flow::{ALL_ROWS, Output, PartialResult, PartialStage, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::joined_row::JoinedRow;
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::Variables;
use quire_bson::{DocBuilder, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
struct Count {
    field: String,
    seen: i64,
    done: bool,
}

impl StageDefinition for Count {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        Box::new(self.clone())
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }

    fn reads(&self) -> FieldSet {
        FieldSet::NONE
    }

    fn ignores_field_order(&self) -> bool {
        true
    }
}

impl Stage for Count {
    fn push<'a>(&'a mut self, _: PipelineRow<'a>) -> Result<StageStep<'a>> {
        self.seen = self.seen.saturating_add(1);
        Ok(StageStep::NoRow(Flow::More))
    }

    fn push_joined<'a>(&'a mut self, joined: JoinedRow<'a>) -> Result<StageStep<'a>> {
        self.push(joined.row)
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        // `$count` outputs no document for empty input, rather than a zero.
        if self.done || self.seen == 0 {
            return Ok(Flow::More);
        }
        self.done = true;
        output.push(self.result().as_raw().into())
    }

    fn partial(&self) -> Option<Box<dyn PartialStage>> {
        Some(Box::new(PartialCount(0)))
    }

    fn merge(&mut self, result: PartialResult) -> Result<()> {
        self.seen = self.seen.saturating_add(result.into_inner()?);
        Ok(())
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

struct PartialCount(i64);

impl PartialStage for PartialCount {
    fn push(&mut self, _: PipelineRow<'_>) -> Result<()> {
        self.0 = self.0.saturating_add(1);
        Ok(())
    }

    fn bytes(&self) -> usize {
        0
    }

    fn take(&mut self) -> Result<PartialResult> {
        Ok(PartialResult::new(std::mem::take(&mut self.0)))
    }
}

impl Count {
    fn result(&self) -> quire_bson::DocBuf {
        let mut builder = DocBuilder::new();
        match i32::try_from(self.seen) {
            Ok(n) => builder.append_i32(&self.field, n),
            Err(_) => builder.append_i64(&self.field, self.seen),
        };
        builder.finish()
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    _: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let reject = |number, message: &str| Err(CommandError::location(number, message));
    let field = match spec {
        RawValue::String(field) => field,
        _ => return reject(40156, "the count field must be a non-empty string"),
    };
    if field == "_id" {
        return reject(9_039_800, "the count field cannot be '_id'");
    }
    if field.is_empty() {
        return reject(40157, "the count field must be a non-empty string");
    }
    if field.starts_with('$') {
        return reject(40158, "the count field cannot be a $-prefixed path");
    }
    if field.contains('\0') {
        return reject(40159, "the count field cannot contain a null byte");
    }
    if field.contains('.') {
        return reject(40160, "the count field cannot contain '.'");
    }
    let count = Count { field: field.to_owned(), seen: 0, done: false };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(count))])
}
