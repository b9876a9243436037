//! Converts the row and catalog changes in a log entry to change stream events.

#[cfg(test)]
mod tests;

use crate::ddl::{self, DdlEvent};
use crate::images::EventImages;
use crate::options::StreamOptions;
use crate::resume_token::{EventPosition, ResumeToken};
use crate::update_description;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, difference};
use quire_documents::{CollectionId, Effect, Effects, Namespace, SessionKey, UpdatedRow};
use quire_log::Timestamp;
use quire_oplog::oplog_view::{identity_of, time_of};

/// Estimated size of an event, excluding its full document.
const EVENT_BYTES: usize = 512;

/// A change to a collection or database, read from the log.
pub(crate) struct LoggedChange<'a> {
    pub(crate) event_position: EventPosition,
    pub(crate) kind: ChangeKind<'a>,
    /// The collection's UUID and its name at the time of the change. A view has no UUID.
    collection: Option<(Option<&'a [u8; 16]>, &'a Namespace)>,
    /// The pre-image, if the collection records them.
    image: Option<RawDoc<'a>>,
    wall_millis: i64,
    /// The session and transaction number, if the change is part of a transaction.
    transaction: Option<(&'a SessionKey, i64)>,
}

pub(crate) enum ChangeKind<'a> {
    Insert(RawDoc<'a>),
    Replace(RawDoc<'a>),
    Update {
        collection: CollectionId,
        difference: RawDoc<'a>,
        row: &'a UpdatedRow,
    },
    /// A delete, with the document key `{_id: ...}`.
    Delete(RawDoc<'a>),
    Drop,
    DropDatabase(&'a str),
    Rename {
        to: &'a Namespace,
        dropped: Option<&'a [u8; 16]>,
    },
    /// An event reported only with `showExpandedEvents`.
    Expanded(DdlEvent<'a>),
}

impl<'a> LoggedChange<'a> {
    /// Returns the change at `position` in a log entry, or `None` if it produces no change stream
    /// event.
    pub(crate) fn at(
        position: usize,
        content: &'a Effects,
        entry_time: Timestamp,
    ) -> Option<LoggedChange<'a>> {
        let effect = content.effects.get(position)?;
        let image = content.image_before(position);
        let kind = ChangeKind::of(content, effect, image)?;
        let collection = match effect.collection() {
            Some(id) => Some(identity_of(content, id)?),
            None => None,
        };
        let part = content.part();
        let transaction = part.map(|part| (&part.session, part.txn_number)).or(content.commits());
        let effects_after = content.effects.len() - 1 - position;
        let (time, number) = match (part, transaction) {
            (Some(part), _) => (part.commit, part.effects_before.saturating_add(position as u64)),
            (None, Some(_)) => (entry_time, position as u64),
            (None, None) => (time_of(effect, effects_after, entry_time), 0),
        };
        let event_position = EventPosition { time, is_event: true, number, is_invalidation: false };
        let wall_millis = content.wall_millis;
        Some(LoggedChange { event_position, kind, collection, image, wall_millis, transaction })
    }

    pub(crate) fn namespace(&self) -> Option<&'a Namespace> {
        self.collection.map(|(_, namespace)| namespace)
    }

    fn uuid(&self) -> Option<&'a [u8; 16]> {
        self.collection.and_then(|(uuid, _)| uuid)
    }

    /// Returns whether the change concerns a view or a time series collection.
    pub(crate) fn is_of_view(&self) -> bool {
        self.collection.is_some_and(|(uuid, _)| uuid.is_none())
    }

    pub(crate) fn before(&self) -> Option<DocBuf> {
        self.image.map(DocBuf::from)
    }

    pub(crate) fn after(&self) -> Option<DocBuf> {
        let ChangeKind::Update { difference, row, .. } = self.kind else { return None };
        let before = self.image?;
        match row {
            UpdatedRow::Full { doc, .. } => Some(doc.as_raw().into()),
            UpdatedRow::Patched { .. } => difference::apply(before, difference).ok(),
        }
    }

    /// Returns the position of the `invalidate` event that follows this change.
    pub(crate) fn invalidation(&self) -> EventPosition {
        EventPosition { is_invalidation: true, ..self.event_position }
    }

    pub(crate) fn token_at(&self, event_position: EventPosition) -> ResumeToken {
        let mut identifier = DocBuilder::new();
        identifier.append_str("operationType", self.kind.name());
        if let Some(key) = self.kind.document_key() {
            identifier.append_doc("documentKey", key.as_raw());
        }
        if let Some(description) = self.kind.description() {
            identifier.append_doc("operationDescription", description.as_raw());
        }
        ResumeToken::of_event(event_position, self.uuid(), identifier.finish().as_raw())
    }

    /// Builds the change event document. `showExpandedEvents` adds further fields. An oversized
    /// `updateDescription` is omitted.
    pub(crate) fn document(&self, options: &StreamOptions, images: &EventImages) -> DocBuf {
        let expanded = options.expanded;
        let after = match self.kind {
            ChangeKind::Insert(doc) | ChangeKind::Replace(doc) => Some(RawValue::Document(doc)),
            _ => images.after.value(),
        };
        let bytes = after.and_then(RawValue::as_document).map_or(0, |doc| doc.as_bytes().len());
        let bytes = Vec::with_capacity(EVENT_BYTES.saturating_add(bytes));
        let mut b = DocBuilder::in_buffer(bytes);
        let uuid = self.uuid().filter(|_| expanded);
        self.append_head(&mut b, (self.event_position, self.kind.name()), uuid);
        if let Some(after) = after {
            b.append("fullDocument", after);
        }
        if let ChangeKind::DropDatabase(name) = self.kind {
            b.append_with("ns", |ns| _ = ns.append_str("db", name));
        }
        if let Some(namespace) = self.namespace() {
            append_namespace(&mut b, "ns", namespace);
        }
        if let ChangeKind::Expanded(DdlEvent { namespace_type: Some(created), .. }) = self.kind {
            b.append_str("nsType", created);
        }
        if let ChangeKind::Rename { to, .. } = self.kind {
            append_namespace(&mut b, "to", to);
        }
        if let Some(key) = self.kind.document_key() {
            b.append_doc("documentKey", key.as_raw());
        }
        if let Some(description) = self.kind.description().filter(|_| expanded) {
            b.append_doc("operationDescription", description.as_raw());
        }
        if let ChangeKind::Update { difference, .. } = self.kind {
            if options.raw_differences {
                b.append_with("rawUpdateDescription", |b| {
                    b.append_i32("$v", 2).append_doc("diff", difference);
                });
            } else {
                update_description::append(&mut b, difference, expanded);
            }
        }
        if let ChangeKind::Expanded(DdlEvent { state_before: Some(before), .. }) = self.kind {
            b.append_doc("stateBeforeChange", before);
        }
        if let Some(before) = images.before.value() {
            b.append("fullDocumentBeforeChange", before);
        }
        if let Some((session, number)) = self.transaction {
            b.append_i64("txnNumber", number);
            b.append_with("lsid", |lsid| {
                lsid.append("id", RawValue::Binary { subtype: 4, bytes: &session.id });
                lsid.append("uid", RawValue::Binary { subtype: 0, bytes: &session.user });
            });
        }
        b.finish()
    }

    /// Returns a short description of the event for error messages; the full event may exceed the
    /// reply size limit.
    pub(crate) fn summary(&self) -> DocBuf {
        let (time, increment) =
            (self.event_position.time.seconds(), self.event_position.time.increment());
        let mut b = DocBuilder::new();
        b.append_str("operationType", self.kind.name());
        if let Some(namespace) = self.namespace() {
            append_namespace(&mut b, "ns", namespace);
        }
        b.append("clusterTime", RawValue::Timestamp { time, increment });
        if let Some((_, number)) = self.transaction {
            b.append_i64("txnNumber", number);
        }
        b.finish()
    }

    pub(crate) fn invalidate(&self) -> DocBuf {
        let mut b = DocBuilder::new();
        self.append_head(&mut b, (self.invalidation(), "invalidate"), None);
        b.finish()
    }

    fn append_head(
        &self,
        b: &mut DocBuilder,
        (event_position, name): (EventPosition, &str),
        uuid: Option<&[u8; 16]>,
    ) {
        let (time, increment) = (event_position.time.seconds(), event_position.time.increment());
        b.append_doc("_id", self.token_at(event_position).to_doc().as_raw());
        b.append_str("operationType", name);
        b.append("clusterTime", RawValue::Timestamp { time, increment });
        if let Some(bytes) = uuid {
            b.append("collectionUUID", RawValue::Binary { subtype: 4, bytes });
        }
        b.append("wallTime", RawValue::DateTime(self.wall_millis));
    }
}

pub(crate) fn append_namespace(b: &mut DocBuilder, name: &str, namespace: &Namespace) {
    b.append_with(name, |b| {
        b.append_str("db", namespace.database()).append_str("coll", namespace.collection());
    });
}

impl<'a> ChangeKind<'a> {
    fn of(
        content: &'a Effects,
        effect: &'a Effect,
        image: Option<RawDoc<'a>>,
    ) -> Option<ChangeKind<'a>> {
        Some(match effect {
            Effect::InsertRow { doc, .. } => ChangeKind::Insert(doc.as_raw()),
            Effect::ReplaceRow { doc, .. } => ChangeKind::Replace(doc.as_raw()),
            Effect::UpdateRow { collection, difference, row, .. } => {
                ChangeKind::Update { collection: *collection, difference: difference.as_raw(), row }
            }
            Effect::DeleteRow { id, .. } => {
                ChangeKind::Delete(id.as_ref().map_or(RawDoc::EMPTY, DocBuf::as_raw))
            }
            Effect::DropCollection { .. } => ChangeKind::Drop,
            Effect::DropDatabase { name } => ChangeKind::DropDatabase(name),
            Effect::RenameCollection { to, drop_target, .. } => {
                let dropped = drop_target.and_then(|id| identity_of(content, id));
                ChangeKind::Rename { to, dropped: dropped.and_then(|(uuid, _)| uuid) }
            }
            _ => ChangeKind::Expanded(ddl::event(content, effect, image)?),
        })
    }

    fn name(&self) -> &'static str {
        match self {
            ChangeKind::Insert(_) => "insert",
            ChangeKind::Replace(_) => "replace",
            ChangeKind::Update { .. } => "update",
            ChangeKind::Delete(_) => "delete",
            ChangeKind::Drop => "drop",
            ChangeKind::DropDatabase(_) => "dropDatabase",
            ChangeKind::Rename { .. } => "rename",
            ChangeKind::Expanded(event) => event.name,
        }
    }

    /// Returns whether this is an insert, replace, update or delete.
    pub(crate) fn is_of_document(&self) -> bool {
        matches!(self, ChangeKind::Insert(_)) || self.had_document()
    }

    /// Returns whether the change modified or deleted an existing document.
    pub(crate) fn had_document(&self) -> bool {
        matches!(self, ChangeKind::Replace(_) | ChangeKind::Update { .. } | ChangeKind::Delete(_))
    }

    pub(crate) fn document_key(&self) -> Option<DocBuf> {
        let doc = match self {
            ChangeKind::Insert(doc) | ChangeKind::Replace(doc) | ChangeKind::Delete(doc) => *doc,
            ChangeKind::Update { row: UpdatedRow::Full { doc, .. }, .. } => doc.as_raw(),
            ChangeKind::Update { row: UpdatedRow::Patched { id, .. }, .. } => id.as_raw(),
            ChangeKind::Drop
            | ChangeKind::DropDatabase(_)
            | ChangeKind::Rename { .. }
            | ChangeKind::Expanded(_) => return None,
        };
        let mut key = DocBuilder::new();
        if let Some(id) = doc.get("_id") {
            key.append("_id", id);
        }
        Some(key.finish())
    }

    fn description(&self) -> Option<DocBuf> {
        match self {
            ChangeKind::Rename { to, dropped } => {
                let mut b = DocBuilder::new();
                append_namespace(&mut b, "to", to);
                if let Some(bytes) = dropped {
                    b.append("dropTarget", RawValue::Binary { subtype: 4, bytes: *bytes });
                }
                Some(b.finish())
            }
            ChangeKind::Expanded(event) => Some(event.description.clone()),
            _ => None,
        }
    }
}
