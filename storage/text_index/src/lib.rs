//! Full-text search for `$text`: tokenisation, stemming, scoring and search string parsing.
//!
//! The storage layer uses this crate to build text index entries, so results must be identical on
//! every node and independent of the machine, environment and time. Stems are stored on disk, so
//! upgrading the stemmers changes the on-disk format; a test in `language` pins some stems.
//!
//! This crate has no knowledge of commands or error codes; callers convert its errors.

mod delimiter;
mod language;
mod query;
mod rules;
mod search;
mod tokeniser;

pub use language::TextLanguage;
pub use query::TextQuery;
pub use rules::{TERM_BYTES_MAX, TERMS_MAX, TermScores, TextError, TextRules};
pub use search::TextSearch;
pub use tokeniser::TextSensitivity;
