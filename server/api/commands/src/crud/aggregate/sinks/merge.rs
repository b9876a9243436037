//! The `$merge` stage: merges pipeline output into a collection.
//!
//! Each document is written by a separate statement. As in MongoDB, earlier writes persist if a
//! later one fails.

use super::match_fields::{MatchFields, with_id_first};
use super::spec::{MergeSpec, WhenMatched, WhenNotMatched};
use super::{PipelineDocuments, Sink, SinkContext};
use crate::crud::write_privileges::update_actions;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use quire_execution::TimeSlice;
use quire_execution::wait::{BoxedFuture, yield_now};
use quire_execution::writes::{
    self, CommitBacklog, InsertOptions, Selection, UpdateStatement, Updated, WriteContext,
    ends_command, reject_view,
};
use quire_query::Constants;
use quire_query::expression::{Env, Variables, collect_values};
use quire_query::update::{Update, UpdateOptions};
use quire_request::command::PrivilegeAction;
use std::sync::Arc;

/// Maximum number of attempts to merge one document. An attempt is retried if the matching target
/// document is concurrently inserted or deleted.
const ATTEMPTS_MAX: u32 = 10;

struct Merge {
    spec: MergeSpec,
    /// The parsed `whenMatched` pipeline. Its variables are bound once per document.
    stages: Option<Update>,
}

pub(super) fn parse(
    sink_context: &SinkContext<'_>,
    options: RawValue<'_>,
) -> Result<Box<dyn Sink>> {
    let spec = MergeSpec::parse(sink_context, options)?;
    let names = spec.variables.iter().map(|(name, _)| name.clone()).collect();
    let stages = spec.stages().map(|stages| parse_stages(stages, names, sink_context.constants));
    Ok(Box::new(Merge { stages: stages.transpose()?, spec }))
}

fn parse_stages(
    stages: RawValue<'_>,
    variables: Vec<String>,
    constants: &Arc<Constants>,
) -> Result<Update> {
    let unbound = quire_query::VariableScope::default().with_slots(variables);
    let constants = Constants { unbound, ..Constants::clone(constants) };
    Update::parse(stages, &Arc::new(constants), UpdateOptions::default())
}

fn check_target(collection: &Collection) -> Result<()> {
    reject_view(collection)?;
    match collection.time_series() {
        None => Ok(()),
        Some(_) => Err(CommandError::invalid_options(format!(
            "$merge cannot write to the time-series collection {}",
            collection.namespace
        ))),
    }
}

impl Sink for Merge {
    fn fill<'a>(
        &'a self,
        sink_context: &'a SinkContext<'a>,
        documents: PipelineDocuments<'a>,
    ) -> BoxedFuture<'a, Result<()>> {
        Box::pin(self.write_all(sink_context, documents))
    }
}

