//! Change streams: what happens to documents, told to whoever watches.
//!
//! Owns the way from the log to the events that clients read. The log is the stream: it holds what is
//! committed, in order, with the names that collections had and what each update changed; a stream is a
//! place in it ([`ChangeStream`]), and its client's token says which ([`ResumeToken`]). So a stream goes on
//! over elections, on any member, and neither misses a change nor tells it twice.
//!
//! ```text
//! log ─► ChangeFeed: each entry is read once for all ─► ChangeStream: scope, start, images ─► stages ─► cursor
//! ```

mod call_round;
mod catch_up;
mod change;
mod ddl;
mod feed;
mod images;
mod key_string;
mod large_events;
mod options;
mod resume_token;
mod resumption;
mod scope;
mod stream;
mod update_description;
mod watchers;

pub use feed::ChangeFeed;
pub use large_events::LargeEvents;
pub use options::{PostImage, PreImage, StreamOptions, StreamStart};
pub use resume_token::{EventPlace, ResumeToken};
pub use scope::StreamScope;
pub use stream::ChangeStream;

use quire_bson::RawDoc;

/// The stage with which a pipeline begins that reads changes in the place of documents.
pub const STAGE: &str = "$changeStream";

/// Whether a pipeline reads changes.
pub fn are_watched(stages: RawDoc<'_>) -> bool {
    let first = stages.nth(0).and_then(|stage| stage.value().as_document());
    first.and_then(|stage| stage.nth(0)).is_some_and(|stage| stage.key() == STAGE)
}
