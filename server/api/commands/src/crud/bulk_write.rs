//! The `bulkWrite` command: inserts, updates and deletes across several collections.
//!
//! This module sequences the operations and decides when to stop. Each operation is executed by the
//! code of the `insert`, `update` or `delete` command.

mod request;
mod results;
#[cfg(test)]
mod tests;

use super::write_batch::StatementBatch;
use super::write_privileges::{BYPASS, add_update_privileges, update_actions};
use super::{collation, delete, insert, update};
use crate::first_batch;
use quire_bson::RawDoc;
use quire_compat::emulated_version::Behaviour;
use quire_compat::stable_api::Api;
use quire_errors::{CommandError, Result};
use quire_execution::check_writable;
use quire_execution::writes::{InsertOptions, WriteContext};
use quire_query::interruption::checkpoint;
use quire_query::{Constants, ValueOrder};
use quire_request::arguments::integer;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, OperationClass, PrivilegeAction,
    RequiredPrivileges,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_transactions::retryable_writes;
use request::{Action, BulkOperation, BulkWriteRequest};
use results::Results;
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "bulkWrite",
    "Inserts, updates and deletes documents across multiple collections",
    Authorization::OfNested(required_privileges),
    Audit::DocumentWrites,
    DataUse::Writes,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.in_transactions()
.counted_as(OperationClass::BulkWrite)
.in_api(Api::V1)
.available_with(Behaviour::BulkWrite);

const CURSOR_NAMESPACE: &str = "admin.$cmd.bulkWrite";

/// Requires, for each `bulkWrite` operation, the privileges of the equivalent `insert`, `update` or
/// `delete` command.
fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let bypasses_validation = request.has_flag(BYPASS);
    let mut namespaces = Vec::new();
    for entry in request.documents("nsInfo") {
        checkpoint()?;
        namespaces.push(entry.get("ns").and_then(|name| name.as_str()?.split_once('.')));
    }

    for operation in request.documents("ops") {
        checkpoint()?;
        let Some(kind) = operation.nth(0) else { continue };
        let ns_index = integer(kind.value()).and_then(|ns_index| usize::try_from(ns_index).ok());
        // A missing namespace is rejected later, when the request is parsed.
        let Some((database, collection)) = ns_index.and_then(|index| *namespaces.get(index)?)
        else {
            continue;
        };
        let target = AccessTarget::collection(database, collection);
        match kind.key() {
            "update" => add_update_privileges(&target, &[operation], privileges),
            "delete" => privileges.add(target.clone(), &[PrivilegeAction::Remove]),
            _ => privileges.add(target.clone(), &[PrivilegeAction::Insert]),
        }
        if bypasses_validation {
            privileges.add(target, &[PrivilegeAction::BypassDocumentValidation]);
        }
    }
    Ok(())
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let request = BulkWriteRequest::read(context)?;
    let batch = StatementBatch::begin(context, request.operations.len(), request.ordered).await?;
    let mut execution = Execution {
        context,
        constants: constants(context, &request)?,
        request: &request,
        batch,
        results: Results::new(request.detail),
    };
    execution.run().await?;
    let Execution { results, batch, .. } = execution;
    let written = batch.finish().await?;
    let (documents, counts) = results.finish();
    let namespace = CURSOR_NAMESPACE.to_owned();
    let mut reply = first_batch::cursor_reply(context, namespace, documents, request.batch_size)?;
    counts.append(reply.builder());
    written.append_retried(reply.builder());
    Ok(reply)
}

/// Returns the `let` variables and the default collation to use for each namespace in `nsInfo`.
fn constants(context: &Context<'_>, request: &BulkWriteRequest<'_>) -> Result<Vec<Arc<Constants>>> {
    let plain = context.constants(request.variables, ValueOrder::BYTES)?;
    let of = |target| {
        let order = collation::of_collection(context, target);
        collation::of_statement(&plain, Some(&order))
    };
    Ok(request.targets.iter().map(of).collect())
}

struct Execution<'a, 'c> {
    context: &'a Context<'c>,
    request: &'a BulkWriteRequest<'c>,
    /// The `let` variables and default collation of each namespace, in `nsInfo` order.
    constants: Vec<Arc<Constants>>,
    batch: StatementBatch<'a, 'c>,
    results: Results,
}

#[derive(Clone, Copy)]
struct Step<'a, 'c> {
    position: usize,
    operation: &'a BulkOperation<'c>,
    more_follows: bool,
}

