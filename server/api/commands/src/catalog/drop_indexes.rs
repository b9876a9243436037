//! The `dropIndexes` command: drops indexes by name or key pattern, or all except the `_id` index.

use super::{index_spec, listing, target};
use quire_bson::{RawDoc, RawValue, fields, shell_text};
use quire_compat::stable_api::Api;
use quire_documents::{Collection, Effect, Index};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "dropIndexes",
    "Drops indexes from a collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::DropIndex]),
    Audit::DropIndexes,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.dropping_definitions()
.with_aliases(&["deleteIndexes"])
.on_collection()
.in_api(Api::V1);

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.lookup_namespace()?;
    let mut arguments = context.arguments()?;
    let wanted = arguments.take("index").ok_or_else(|| arguments.missing("index"))?;
    arguments.finish()?;
    let before = context
        .catalog_writer(&namespace, &[PrivilegeAction::DropIndex])?
        .change_catalog_within(context.concerns.deadline(), |catalog| {
            let missing = || format!("ns not found {namespace}");
            let collection = target::existing(catalog, &namespace, missing)?;
            let drop = |index: Arc<Index>| Effect::DropIndex {
                collection: collection.id,
                index: index.id,
            };
            let effects = selected_indexes(collection, wanted)?.into_iter().map(drop).collect();
            Ok((effects, listing::index_count(collection)))
        })
        .await?;
    Ok(Reply::with(|reply| {
        reply.append_i32("nIndexesWas", i32::try_from(before).unwrap_or(i32::MAX));
        if wanted.as_str() == Some("*") {
            reply.append_str("msg", "non-_id indexes dropped for collection");
        }
    }))
}

/// Resolves the `index` argument to the indexes to drop.
fn selected_indexes(collection: &Collection, wanted: RawValue<'_>) -> Result<Vec<Arc<Index>>> {
    match wanted {
        RawValue::String("*") => Ok(collection.secondary_indexes().to_vec()),
        RawValue::String(name) => Ok(vec![by_name(collection, name)?]),
        RawValue::Document(key) => Ok(vec![by_key(collection, key)?]),
        RawValue::Array(names) => {
            let mut selected_indexes: Vec<Arc<Index>> = Vec::new();
            for name in names {
                let RawValue::String(name) = name.value() else { return Err(wrong_type(wanted)) };
                let index = by_name(collection, name)?;
                // An index name listed twice fails with "index not found", as if its first
                // occurrence had already dropped the index.
                if selected_indexes.iter().any(|other| other.id == index.id) {
                    return Err(not_found(name));
                }
                selected_indexes.push(index);
            }
            Ok(selected_indexes)
        }
        other => Err(wrong_type(other)),
    }
}

fn wrong_type(value: RawValue<'_>) -> CommandError {
    fields::wrong_type("dropIndexes.index", value, "[string, object, array]")
}

fn by_name(collection: &Collection, name: &str) -> Result<Arc<Index>> {
    let is_shown =
        |found: &&Arc<Index>| collection.visible_indexes().iter().any(|shown| shown.id == found.id);
    let found = collection.index_by_name(name).filter(is_shown);
    droppable(collection, found.ok_or_else(|| not_found(name))?)
}

fn not_found(name: &str) -> CommandError {
    CommandError::new(Code::IndexNotFound, format!("index not found with name [{name}]"))
}

fn by_key(collection: &Collection, key: RawDoc<'_>) -> Result<Arc<Index>> {
    let like: Vec<_> = collection
        .visible_indexes()
        .iter()
        .filter(|index| index_spec::same_pattern(index.spec.key(), key))
        .collect();
    match like.as_slice() {
        [] => Err(CommandError::new(
            Code::IndexNotFound,
            format!("can't find index with key: {}", shell_text(key)),
        )),
        [index] => droppable(collection, index),
        [first, second, ..] => Err(CommandError::new(
            Code::AmbiguousIndexKeyPattern,
            format!(
                "{} indexes found for key: {}, identify by name instead. Conflicting indexes: {}, {}",
                like.len(),
                shell_text(key),
                shell_text(first.spec.document.as_raw()),
                shell_text(second.spec.document.as_raw())
            ),
        )),
    }
}

fn droppable(collection: &Collection, index: &Arc<Index>) -> Result<Arc<Index>> {
    if index.is_on_id() && collection.option("clusteredIndex").is_some() {
        return Err(CommandError::location(5_979_800, "cannot drop the clustered index"));
    }
    if index.is_on_id() {
        return Err(CommandError::invalid_options("cannot drop _id index"));
    }
    Ok(index.clone())
}
