//! `explain` for `update`, `delete` and `findAndModify`. Finds the matching documents without
//! changing them.

use super::pushdown::push_down_find;
use super::{ClientResult, ExplainedQuery, target};
use crate::crud::find::{self, FindRequest};
use crate::crud::update::UpdateArguments;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_execution::PlanNode;
use quire_execution::writes::UpdateStatement;
use quire_query::Constants;
use quire_query::filter::Filter;
use quire_query::update::{Update, UpdateOptions, UpdateOutcome};
use quire_request::arguments::integer;
use quire_request::command::PrivilegeAction;
use quire_server_state::Context;
use std::sync::Arc;

/// An update that is evaluated on each matching document but not written.
pub struct TriedUpdate {
    update: Update,
    filter: Arc<Filter>,
    pub upserts: bool,
}

impl TriedUpdate {
    fn read(command: RawDoc<'_>, name: &str, constants: &Arc<Constants>) -> Result<TriedUpdate> {
        if name == "update" {
            let statement = only_statement(command, "updates")?;
            let statement = UpdateArguments::read(statement)?;
            let UpdateStatement { selection, update, upsert, .. } = statement.parse(constants)?;
            return Ok(TriedUpdate { update, filter: selection.filter().clone(), upserts: upsert });
        }
        let filter = command.get("query").and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
        let array_filters = command.get("arrayFilters").and_then(RawValue::as_array);
        let update = command.get("update").unwrap_or(RawValue::Null);
        Ok(TriedUpdate {
            update: Update::parse(
                update,
                constants,
                UpdateOptions { array_filters, multi: false },
            )?,
            filter: Arc::new(Filter::parse_query(filter, constants)?),
            upserts: command.get("upsert").is_some_and(is_true),
        })
    }

    pub fn changes(&self, doc: RawDoc<'_>) -> Result<bool> {
        Ok(matches!(self.update.apply_to_match(doc, &self.filter)?, UpdateOutcome::Changed { .. }))
    }
}

pub fn plan_write<'a>(
    context: &Context<'_>,
    command: RawDoc<'a>,
    name: &'static str,
) -> Result<ExplainedQuery<'a>> {
    let action = match name {
        "update" => PrivilegeAction::Update,
        "delete" => PrivilegeAction::Remove,
        _ => PrivilegeAction::Find,
    };
    let resolved = target(context, command, action)?;
    if resolved.is_view {
        let name_in_command =
            command.nth(0).and_then(|element| element.value().as_str()).unwrap_or_default();
        return Err(CommandError::new(
            Code::CommandNotSupportedOnView,
            format!(
                "Namespace {}.{name_in_command} is a view, not a collection",
                context.database()
            ),
        ));
    }
    let search = search(command, name)?;
    let request = FindRequest::read(search.as_raw())?;
    let variables = command.get("let").and_then(RawValue::as_document);
    let constants = context.constants(variables, resolved.order(request.collation.clone())?)?;
    let mut prepared = find::prepare(context, &resolved, &request, &constants)?;
    let removes = name == "delete" || command.get("remove").is_some_and(is_true);
    let (stage, update) = match removes {
        true => ("DELETE", None),
        false => ("UPDATE", Some(TriedUpdate::read(command, name, &constants)?)),
    };
    push_down_find(&mut prepared.plan, &request);
    prepared.plan.wrap_root(|tree| PlanNode::above(stage, without_limit(tree), |_| {}));
    let fields = command.get("fields").and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
    if !fields.is_empty() {
        prepared.plan.wrap_root(|tree| {
            PlanNode::above("PROJECTION_DEFAULT", tree, |details| {
                details.append_doc("transformBy", fields);
            })
        });
    }
    let result = match name {
        "findAndModify" if command.get("new").is_some_and(is_true) => {
            ClientResult::DocumentsOrUpsert
        }
        "findAndModify" => ClientResult::Documents,
        _ => ClientResult::Nothing,
    };
    let query = ExplainedQuery::of_read(&resolved, prepared, command);
    Ok(ExplainedQuery { update, written: Some(resolved), result, ..query })
}

/// Removes the top `LIMIT` node from an explained plan. A single-document write already stops after
/// its first match.
fn without_limit(mut tree: PlanNode) -> PlanNode {
    match tree.inputs.pop() {
        Some(input) if tree.stage == "LIMIT" => input,
        input => {
            tree.inputs.extend(input);
            tree
        }
    }
}

/// Builds the `find` command that matches the documents the write would change.
fn search(command: RawDoc<'_>, name: &str) -> Result<DocBuf> {
    let mut find = DocBuilder::new();
    find.append_i32("find", 1);
    let (statement, filter, all) = match name {
        "update" => {
            let statement = only_statement(command, "updates")?;
            (statement, "q", statement.get("multi").is_some_and(is_true))
        }
        "delete" => {
            let statement = only_statement(command, "deletes")?;
            (statement, "q", statement.get("limit").and_then(integer) == Some(0))
        }
        _ => (command, "query", false),
    };
    let same = ["sort", "hint", "collation"].map(|name| (name, name));
    for (from, to) in [(filter, "filter")].into_iter().chain(same) {
        match statement.get(from) {
            // Omit a null `query`, `sort` or `collation`: write commands accept null there, but
            // `find` does not.
            Some(RawValue::Null) if matches!(from, "query" | "sort" | "collation") => (),
            Some(value) => {
                find.append(to, value);
            }
            None => (),
        }
    }
    if !all {
        find.append_i32("limit", 1);
    }
    Ok(find.finish())
}

fn only_statement<'a>(command: RawDoc<'a>, name: &str) -> Result<RawDoc<'a>> {
    let statements = command.get(name).and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
    let only = statements.nth(0).and_then(|element| element.value().as_document());
    match (only, statements.count()) {
        (Some(only), 1) => Ok(only),
        _ => {
            Err(CommandError::new(Code::InvalidLength, "explained write batches must be of size 1"))
        }
    }
}

fn is_true(value: RawValue<'_>) -> bool {
    value.as_bool().unwrap_or_else(|| integer(value).is_some_and(|n| n != 0))
}
