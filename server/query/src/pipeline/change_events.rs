//! What may follow `$changeStream`: stages that give one event for each, or none.
//!
//! Owns that list, where `$changeStreamSplitLargeEvent` may stand, and that every event comes out with the
//! `_id` it had: a stream goes on behind it. The source tells that `_id` a second time, as what is known of
//! the row besides its fields.

use super::endpoint::Endpoint;
use super::flow::{Stage, StageStep};
use super::parsed::Pipeline;
use super::run::Chain;
use super::stage::StageSpec;
use crate::document::row::PipelineRow;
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
    /// Refuses stages that change events cannot go through.
    pub fn check_for_changes(&self) -> Result<()> {
        let stages = self.stages.iter().map(StageSpec::name);
        let mut all = stages.chain(self.sink.as_ref().map(Endpoint::name));
        match all.find(|name| !ALLOWED.contains(name)) {
            Some(name) => Err(CommandError::new(
                Code::IllegalOperation,
                format!("{name} is not permitted in a $changeStream pipeline"),
            )),
            None => Ok(()),
        }
    }

    /// Whether its client takes events in parts that are too large for a document.
    pub fn splits_events(&self) -> bool {
        self.splits_events
    }

    /// Starts the stages over change events. `last` takes what comes out of them.
    pub fn start_over_changes(&self, last: Option<Box<dyn Stage>>) -> Chain {
        let stages = self.stages.iter().map(|stage| stage.start(&self.variables));
        let kept: Box<dyn Stage> = Box::new(KeptToken);
        Chain::new(stages.chain([kept]).chain(last).collect())
    }
}

/// Refuses `$changeStreamSplitLargeEvent` behind these stages, unless it ends a pipeline of changes.
pub(super) fn check_splitter(before: &Pipeline, spec: RawValue<'_>, is_last: bool) -> Result<()> {
    const NAME: &str = "$changeStreamSplitLargeEvent";
    if !matches!(spec, RawValue::Document(spec) if spec.is_empty()) {
        return Err(CommandError::location(
            7_182_800,
            format!("{NAME} spec should be an empty object"),
        ));
    }
    if before.source.as_ref().is_none_or(|source| source.name() != "$changeStream") {
        return Err(CommandError::new(
            Code::IllegalOperation,
            format!("{NAME} can only be used in a $changeStream pipeline"),
        ));
    }
    if !is_last {
        return Err(CommandError::location(
            7_182_802,
            format!("{NAME} must be the last stage in the pipeline"),
        ));
    }
    Ok(())
}

/// Ends a stream whose stages have changed the `_id` of an event.
struct KeptToken;

impl Stage for KeptToken {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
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

    fn needs(&self, wanted: u64) -> u64 {
        wanted
    }
}
