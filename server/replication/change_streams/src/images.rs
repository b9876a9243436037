//! Pre-images and post-images for change events (`fullDocumentBeforeChange`, `fullDocument`).
//!
//! A collection can record pre-images in the log. The post-image of an update is computed from the
//! pre-image and the update's diff.

use crate::change::{ChangeKind, LoggedChange};
use crate::options::{PostImage, PreImage, StreamOptions};
use quire_bson::{DocBuf, RawValue, shell_text};
use quire_documents::ReadView;
use quire_errors::{Code, CommandError, Result};
use quire_execution::local_failure;
use quire_log::Timestamp;

#[derive(Default)]
pub(crate) enum EventImage {
    #[default]
    NotRequested,
    /// The image was requested but is unavailable, and is reported as null.
    Missing,
    Found(DocBuf),
}

#[derive(Default)]
pub(crate) struct EventImages {
    pub(crate) before: EventImage,
    pub(crate) after: EventImage,
}

impl EventImage {
    pub(crate) fn value(&self) -> Option<RawValue<'_>> {
        match self {
            EventImage::NotRequested => None,
            EventImage::Missing => Some(RawValue::Null),
            EventImage::Found(doc) => Some(RawValue::Document(doc.as_raw())),
        }
    }

    fn found(doc: Option<DocBuf>) -> EventImage {
        doc.map_or(EventImage::Missing, EventImage::Found)
    }
}

impl EventImages {
    /// Returns the images that `options` request for a change. `updateLookup` reads from `view`.
    pub(crate) fn of(
        change: &LoggedChange<'_>,
        options: &StreamOptions,
        (view, now): (&ReadView, Timestamp),
    ) -> Result<EventImages> {
        let age = now.seconds().saturating_sub(change.event_position.time.seconds());
        let is_retained = options.image_lifetime.is_none_or(|lifetime| age <= lifetime);
        let retained = |image: Option<DocBuf>| image.filter(|_| is_retained);
        let before = match options.pre_image {
            PreImage::WhenAvailable if change.kind.had_document() => {
                EventImage::found(retained(change.before()))
            }
            PreImage::Required if change.kind.had_document() => EventImage::Found(
                retained(change.before()).ok_or_else(|| image_not_found(change, PRE))?,
            ),
            _ => EventImage::NotRequested,
        };
        let ChangeKind::Update { collection, .. } = change.kind else {
            return Ok(EventImages { before, after: EventImage::NotRequested });
        };
        let after = match options.post_image {
            PostImage::None => EventImage::NotRequested,
            PostImage::Current => {
                let mut found = EventImage::Missing;
                let mut take = |row: quire_documents::Row<'_>| {
                    found = EventImage::Found(DocBuf::from(row.doc));
                };
                // As in MongoDB, this also finds a document that was deleted and inserted again.
                let key = change.kind.document_key();
                let id = key.as_ref().and_then(|key| key.as_raw().get("_id"));
                if let Some((collection, id)) = view.catalog().collection(collection).zip(id) {
                    view.get_by_id(collection, &collection.id_key(id), &mut take)
                        .map_err(local_failure)?;
                }
                found
            }
            PostImage::WhenAvailable => EventImage::found(retained(change.after())),
            PostImage::Required => EventImage::Found(
                retained(change.after()).ok_or_else(|| image_not_found(change, POST))?,
            ),
        };
        Ok(EventImages { before, after })
    }

    pub(crate) fn none_requested(&self) -> bool {
        matches!((&self.before, &self.after), (EventImage::NotRequested, EventImage::NotRequested))
    }
}

const PRE: (&str, &str) = ("pre-image", "update, delete and replace");
const POST: (&str, &str) = ("post-image", "update");

fn image_not_found(change: &LoggedChange<'_>, (image, events): (&str, &str)) -> CommandError {
    CommandError::new(
        Code::NoMatchingDocument,
        format!(
            "Change stream was configured to require a {image} for all {events} events, but the \
             {image} was not found for event: {}",
            shell_text(change.summary().as_raw())
        ),
    )
}
