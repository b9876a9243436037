//! The `quireAdviseIndex` command. It plans the given query but never executes it.

use super::candidates::{IndexableFields, KEY_FIELDS_MAX, array_prefix, branches};
use super::hypothetical_plan::HypotheticalPlan;
use crate::crud::{for_each_found, read_collation};
use quire_bson::{ArrayBuilder, DocBuf, Document, RawDoc, RawValue, as_exact_i64, doc};
use quire_documents::{Collection, IndexSpec, Namespace};
use quire_errors::{CommandError, Result};
use quire_protocol::Request;
use quire_query::ValueOrder;
use quire_query::filter::Filter;
use quire_query::interruption::checkpoint;
use quire_query::pipeline::Pipeline;
use quire_query::plan::IndexDescription;
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::namespaces::namespace;
use quire_request::reply::Reply;
use quire_server_state::views::{self, ResolvedNamespace};
use quire_server_state::{Command, Context, Handler};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The number of documents that are read to find out which fields hold arrays.
const SAMPLE_DOCUMENTS: i32 = 200;

/// The query is planned once for each candidate index, so its size is limited.
const QUERY_BYTES_MAX: usize = 64 << 10;

pub const COMMAND: Command = Command::new(
    "quireAdviseIndex",
    "Recommends indexes for a query",
    Authorization::OfNested(required_privileges),
    Audit::None,
    DataUse::Inspects,
    Handler::Async(|context| Box::pin(run(context))),
);

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let Some(command) = request.named().as_document() else { return Ok(()) };
    let part = Request::embedded(request.database(), command);
    let find = Authorization::On(Resource::Collection, &[PrivilegeAction::Find]);
    find.add_required(&request.for_nested(&part), privileges)
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let command = context.target().as_document().ok_or_else(invalid_query)?;
    let target = command.nth(0).and_then(|first| first.value().as_str());
    let target =
        target.filter(|_| command.as_bytes().len() <= QUERY_BYTES_MAX).ok_or_else(invalid_query)?;
    let resolved = views::resolve(context, namespace(context.database(), target)?)?;
    // Advice for a view reveals its definition and the indexes of its base collection.
    context.require_on(&resolved.namespace, &[PrivilegeAction::Find])?;
    let (pipeline, order) = parse(context, &resolved, command)?;
    let name = resolved.namespace.collection();
    let Some(collection) = resolved.collection.as_deref().filter(|_| pipeline.source().is_none())
    else {
        return Ok(reply(name, &[], "", "The query does not read a stored collection."));
    };
    let (front, _) = pipeline.split_pushdown_prefix()?;
    let filter = front.filter().cloned().unwrap_or_else(|| Arc::new(Filter::everything()));
    if filter.searches_text() || filter.is_near() || collection.time_series().is_some() {
        let reason = "Advice is not available for full-text, proximity and time series queries.";
        return Ok(reply(name, &[], "", reason));
    }
    let sort = front.sort().cloned().unwrap_or_default();
    let wanted = front.limit().map(|limit| limit.saturating_add(front.skip()));

    let branches = branches(filter.to_bson().as_raw());
    let mut paths: BTreeSet<String> =
        branches.iter().flat_map(IndexableFields::paths).cloned().collect();
    paths.extend(sort.fields().iter().take(KEY_FIELDS_MAX).map(|(path, _)| path.clone()));
    let arrays = sample_arrays(context, &resolved.namespace, &paths).await?;
    let mut advised = Vec::new();
    for branch in &branches {
        let key = branch.key(sort.fields(), wanted.is_some(), &arrays);
        // A collection can have only one index on `_id` alone.
        if key.iter().any(|(path, _)| path != "_id") {
            advised.push(describe(collection, &key, &order, &arrays)?);
        }
    }

    // Backward elimination: keep a candidate only if the plan is worse without it.
    let mut plan = HypotheticalPlan::of(collection, &filter, &sort, wanted, &advised)?;
    for at in (0..advised.len()).rev() {
        checkpoint()?;
        let candidate = advised.remove(at);
        let without = HypotheticalPlan::of(collection, &filter, &sort, wanted, &advised)?;
        match without.is_as_good_as(&plan) {
            true => plan = without,
            false => advised.insert(at, candidate),
        }
    }
    if let Some(existing) = advised.iter().find_map(|index| duplicate(collection, &index.spec)) {
        let reason = format!(
            "The index {existing} already exists, but it is hidden, still building or multikey."
        );
        let current = HypotheticalPlan::of(collection, &filter, &sort, wanted, &[])?;
        return Ok(reply(name, &[], &current.summary(), &reason));
    }
    let reason = match (advised.len(), plan.is_bounded(), plan.provides_sort) {
        (0, false, false) => "No index was found for the query's conditions or sort.",
        (0, ..) => "An existing index already serves the query.",
        (1, true, true) => "The index finds the matching documents in the requested order.",
        (1, true, false) => "The index narrows the scan to documents that can match the filter.",
        (1, ..) => "The index returns documents in the requested order, which avoids a sort.",
        _ => "Each index serves one branch of the $or, and the plan needs all of them.",
    };
    Ok(reply(name, &advised, &plan.summary(), reason))
}

fn invalid_query() -> CommandError {
    CommandError::bad_value(
        "quireAdviseIndex requires a well-formed find, aggregate, count, distinct, update, delete \
         or findAndModify command on a collection, with one statement and at most 64 KiB",
    )
}

