//! Change streams: events derived from the replicated log.
//!
//! The log holds committed changes in order, with collection names and update diffs. A
//! [`ChangeStream`] is a position in the log, identified by a [`ResumeToken`]. A stream can
//! therefore resume after an election and on any member, without missing or repeating an event.
//!
//! ```text
//! log ─► ChangeFeed: reads each entry once ─► ChangeStream: scope, start, images ─► stages ─► cursor
//! ```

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
mod wake_round;
mod watchers;

pub use feed::ChangeFeed;
pub use large_events::LargeEvents;
pub use options::{PostImage, PreImage, StreamOptions, StreamStart};
pub use resume_token::{EventPosition, ResumeToken};
pub use scope::StreamScope;
pub use stream::ChangeStream;

use quire_bson::RawDoc;

pub const STAGE: &str = "$changeStream";

/// Returns whether a pipeline starts with `$changeStream`.
pub fn is_change_stream(stages: RawDoc<'_>) -> bool {
    let first = stages.nth(0).and_then(|stage| stage.value().as_document());
    first.and_then(|stage| stage.nth(0)).is_some_and(|stage| stage.key() == STAGE)
}
