//! Options of the `$changeStream` stage.

use crate::STAGE;
use crate::resume_token::{ResumeToken, catch_up_of};
use quire_bson::{DocBuf, FieldReader, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;

/// The name of Quire's `catchUp` option: if the resume point is no longer in the log, report the
/// collection's current documents instead of failing. It is also accepted inside the resume token,
/// for drivers that do not pass on unknown options.
pub(crate) const CATCH_UP: &str = "catchUp";

/// The `fullDocument` option: which post-image an update event includes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PostImage {
    #[default]
    None,
    /// `updateLookup`: the document's version at the time the event is read.
    Current,
    /// `whenAvailable`: include the document as it was right after the update, or null if that
    /// version is unavailable.
    WhenAvailable,
    Required,
}

/// The `fullDocumentBeforeChange` option: whether events include the pre-image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PreImage {
    #[default]
    None,
    /// `whenAvailable`: include the document as it was before the change, or null if that version
    /// is unavailable.
    WhenAvailable,
    Required,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum StreamStart {
    #[default]
    Now,
    /// `startAtOperationTime` (inclusive).
    At(Timestamp),
    /// `resumeAfter` or `startAfter`.
    After(ResumeToken),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamOptions {
    pub start: StreamStart,
    pub post_image: PostImage,
    pub pre_image: PreImage,
    /// `showExpandedEvents`: report DDL events and additional fields.
    pub expanded: bool,
    /// `showRawUpdateDescription`: report updates in the oplog's diff format.
    pub raw_differences: bool,
    pub whole_deployment: bool,
    /// Progress of the collection rescan that replaces truncated log history. Empty before the
    /// rescan starts; `None` if the `catchUp` option is off.
    pub catch_up: Option<DocBuf>,
    /// How long pre-images and post-images stay available, in seconds. Set by the server, not the
    /// client.
    pub image_lifetime: Option<u32>,
}

impl StreamOptions {
    /// Returns whether events use the default format, which streams share through a cache.
    pub(crate) fn uses_default_format(&self) -> bool {
        !self.expanded && !self.raw_differences
    }

    pub fn parse(options: RawValue<'_>) -> Result<StreamOptions> {
        let RawValue::Document(options) = options else {
            return Err(CommandError::location(
                50808,
                "$changeStream stage expects a document as argument",
            ));
        };
        let mut arguments = FieldReader::arguments(STAGE, options)?;
        let parsed = StreamOptions {
            catch_up: catch_up(&mut arguments)?,
            start: start(&mut arguments)?,
            post_image: choice(&mut arguments, "fullDocument", POST_IMAGES)?,
            pre_image: choice(&mut arguments, "fullDocumentBeforeChange", PRE_IMAGES)?,
            expanded: arguments.optional_bool("showExpandedEvents")?.unwrap_or(false),
            raw_differences: arguments.optional_bool("showRawUpdateDescription")?.unwrap_or(false),
            whole_deployment: arguments.optional_bool("allChangesForCluster")?.unwrap_or(false),
            image_lifetime: None,
        };
        arguments.finish()?;
        Ok(parsed)
    }
}

const POST_IMAGES: &[(&str, PostImage)] = &[
    ("default", PostImage::None),
    ("updateLookup", PostImage::Current),
    ("whenAvailable", PostImage::WhenAvailable),
    ("required", PostImage::Required),
];

const PRE_IMAGES: &[(&str, PreImage)] = &[
    ("off", PreImage::None),
    ("whenAvailable", PreImage::WhenAvailable),
    ("required", PreImage::Required),
];

fn choice<T: Copy + Default>(
    arguments: &mut FieldReader<'_>,
    name: &str,
    known: &[(&str, T)],
) -> Result<T> {
    let Some(chosen) = arguments.optional_str(name)? else { return Ok(T::default()) };
    let found = known.iter().find(|(own, _)| *own == chosen).map(|(_, choice)| *choice);
    found.ok_or_else(|| {
        CommandError::bad_value(format!(
            "Enumeration value '{chosen}' for field '{STAGE}.{name}' is not a valid value."
        ))
    })
}

/// Parses the `catchUp` option, which a resume token can also set. Call this before consuming
/// `resumeAfter` or `startAfter`.
fn catch_up(arguments: &mut FieldReader<'_>) -> Result<Option<DocBuf>> {
    let token = |name| arguments.peek(name)?.as_document();
    let token = ["resumeAfter", "startAfter"].into_iter().find_map(token);
    let is_requested = arguments.optional_bool(CATCH_UP)?.unwrap_or(false)
        || matches!(token.and_then(|token| token.get(CATCH_UP)), Some(RawValue::Boolean(true)));
    // Always finish a `catchUp` collection scan recorded in the resume token, or the client would
    // miss changes.
    Ok(token.and_then(catch_up_of).or_else(|| is_requested.then(DocBuf::new)))
}

fn start(arguments: &mut FieldReader<'_>) -> Result<StreamStart> {
    let resume_after =
        arguments.optional_doc("resumeAfter")?.map(ResumeToken::parse).transpose()?;
    let start_after = arguments.optional_doc("startAfter")?.map(ResumeToken::parse).transpose()?;
    let at = match arguments.take("startAtOperationTime") {
        None | Some(RawValue::Null | RawValue::Undefined) => None,
        Some(RawValue::Timestamp { time, increment }) => Some(Timestamp::new(time, increment)),
        Some(wrong) => {
            return Err(arguments.wrong_type("startAtOperationTime", wrong, "timestamp"));
        }
    };
    if resume_after.as_ref().is_some_and(|token| token.position().is_invalidation) {
        return Err(CommandError::new(
            Code::InvalidResumeToken,
            "Attempting to resume a change stream using 'resumeAfter' is not allowed from an \
             invalidate notification",
        ));
    }
    match (resume_after, start_after, at) {
        (Some(_), Some(_), _) => Err(CommandError::location(
            50865,
            "Do not specify both 'resumeAfter' and 'startAfter' in a $changeStream stage",
        )),
        (Some(_), None, Some(_)) | (None, Some(_), Some(_)) => Err(CommandError::location(
            40674,
            "Only one type of resume option is allowed, but multiple were found",
        )),
        (Some(token), None, None) | (None, Some(token), None) => Ok(StreamStart::After(token)),
        (None, None, Some(at)) => Ok(StreamStart::At(at)),
        (None, None, None) => Ok(StreamStart::Now),
    }
}

#[cfg(test)]
mod tests {
    use super::super::resume_token::EventPosition;
    use super::{PostImage, PreImage, ResumeToken, StreamOptions, StreamStart};
    use quire_bson::{Bson, DocBuf, Document, Timestamp as BsonTime, doc};
    use quire_errors::Result;
    use quire_log::Timestamp;

    fn parse(options: impl Into<Bson>) -> Result<StreamOptions> {
        let options = DocBuf::of_value(&options.into());
        StreamOptions::parse(options.as_raw().nth(0).unwrap().value())
    }

    fn token(is_invalidation: bool) -> Document {
        let time = Timestamp::new(5, 1);
        let position = EventPosition { time, is_event: true, number: 0, is_invalidation };
        let what = DocBuf::from(&doc! {"operationType": "drop"});
        ResumeToken::of_event(position, None, what.as_raw()).to_doc().as_raw().to_document()
    }

    #[test]
    fn parses_all_options() {
        assert_eq!(parse(doc! {}).unwrap(), StreamOptions::default());
        let all = parse(doc! {
            "startAtOperationTime": BsonTime { time: 7, increment: 2 },
            "fullDocument": "updateLookup", "fullDocumentBeforeChange": "required",
            "showExpandedEvents": true, "allChangesForCluster": true, "catchUp": true,
            "showRawUpdateDescription": true,
        });
        let expected = StreamOptions {
            start: StreamStart::At(Timestamp::new(7, 2)),
            post_image: PostImage::Current,
            pre_image: PreImage::Required,
            expanded: true,
            raw_differences: true,
            whole_deployment: true,
            catch_up: Some(DocBuf::new()),
            image_lifetime: None,
        };
        assert_eq!(all.unwrap(), expected);
        for name in ["resumeAfter", "startAfter"] {
            let start = parse(doc! {name: token(false)}).unwrap().start;
            assert!(matches!(start, StreamStart::After(_)), "{name}");
            let catch_up = |token: Document| parse(doc! {name: token}).unwrap().catch_up;
            let asking = |mut token: Document| {
                token.insert("catchUp", true);
                token
            };
            assert_eq!(catch_up(token(false)), None);
            assert_eq!(catch_up(asking(token(false))), Some(DocBuf::new()));
            let position = DocBuf::from(&doc! {"since": 1});
            let begun = ResumeToken::parse(DocBuf::from(&token(false)).as_raw()).unwrap();
            let begun = begun.to_doc_catching_up(position.as_raw()).as_raw().to_document();
            for token in [begun.clone(), asking(begun)] {
                assert_eq!(
                    catch_up(token),
                    Some(position.clone()),
                    "catch-up continues from its position"
                );
            }
        }
    }

    #[test]
    fn invalid_options_are_rejected() {
        let time = || BsonTime { time: 7, increment: 2 };
        for (options, code) in [
            (Bson::from(1), 50808),
            (doc! {"nonesuch": 1}.into(), 40415),
            (doc! {"fullDocument": "some"}.into(), 2),
            (doc! {"fullDocument": 1}.into(), 14),
            (doc! {"fullDocumentBeforeChange": "on"}.into(), 2),
            (doc! {"showExpandedEvents": 1}.into(), 14),
            (doc! {"startAtOperationTime": 1}.into(), 14),
            (doc! {"resumeAfter": {}}.into(), 40647),
            (doc! {"resumeAfter": token(true)}.into(), 260),
            (doc! {"resumeAfter": token(false), "startAfter": token(false)}.into(), 50865),
            (doc! {"startAfter": token(true), "startAtOperationTime": time()}.into(), 40674),
        ] {
            assert_eq!(parse(options.clone()).unwrap_err().code().number(), code, "{options}");
        }
    }
}