/// Returns the pipeline that selects the same documents as the command, and its collation.
fn parse(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    command: RawDoc<'_>,
) -> Result<(Pipeline, ValueOrder)> {
    let name = command.nth(0).map_or("", |first| first.key());
    let array = |field: &str| command.get(field).and_then(RawValue::as_array);
    let only_statement = |field: &str| {
        let list = array(field).filter(|list| list.iter().count() == 1);
        list.and_then(|list| list.nth(0)?.value().as_document()).ok_or_else(invalid_query)
    };
    let (statement, filter_field) = match name {
        "find" | "aggregate" => (command, "filter"),
        "count" | "distinct" | "findAndModify" => (command, "query"),
        "update" => (only_statement("updates")?, "q"),
        "delete" => (only_statement("deletes")?, "q"),
        _ => return Err(invalid_query()),
    };
    let order = resolved.order(read_collation(document(statement, "collation")?)?)?;
    let constants = context.constants(document(command, "let")?, order.clone())?;
    if name == "aggregate" {
        let stages = array("pipeline").ok_or_else(invalid_query)?;
        return Ok((resolved.parse(stages, &constants)?, order));
    }
    let filter = document(statement, filter_field)?.unwrap_or(RawDoc::EMPTY);
    let mut stages = ArrayBuilder::detached();
    if resolved.is_view {
        stages.push_with(|stage| _ = stage.append_doc("$match", filter));
    }
    if let Some(sort) = document(statement, "sort")?
        && !sort.is_empty()
        && sort.get("$natural").is_none()
    {
        stages.push_with(|stage| _ = stage.append_doc("$sort", sort));
    }
    let limit = match name {
        "findAndModify" => Some(1),
        _ => statement.get("limit").and_then(as_exact_i64).filter(|limit| *limit > 0),
    };
    if let Some(limit) = limit {
        stages.push_with(|stage| _ = stage.append_i64("$limit", limit));
    }
    let stages = stages.finish();
    let pipeline = match resolved.is_view {
        true => resolved.parse(stages.as_raw(), &constants)?,
        false => Pipeline::parse_after_query(filter, stages.as_raw(), &constants)?,
    };
    Ok((pipeline, order))
}

fn document<'a>(parent: RawDoc<'a>, field: &str) -> Result<Option<RawDoc<'a>>> {
    match parent.get(field) {
        None | Some(RawValue::Null) => Ok(None),
        Some(RawValue::Document(found)) => Ok(Some(found)),
        Some(other) => Err(CommandError::type_mismatch(format!(
            "The field '{field}' must be an object, but got {}",
            other.type_name()
        ))),
    }
}

/// Maps each path that is multikey in the collection's first documents to the path of its array.
async fn sample_arrays(
    context: &Context<'_>,
    namespace: &Namespace,
    paths: &BTreeSet<String>,
) -> Result<BTreeMap<String, String>> {
    let find = DocBuf::from(&doc! { "find": namespace.collection(), "limit": SAMPLE_DOCUMENTS });
    let mut arrays = BTreeMap::new();
    for_each_found(context, namespace.clone(), find.as_raw(), |found| {
        for path in paths {
            if let Some(prefix) = array_prefix(found, path) {
                arrays.insert(path.clone(), prefix.to_owned());
            }
        }
        Ok(())
    })
    .await?;
    Ok(arrays)
}

/// Describes a candidate index to the planner. Its specification is valid for `createIndexes`.
fn describe(
    collection: &Collection,
    key: &[(String, i32)],
    order: &ValueOrder,
    arrays: &BTreeMap<String, String>,
) -> Result<IndexDescription> {
    let (mut pattern, mut parts, mut multikey) = (Document::new(), Vec::new(), 0_u32);
    for (at, (path, direction)) in key.iter().enumerate() {
        pattern.insert(path.as_str(), *direction);
        parts.push(format!("{path}_{direction}"));
        multikey |= u32::from(arrays.contains_key(path)) << at;
    }
    let mut name = parts.join("_");
    while collection.index_by_name(&name).is_some() {
        name.push_str("_advised");
    }
    let mut spec = doc! { "key": pattern, "name": name };
    if let Some(collation) = order.collation() {
        spec.insert("collation", collation.to_document().as_raw().to_document());
    } else if collection.order().collation().is_some() {
        spec.insert("collation", doc! { "locale": "simple" });
    }
    let spec = IndexSpec::parse(DocBuf::from(&spec))
        .map_err(|error| CommandError::bad_value(error.to_string()))?;
    IndexDescription::new(Arc::new(spec), multikey)
}

/// Returns the name of an index that would make `createIndexes` reject `spec` as a duplicate.
fn duplicate<'c>(collection: &'c Collection, spec: &IndexSpec) -> Option<&'c str> {
    collection
        .indexes
        .iter()
        .map(|index| &index.spec)
        .filter(|other| !other.sparse && other.partial_filter.is_none())
        .find(|other| other.fields == spec.fields && other.order == spec.order)
        .map(|other| other.name.as_str())
}

fn reply(collection: &str, advised: &[IndexDescription], summary: &str, reason: &str) -> Reply {
    let indexes: Vec<Document> =
        advised.iter().map(|index| index.spec.document.as_raw().to_document()).collect();
    Reply::of(&doc! {
        "indexes": indexes, "collection": collection, "planSummary": summary, "reason": reason,
    })
}
