//! Changes of the catalogue, as the commands that the oplog has for them.

use super::{Operation, Target, target};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, doc};
use quire_documents::{
    Collection, CollectionId, Effect, Effects, IndexId, Layout, Namespace, TimeSeries,
};

/// Properties of an index that `collMod` can change.
const MODIFIABLE: [&str; 4] = ["expireAfterSeconds", "hidden", "unique", "prepareUnique"];

/// `None` where the entry does not tell what it is about, or when the effect is no such change.
pub(super) fn of<'a>(content: &'a Effects, effect: &'a Effect) -> Option<Operation<'a>> {
    match effect {
        Effect::CreateCollection { namespace, uuid, options, layout, .. } => {
            let target = Target { uuid: Some(uuid), namespace };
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
        // What `$out` has filled is temporary no more, which its new name tells.
        Effect::ModifyCollection { id, .. } if is_renamed(content, *id) => {
            Some(Operation::Note(DocBuf::from(&doc! { "msg": "a collection that stays" })))
        }
        Effect::ModifyCollection { id, options } => on(content, *id, |b, target| {
            b.append_str("collMod", target.namespace.collection());
            if let Some(spec) = index_modified_with(content, *id) {
                b.append_with("index", |index| append_modified(index, spec.as_raw()));
            }
            append_modifications(b, options.as_raw());
        }),
        Effect::CreateIndex { collection, spec, .. } => on(content, *collection, |b, target| {
            b.append_str("createIndexes", target.namespace.collection());
            append_all(b, spec.as_raw());
        }),
        // The change of the collection that goes with it tells the same.
        Effect::ModifyIndex { spec, .. } if TimeSeries::has_made(spec.as_raw()) => {
            Some(Operation::Note(DocBuf::from(&doc! { "msg": "expiry of a time series" })))
        }
        Effect::ModifyIndex { collection, .. } if is_modified(content, *collection) => {
            Some(Operation::Note(DocBuf::from(&doc! { "msg": "an index of that collection" })))
        }
        Effect::ModifyIndex { collection, spec, .. } => on(content, *collection, |b, target| {
            b.append_str("collMod", target.namespace.collection());
            b.append_with("index", |index| append_modified(index, spec.as_raw()));
        }),
        Effect::DropIndex { collection, index } => drop_of(content, *collection, *index),
        _ => None,
    }
}

/// Whether the same command has changed the collection itself.
fn is_modified(content: &Effects, collection: CollectionId) -> bool {
    let is_it = |effect: &Effect| matches!(effect, Effect::ModifyCollection { id, .. } if *id == collection);
    content.effects.iter().any(is_it)
}

fn is_renamed(content: &Effects, collection: CollectionId) -> bool {
    let is_it = |effect: &Effect| matches!(effect, Effect::RenameCollection { id, .. } if *id == collection);
    content.effects.iter().any(is_it)
}

/// The index that the command which has changed a collection has changed as well.
fn index_modified_with(content: &Effects, modified: CollectionId) -> Option<&DocBuf> {
    content.effects.iter().find_map(|effect| match effect {
        Effect::ModifyIndex { collection, spec, .. } if *collection == modified => {
            Some(spec).filter(|spec| !TimeSeries::has_made(spec.as_raw()))
        }
        _ => None,
    })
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

/// The options of a collection by the names that `collMod` has for them. One that is not there any
/// more is told by the value that takes it away.
fn append_modifications(b: &mut DocBuilder, options: RawDoc<'_>) {
    let nothing = RawValue::Document(RawDoc::EMPTY);
    let series = options.get("timeseries").and_then(RawValue::as_document);
    let takes_rules = options.get("viewOn").is_none() && series.is_none();
    let is_capped = options.get("capped").is_some();
    let off = DocBuf::from(&doc! { "enabled": false });
    let off = RawValue::Document(off.as_raw());
    for (name, own, without) in [
        ("size", "cappedSize", None),
        ("max", "cappedMax", Some(RawValue::Int32(0)).filter(|_| is_capped)),
        ("validator", "validator", Some(nothing).filter(|_| takes_rules)),
        ("validationLevel", "validationLevel", None),
        ("validationAction", "validationAction", None),
        ("expireAfterSeconds", "expireAfterSeconds", series.map(|_| RawValue::String("off"))),
        (Collection::IMAGES, Collection::IMAGES, Some(off).filter(|_| takes_rules)),
        ("viewOn", "viewOn", None),
        ("pipeline", "pipeline", None),
    ] {
        if let Some(value) = options.get(name).or(without) {
            b.append(own, value);
        }
    }
    if let Some(series) = series {
        b.append_with("timeseries", |b| {
            let fields = ["timeField", "metaField"];
            for option in series.iter().filter(|option| !fields.contains(&option.key())) {
                b.append_element(option);
            }
        });
    }
}

fn append_modified(b: &mut DocBuilder, spec: RawDoc<'_>) {
    for element in spec {
        if element.key() == "name" || MODIFIABLE.contains(&element.key()) {
            b.append_element(element);
        }
    }
}

fn append_all(b: &mut DocBuilder, options: RawDoc<'_>) {
    for element in options {
        b.append_element(element);
    }
}
