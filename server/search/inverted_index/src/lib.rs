//! Immutable segments of a search index. This is the only crate that uses tantivy.
//!
//! A segment has an inverted index, vector columns, and the key of the row behind each document. It
//! does not interpret terms: all are in one tantivy field, and the caller prefixes them with their
//! path and type. That gives dynamic mappings without a schema. Deletions are kept apart, in a
//! [`LiveSegment`].

mod archive;
mod builder;
mod checkpoints;
mod live;
mod merge;
mod regex;
mod rows;
mod segment;
mod terms;

pub use builder::{IndexedDocument, SegmentBuilder, TERM_BYTES_MAX};
pub use live::LiveSegment;
pub use merge::merge;
pub use segment::IndexSegment;
pub use terms::{IndexTerm, Positions, TermPattern};

use quire_errors::{Code, CommandError};

fn damaged(why: impl std::fmt::Display) -> CommandError {
    CommandError::new(Code::DataCorruptionDetected, format!("search index segment: {why}"))
}
