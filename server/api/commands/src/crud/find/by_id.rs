//! Fast path for `find` by `_id`, the most common read.
//!
//! It skips query planning and cursor creation: it parses the request in one pass, looks up the
//! `_id` and copies the document into the reply.

use quire_bson::{RawDoc, RawValue};
use quire_documents::ReadView;
use quire_errors::Result;
use quire_execution::{EXPRESS, Watch, local_failure};
use quire_query::filter::is_operator_document;
use quire_request::command::PrivilegeAction;
use quire_request::generic_arguments::is_generic;
use quire_request::reply::Reply;
use quire_server_state::Context;
use std::sync::atomic::Ordering;

/// Estimated size of the reply fields after the document.
const REPLY_TRAILER_BYTES: usize = 256;

/// Returns the reply if the command is a plain `{find: …, filter: {_id: value}}` on a collection,
/// otherwise `None`.
pub fn answer(context: &Context<'_>) -> Option<Result<Reply>> {
    if context.concerns.snapshot().is_some() || context.transaction.is_some() {
        return None;
    }
    let id = wanted_id(context.body())?;
    let RawValue::String(name) = context.target() else { return None };
    let result = context.group().documents.read_latest(|view| look_up(context, view, name, id))?;
    Some(result.and_then(|Found { reply, has_document }| {
        record_metrics(context, has_document);
        context.operation.check().map(|()| reply)
    }))
}

struct Found {
    reply: Reply,
    has_document: bool,
}

/// Returns `None` if `name` is not a collection with an `_id` index.
fn look_up(
    context: &Context<'_>,
    view: &ReadView,
    name: &str,
    id: RawValue<'_>,
) -> Option<Result<Found>> {
    let collection = view.catalog().find_by_name(context.database(), name)?;
    let index = collection.id_index()?;
    if let Err(refused) = context.require_on(&collection.namespace, &[PrivilegeAction::Find]) {
        return Some(Err(refused));
    }
    context.operation.uses(index);
    let mut found = Ok(false);
    let reply = Reply::with(|reply| {
        reply.append_with("cursor", |cursor| {
            cursor.append_array("firstBatch", |batch| {
                found = view.get_by_id(collection, &collection.id_key(id), &mut |row| {
                    batch.reserve(row.doc.as_bytes().len() + REPLY_TRAILER_BYTES);
                    batch.push_doc(row.doc);
                });
            });
            cursor.append_i64("id", 0).append_str("ns", &context.operation.namespace);
        });
    });
    Some(found.map(|has_document| Found { reply, has_document }).map_err(local_failure))
}

fn record_metrics(context: &Context<'_>, found: bool) {
    let (metrics, returned) = (&context.operation.stats, u64::from(found));
    context.operation.examined(returned, returned);
    metrics.returned.fetch_add(returned, Ordering::Relaxed);
    context.server.counters().docs_returned.fetch_add(returned, Ordering::Relaxed);
    metrics.note_plan(EXPRESS);
}

/// Returns the `_id` that a `find` looks up, or `None` if the command has another filter or options
/// that need the query planner.
fn wanted_id(body: RawDoc<'_>) -> Option<RawValue<'_>> {
    let mut id = None;
    for element in body.iter().skip(1) {
        match (element.key(), element.value()) {
            ("filter", RawValue::Document(filter)) if id.is_none() => {
                let mut elements = filter.iter();
                let only = elements.next().filter(|only| only.key() == "_id")?;
                if elements.next().is_some() || !is_plain(only.value()) {
                    return None;
                }
                id = Some(only.value());
            }
            ("limit" | "batchSize", RawValue::Int32(1..=i32::MAX) | RawValue::Int64(1..)) => {}
            ("singleBatch", RawValue::Boolean(_)) => {}
            (name, _) if is_generic(name) => {}
            _ => return None,
        }
    }
    id
}

/// Returns whether a filter value matches by simple equality.
fn is_plain(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Regex { .. } | RawValue::Array(_) | RawValue::Undefined => false,
        RawValue::Document(doc) => !is_operator_document(doc),
        _ => true,
    }
}