impl Merge {
    /// Returns the privileges that the merge modes require on the target.
    fn actions(&self) -> &'static [PrivilegeAction] {
        let inserts = self.spec.when_not_matched == WhenNotMatched::Insert;
        match self.spec.when_matched {
            WhenMatched::KeepExisting | WhenMatched::Fail if inserts => &[PrivilegeAction::Insert],
            _ => update_actions(inserts),
        }
    }

    async fn write_all(
        &self,
        sink_context: &SinkContext<'_>,
        mut documents: PipelineDocuments<'_>,
    ) -> Result<()> {
        let target = &self.spec.target;
        let (constants, bypass) = (sink_context.constants, sink_context.bypass_validation);
        let writer = sink_context.context.writer(target, self.actions(), constants, bypass)?;
        let sequencer = writer.sequencer;
        let deadline = sink_context.context.concerns.deadline();
        let catalog = sequencer.documents().catalog();
        catalog.find(target).map_or(Ok(()), |existing| check_target(existing))?;
        let on = &self.spec.on.resolve(&catalog, target, sink_context.constants)?;
        let backlog = CommitBacklog::default();
        let writer = WriteContext { backlog: Some(&backlog), more_follows: true, ..writer };
        let written = async {
            loop {
                let batch = documents.next_batch().await?;
                if batch.is_empty() {
                    return Ok(());
                }
                let written = self.write(&writer, on, batch).await;
                written.map_err(|error| sink_context.context.redact_error(target, error))?;
                backlog.drain_within(sequencer, deadline).await?;
            }
        };
        let written = written.await;
        backlog.drain_within(sequencer, deadline).await?;
        written
    }

    async fn write(
        &self,
        writer: &WriteContext<'_>,
        on: &MatchFields,
        batch: Vec<DocBuf>,
    ) -> Result<()> {
        if self.spec.when_matched == WhenMatched::Fail {
            let batch: Vec<RawDoc<'_>> = batch.iter().map(DocBuf::as_raw).collect();
            return insert(writer, &batch).await;
        }
        let mut slice = TimeSlice::begin();
        let mut outcome = Ok(());
        for doc in batch {
            writer.watch.check()?;
            match self.write_one(writer, on, doc).await.map_err(with_merge_context) {
                Err(error) if ends_command(&error) => return Err(error),
                // As in an unordered write, a failure does not stop later documents.
                written => outcome = outcome.and(written),
            }
            if slice.is_over() {
                yield_now().await;
                slice = TimeSlice::begin();
            }
        }
        outcome
    }

    async fn write_one(
        &self,
        writer: &WriteContext<'_>,
        on: &MatchFields,
        doc: DocBuf,
    ) -> Result<()> {
        let when_not_matched = &self.spec.when_not_matched;
        let doc = match on.has_id() {
            true => with_id_first(&doc, || writer.identities.object_id()),
            false => doc,
        };
        let filter = on.filter(doc.as_raw())?;
        let mut attempts = 0;
        loop {
            let statement = self.statement(writer, filter.as_raw(), doc.as_raw())?;
            let Updated { matched, upserted, .. } = writes::update(writer, &statement).await?;
            if matched > 0 || upserted.is_some() {
                return Ok(());
            }
            match when_not_matched {
                WhenNotMatched::Discard => return Ok(()),
                WhenNotMatched::Fail => return Err(MergeSpec::no_match_error()),
                WhenNotMatched::Insert => {}
            }
            attempts += 1;
            match insert(writer, &[doc.as_raw()]).await {
                // Another writer inserted a matching document concurrently, so retry as an update.
                Err(error) if attempts < ATTEMPTS_MAX && is_duplicate_match(&self.spec, &error) => {
                    writer.sequencer.caught_up().await;
                }
                done => return done,
            }
        }
    }

    /// Builds the update that merges one output document into the target. An unmatched document is
    /// inserted without running the `whenMatched` pipeline.
    fn statement(
        &self,
        writer: &WriteContext<'_>,
        filter: RawDoc<'_>,
        doc: RawDoc<'_>,
    ) -> Result<UpdateStatement> {
        let MergeSpec { when_matched, when_not_matched, .. } = &self.spec;
        let options = UpdateOptions::default();
        let constants = writer.constants;
        let update = match when_matched {
            WhenMatched::Replace | WhenMatched::Fail => {
                reject_operators(doc)?;
                Update::parse(RawValue::Document(doc), constants, options)?
            }
            WhenMatched::Merge => operator("$set", doc, constants)?,
            WhenMatched::KeepExisting => operator("$setOnInsert", doc, constants)?,
            WhenMatched::Pipeline(_) => self.stages_with(doc, constants)?,
        };
        let has_stages = matches!(when_matched, WhenMatched::Pipeline(_));
        Ok(UpdateStatement {
            selection: Selection::parse(filter, None, None, constants)?,
            update,
            multi: false,
            upsert: !has_stages && *when_not_matched == WhenNotMatched::Insert,
            validate: None,
        })
    }

    /// Returns the `whenMatched` pipeline with its variables evaluated for `doc`.
    fn stages_with(&self, doc: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Update> {
        let values = self.spec.variables.iter().map(|(_, value)| value.evaluate(Env::of(doc)));
        let (values, _) = collect_values(values, "$merge")?;
        let named = self.spec.variables.iter().map(|(name, _)| name).zip(values);
        let (names, values): (Vec<_>, Vec<_>) = named.filter(|(_, value)| value.is_some()).unzip();
        let variables = Variables::new(values);
        match &self.stages {
            Some(stages) if names.len() == self.spec.variables.len() => {
                Ok(stages.with_variables(variables))
            }
            // Reparse with only the variables that have values, so that referring to any other
            // variable is an error.
            _ => {
                let stages = self.spec.stages().unwrap_or(RawValue::Null);
                let names = names.into_iter().cloned().collect();
                Ok(parse_stages(stages, names, constants)?.with_variables(variables))
            }
        }
    }
}

fn is_duplicate_match(spec: &MergeSpec, error: &CommandError) -> bool {
    error.code() == Code::DuplicateKey && spec.on.is_duplicate_match(error)
}

fn operator(name: &str, doc: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Update> {
    let mut update = DocBuilder::new();
    update.append_doc(name, doc);
    let update = update.finish();
    Update::parse(RawValue::Document(update.as_raw()), constants, UpdateOptions::default())
}

/// Rejects a replacement whose first field starts with `$`, which would be parsed as an update
/// operator.
fn reject_operators(doc: RawDoc<'_>) -> Result<()> {
    match doc.nth(0).filter(|first| first.key_bytes().starts_with(b"$")) {
        None => Ok(()),
        Some(first) => Err(CommandError::new(
            Code::DollarPrefixedFieldName,
            format!(
                "The dollar ($) prefixed field '{0}' in '{0}' is not allowed in the context of an \
                 update's replacement document. Consider using an aggregation pipeline with \
                 $replaceWith.",
                first.key()
            ),
        )),
    }
}

/// Inserts documents unordered and returns the first error.
async fn insert(writer: &WriteContext<'_>, documents: &[RawDoc<'_>]) -> Result<()> {
    let options = InsertOptions { ordered: false, keep_empty_timestamps: false, validate: None };
    let inserted = writes::insert(writer, documents, options).await?;
    inserted.errors.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
}

/// Adds `$merge`-specific context to an `ImmutableField` error.
fn with_merge_context(error: CommandError) -> CommandError {
    if error.code() != Code::ImmutableField {
        return error;
    }
    error.context(
        "$merge failed to update the matching document, did you attempt to modify the _id or the \
         shard key?",
    )
}
