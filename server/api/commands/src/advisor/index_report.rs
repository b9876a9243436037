//! The `quireIndexReport` command.

use crate::catalog::Sizes;
use quire_bson::{DateTime, Document, doc};
use quire_documents::{Collection, FieldOrder, Index, IndexKind, IndexState};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use quire_request::command::{
    Audit, Authorization, DataUse, PrivilegeAction, Resource, own_resources,
};
use quire_request::reply::Reply;
use quire_server_state::namespaces::target_of;
use quire_server_state::{Command, Context, Handler};

const INDEXES_MAX: usize = 500;

pub const COMMAND: Command = Command::new(
    "quireIndexReport",
    "Lists unused and redundant indexes",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::IndexStats], own_resources),
    Audit::None,
    DataUse::Inspects,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let view = context.view()?;
    let started = DateTime::from_system_time(context.server.info().started_at);
    let mut indexes: Vec<Document> = Vec::new();
    for collection in view.catalog().collections() {
        checkpoint()?;
        let namespace = &collection.namespace;
        if !context.allows(&target_of(namespace), &[PrivilegeAction::IndexStats]) {
            continue;
        }
        let problems = problems(collection)?;
        if problems.is_empty() {
            continue;
        }
        let sizes = Sizes::of(context.server, &view, collection)?.indexes;
        for (index, covering) in problems {
            if indexes.len() == INDEXES_MAX {
                return Ok(Reply::of(&doc! { "indexes": indexes, "truncated": true }));
            }
            let size = sizes.iter().find(|(name, _)| *name == index.spec.name);
            let created = index.uses.since_seconds().map_or(0, i64::from).saturating_mul(1000);
            let problem = if covering.is_some() { "redundant" } else { "unused" };
            let mut entry = doc! {
                "database": namespace.database(),
                "collection": namespace.collection(),
                "name": index.spec.name.as_str(),
                "key": index.spec.key().to_document(),
                "bytes": size.map_or(0, |(_, bytes)| i64::try_from(*bytes).unwrap_or(i64::MAX)),
                "since": started.max(DateTime::from_millis(created)),
                "problem": problem,
            };
            if let Some(covering) = covering {
                entry.insert("coveredBy", covering.spec.name.as_str());
            }
            indexes.push(entry);
        }
    }
    Ok(Reply::of(&doc! { "indexes": indexes, "truncated": false }))
}

/// Returns the unused indexes, and the redundant ones with the index that replaces each.
fn problems(collection: &Collection) -> Result<Vec<(&Index, Option<&Index>)>> {
    let all = || collection.secondary_indexes().iter().map(|index| &**index);
    let mut found = Vec::new();
    for index in all().filter(|index| is_optional(index)) {
        checkpoint()?;

        // Of two equivalent optional indexes, only the newer one is redundant.
        let covering = all()
            .filter(|other| covers(other, index))
            .filter(|other| other.id < index.id || !is_optional(other) || !covers(index, other))
            .max_by_key(|other| other.spec.fields.len());
        // Dropping every reported index must not remove the replacement of an index in use.
        let is_needed = index.uses.count() > 0
            || all().any(|other| other.uses.count() > 0 && covers(index, other));
        if covering.is_some() || !is_needed {
            found.push((index, covering));
        }
    }
    Ok(found)
}

/// Returns whether the index is complete and neither enforces uniqueness nor expires documents.
fn is_optional(index: &Index) -> bool {
    let spec = &index.spec;
    index.state == IndexState::Ready
        && !spec.unique
        && !spec.prepare_unique
        && spec.expire_after_seconds.is_none()
}

/// Returns whether `wide` serves every query that `narrow` serves, with no more index entries.
fn covers(wide: &Index, narrow: &Index) -> bool {
    use FieldOrder::{Ascending, Descending};
    let (long, short) = (&wide.spec, &narrow.spec);
    let pairs = || long.fields.iter().zip(&short.fields);
    let is_opposite = |orders: (FieldOrder, FieldOrder)| {
        matches!(orders, (Ascending, Descending) | (Descending, Ascending))
    };
    wide.is_usable()
        && long.kind == IndexKind::Plain
        && short.kind == IndexKind::Plain
        && long.fields.len() >= short.fields.len()
        && pairs().all(|(a, b)| a.path == b.path)
        && (pairs().all(|(a, b)| a.order == b.order)
            || pairs().all(|(a, b)| is_opposite((a.order, b.order))))
        && long.order == short.order
        && long.sparse == short.sparse
        && long.partial_filter == short.partial_filter
        && wide.multikey & !narrow.multikey == 0
}