impl<'a, 'c> Execution<'a, 'c> {
    async fn run(&mut self) -> Result<()> {
        let operations = &self.request.operations;
        let mut position = 0;
        while let Some(operation) = operations.get(position) {
            self.context.operation.check()?;
            if self.results.fail_if_full(position, operation) {
                return Ok(());
            }
            let target = self.request.targets.get(operation.target);
            let rejection = target.and_then(|target| check_writable(target).err());
            let inserts = match rejection {
                None => self.inserts_from(position),
                Some(_) => Vec::new(),
            };
            let end = position.saturating_add(inserts.len().max(1));
            let step = Step { position, operation, more_follows: end < operations.len() };
            match (rejection, &operation.action) {
                (Some(error), _) => self.record_failure(step, error)?,
                (None, Action::Insert(_)) => self.insert(step, &inserts).await?,
                (None, Action::Update(statement)) => self.update(step, statement).await?,
                (None, Action::Delete(statement)) => self.delete(step, statement).await?,
            }
            if self.request.ordered && self.results.have_failed() {
                return Ok(());
            }
            position = end;
        }
        Ok(())
    }

    /// Returns the documents of the consecutive inserts into one collection, starting at
    /// `position`.
    fn inserts_from(&self, position: usize) -> Vec<RawDoc<'c>> {
        let mut rest = self.request.operations.iter().skip(position).peekable();
        let target = rest.peek().map_or(0, |operation| operation.target);
        rest.map_while(|operation| match operation.action {
            Action::Insert(document) if operation.target == target => Some(document),
            _ => None,
        })
        .collect()
    }

    fn writer<'w>(&'w self, step: Step<'w, 'c>) -> Result<WriteContext<'w>> {
        let target = step.operation.target;
        let known = self.request.targets.get(target).zip(self.constants.get(target));
        let (namespace, constants) = known.ok_or_else(|| {
            CommandError::bad_value(
                "bulkWrite operation has an invalid nsInfo index: it must be the position of an \
                 entry in the nsInfo array",
            )
        })?;
        let actions = match &step.operation.action {
            Action::Insert(_) => &[PrivilegeAction::Insert],
            Action::Update(statement) => update_actions(statement.upsert),
            Action::Delete(_) => &[PrivilegeAction::Remove],
        };
        let bypass_validation = self.request.bypass_validation;
        let writer = self.context.writer(namespace, actions, constants, bypass_validation)?;
        Ok(self.batch.writer(writer, step.position, step.more_follows))
    }

    async fn insert(&mut self, step: Step<'_, 'c>, documents: &[RawDoc<'c>]) -> Result<()> {
        let options = InsertOptions {
            ordered: self.request.ordered,
            keep_empty_timestamps: self.request.keep_empty_timestamps,
            validate: None,
        };
        let writer = self.writer(step)?;
        let inserted = insert::execute(self.context, &writer, documents, options).await?;
        let first = step.position;
        let retried = inserted.retried.iter().map(|offset| first.saturating_add(*offset));
        self.batch.record_retried(retried);
        let mut errors = inserted.errors.into_iter().peekable();
        for offset in 0..documents.len() {
            let position = first.saturating_add(offset);
            match errors.next_if(|(failed, _)| *failed == offset) {
                None => self.results.inserted(position),
                Some((_, error)) => {
                    let error = self.batch.as_statement_error(error)?;
                    self.results.failed(position, step.operation, &error);
                    if self.request.ordered {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    async fn update(
        &mut self,
        step: Step<'_, 'c>,
        statement: &update::UpdateArguments<'c>,
    ) -> Result<()> {
        let earlier = self
            .batch
            .earlier_result(step.position, |result| Ok(retryable_writes::updated(result)))?;
        let outcome = match earlier {
            Some(outcome) => outcome,
            None => update::execute(self.context, &self.writer(step)?, statement).await,
        };
        match outcome {
            Ok(updated) => self.results.updated(step.position, &updated),
            Err(error) => self.record_failure(step, error)?,
        }
        Ok(())
    }

    async fn delete(
        &mut self,
        step: Step<'_, 'c>,
        statement: &delete::DeleteArguments<'c>,
    ) -> Result<()> {
        if self.batch.earlier_result(step.position, |_| Ok(()))?.is_some() {
            self.results.deleted(step.position, 1);
            return Ok(());
        }
        let writer = self.writer(step)?;
        match delete::execute(self.context, &writer, statement, "multi=true").await {
            Ok(n) => self.results.deleted(step.position, n),
            Err(error) => self.record_failure(step, error)?,
        }
        Ok(())
    }

    /// Records an error as the operation's result, or returns it if it must fail the whole command.
    fn record_failure(&mut self, step: Step<'_, 'c>, error: CommandError) -> Result<()> {
        let error = self.batch.as_statement_error(error)?;
        self.results.failed(step.position, step.operation, &error);
        Ok(())
    }
}
