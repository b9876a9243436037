//! Validation of change stream pipelines.
//!
//! Defines which stages may follow `$changeStream` and where `$changeStreamSplitLargeEvent` may
//! appear, and checks that no stage modifies an event's `_id` (the resume token). For that check,
//! the source passes a copy of the `_id` as row metadata.

use super::endpoint::Endpoint;
use super::flow::{Stage, StageStep};
use super::optimise::needed_for;
use super::parsed::Pipeline;
use super::run::StageChain;
use super::stage::{StageKind, StageSpec};
use crate::document::field_set::FieldSet;
use crate::document::row::PipelineRow;
use crate::expression::Env;
use quire_bson::{RawDoc, RawValue, shell_text};
use quire_errors::{Code, CommandError, Result};

const ALLOWED: [&str; 8] = [
    "$addFields",
    "$match",
    "$project",
    "$redact",
    "$replaceRoot",
    "$replaceWith",
    "$set",
    "$unset",
];

impl Pipeline {
    /// Rejects stages that are not allowed in a change stream pipeline.
    pub fn validate_for_change_stream(&self) -> Result<()> {
        let stages = self.stages.iter().map(StageSpec::name);
        let mut all = stages.chain(self.sink.as_ref().map(Endpoint::name));
        match all.find(|name| !ALLOWED.contains(name)) {
            Some(name) => Err(CommandError::illegal_operation(format!(
                "{name} is not permitted in a $changeStream pipeline"
            ))),
            None => Ok(()),
        }
    }

    pub fn splits_events(&self) -> bool {
        self.splits_events
    }

    /// Returns whether a top-level field of the input can affect the output.
    pub fn needs_field(&self, field: &str) -> bool {
        needed_for(&self.stages, FieldSet::ALL).has(field)
    }

    /// Returns whether the leading `$match` stages discard `event`, whatever the value of `field` is.
    pub fn discards_regardless_of(&self, field: &str, event: RawDoc<'_>) -> Result<bool> {
        let env = Env::new(event, &self.variables);
        for stage in &self.stages {
            let StageKind::Match(filter) = &stage.kind else { break };
            for condition in filter.conditions() {
                if !condition.may_read(field) && !condition.matches_in(&env)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Starts a change stream's pipeline, followed by a check that the resume token is unmodified
    /// and by an optional final stage.
    pub fn start_for_change_stream(&self, last: Option<Box<dyn Stage>>) -> StageChain {
        let stages = self.stages.iter().map(|stage| stage.start(&self.variables));
        let kept: Box<dyn Stage> = Box::new(ResumeTokenCheck);
        StageChain::new(stages.chain([kept]).chain(last).collect())
    }
}

/// Rejects `$changeStreamSplitLargeEvent` unless it is the last stage of a change stream pipeline.
pub(super) fn validate_split_large_event(
    before: &Pipeline,
    spec: RawValue<'_>,
    is_last: bool,
) -> Result<()> {
    const NAME: &str = "$changeStreamSplitLargeEvent";
    if !matches!(spec, RawValue::Document(spec) if spec.is_empty()) {
        return Err(CommandError::location(
            7_182_800,
            format!("{NAME} spec should be an empty object"),
        ));
    }
    if before.source.as_ref().is_none_or(|source| source.name() != "$changeStream") {
        return Err(CommandError::illegal_operation(format!(
            "{NAME} can only be used in a $changeStream pipeline"
        )));
    }
    if !is_last {
        return Err(CommandError::location(
            7_182_802,
            format!("{NAME} must be the last stage in the pipeline"),
        ));
    }
    Ok(())
}

/// A stage that fails the change stream if an event's `_id` (its resume token) was modified.
struct ResumeTokenCheck;

impl Stage for ResumeTokenCheck {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let found = row.doc.get("_id").and_then(RawValue::as_document);
        if found == Some(row.meta) {
            return Ok(StageStep::Row(row));
        }
        let found = found.unwrap_or(RawDoc::EMPTY);
        Err(CommandError::new(
            Code::ChangeStreamFatalError,
            format!(
                "Encountered an event whose _id field, which contains the resume token, was modified \
                 by the pipeline. Modifying the _id field of an event makes it impossible to resume \
                 the stream from that point. Only transformations that retain the unmodified _id \
                 field are allowed. Expected: {} but found: {}",
                shell_text(row.meta),
                shell_text(found)
            ),
        ))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}
