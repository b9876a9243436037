//! Change stream DDL events, which only streams with `showExpandedEvents` receive.
//!
//! As in MongoDB, a time series appears as a view on its buckets, and only changes to that view
//! produce events.

use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_documents::{CollectionId, Effect, Effects, IndexId, Layout};
use quire_oplog::oplog_view::{Modification, command_of, identity_of};
use quire_time_series::system_buckets::view_definition;

/// The type-specific fields of a DDL change event.
pub(crate) struct DdlEvent<'a> {
    pub(crate) name: &'static str,
    pub(crate) description: DocBuf,
    pub(crate) namespace_type: Option<&'static str>,
    pub(crate) state_before: Option<RawDoc<'a>>,
}

impl<'a> DdlEvent<'a> {
    fn new(name: &'static str, description: DocBuf) -> DdlEvent<'a> {
        DdlEvent { name, description, namespace_type: None, state_before: None }
    }
}

/// Returns the DDL event for a logged catalog change, if any. `image` is the state before the
/// change.
pub(crate) fn event<'a>(
    content: &'a Effects,
    effect: &'a Effect,
    image: Option<RawDoc<'a>>,
) -> Option<DdlEvent<'a>> {
    let is_view =
        |id: CollectionId| identity_of(content, id).is_some_and(|(uuid, _)| uuid.is_none());
    match effect {
        Effect::CreateCollection { namespace, options, layout, .. } => {
            let (kind, description) = match view_definition(namespace, options.as_raw()) {
                Some(definition) => ("timeseries", definition),
                None if *layout == Layout::View => ("view", options.clone()),
                None => ("collection", without_name(command_of(content, effect)?.as_raw())),
            };
            Some(DdlEvent { namespace_type: Some(kind), ..DdlEvent::new("create", description) })
        }
        Effect::ModifyCollection { id, options } if is_view(*id) => {
            let request = Modification::read(image?)?.request;
            let (_, namespace) = identity_of(content, *id)?;
            let definition = match view_definition(namespace, options.as_raw()) {
                Some(definition) => request.get("timeseries").map(|_| definition)?,
                None => options.clone(),
            };
            Some(DdlEvent::new("modify", definition))
        }
        _ if effect.collection().is_some_and(is_view) => None,
        Effect::ModifyCollection { .. } | Effect::ModifyIndex { .. } => {
            let Modification { request, state_before } = Modification::read(image?)?;
            Some(DdlEvent {
                state_before: Some(state_before),
                ..DdlEvent::new("modify", request.into())
            })
        }
        // Report `createIndexes` when the index becomes usable by queries, not when its build
        // starts.
        Effect::IndexReady { index, .. } => index_event("createIndexes", content, *index),
        Effect::DropIndex { index, .. } => index_event("dropIndexes", content, *index),
        _ => None,
    }
}

fn without_name(command: RawDoc<'_>) -> DocBuf {
    let mut options = DocBuilder::new();
    command.iter().skip(1).for_each(|option| _ = options.append_element(option));
    options.finish()
}

fn index_event<'a>(name: &'static str, content: &Effects, index: IndexId) -> Option<DdlEvent<'a>> {
    let created = content.effects.iter().find_map(|effect| match effect {
        Effect::CreateIndex { id, spec, .. } if *id == index => Some(spec),
        _ => None,
    });
    let spec = content.names.index(index).or(created)?;
    let mut b = DocBuilder::new();
    b.append_array("indexes", |list| _ = list.push_doc(spec.as_raw()));
    Some(DdlEvent::new(name, b.finish()))
}
