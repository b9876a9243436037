//! Converts catalog changes to oplog commands.

use super::{Operation, Target, note, target};
use crate::oplog_view::Modification;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, doc};
use quire_documents::{CollectionId, Effect, Effects, IndexId, Layout, Namespace};

/// Returns the oplog command for a logged catalog change. Returns `None` for other changes, or if
/// the log entry does not record the collection's name.
pub(super) fn of<'a>(
    content: &'a Effects,
    effect: &'a Effect,
    image: Option<RawDoc<'_>>,
) -> Option<Operation<'a>> {
    match effect {
        Effect::CreateCollection { id, namespace, options, layout, .. } => {
            let target = target(content, *id)?;
            Some(Operation::Command { target, o: creation(namespace, options, *layout), o2: None })
        }
        Effect::DropCollection { id } => on(content, *id, |b, target| {
            b.append_str("drop", target.namespace.collection());
        }),
        Effect::RenameCollection { id, to, drop_target } => on(content, *id, |b, renamed| {
            b.append_str("renameCollection", &renamed.namespace.to_string());
            b.append_str("to", &to.to_string()).append_bool("stayTemp", false);
            let dropped = drop_target.and_then(|id| target(content, id)?.uuid);
            if let Some(bytes) = dropped {
                b.append("dropTarget", RawValue::Binary { subtype: 4, bytes });
            }
        }),
        Effect::ModifyCollection { id, .. } | Effect::ModifyIndex { collection: id, .. } => {
            let Some(modification) = image.and_then(Modification::read) else {
                return Some(note("options changed as part of another operation"));
            };
            on(content, *id, |b, target| {
                b.append_str("collMod", target.namespace.collection());
                append_all(b, modification.request);
            })
        }
        Effect::CreateIndex { collection, spec, .. } => on(content, *collection, |b, target| {
            b.append_str("createIndexes", target.namespace.collection());
            append_all(b, spec.as_raw());
        }),
        Effect::DropIndex { collection, index } => drop_of(content, *collection, *index),
        _ => None,
    }
}

fn on<'a>(
    content: &'a Effects,
    id: CollectionId,
    build: impl FnOnce(&mut DocBuilder, &Target<'_>),
) -> Option<Operation<'a>> {
    let target = target(content, id)?;
    let mut o = DocBuilder::new();
    build(&mut o, &target);
    Some(Operation::Command { target, o: o.finish(), o2: None })
}

fn creation(namespace: &Namespace, options: &DocBuf, layout: Layout) -> DocBuf {
    let mut o = DocBuilder::new();
    o.append_str("create", namespace.collection());
    append_all(&mut o, options.as_raw());
    let own = ["clusteredIndex", "timeseries"];
    let has_id_index = own.iter().all(|option| options.as_raw().get(option).is_none());
    if layout != Layout::View && has_id_index {
        let mut on_id = doc! { "v": 2, "key": { "_id": 1 }, "name": "_id_" };
        if let Some(collation) = options.as_raw().get("collation") {
            on_id.insert("collation", collation.to_bson());
        }
        o.append_doc("idIndex", DocBuf::from(&on_id).as_raw());
    }
    o.finish()
}

fn drop_of(content: &Effects, id: CollectionId, index: IndexId) -> Option<Operation<'_>> {
    let spec = content.names.index(index)?;
    let target = target(content, id)?;
    let mut o = DocBuilder::new();
    o.append_str("dropIndexes", target.namespace.collection());
    o.append("index", spec.as_raw().get("name").unwrap_or(RawValue::Null));
    Some(Operation::Command { target, o: o.finish(), o2: Some(spec.clone()) })
}

fn append_all(b: &mut DocBuilder, options: RawDoc<'_>) {
    for element in options {
        b.append_element(element);
    }
}
