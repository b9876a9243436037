//! Golden-file tests for the storage format and the Raft protocol.
//!
//! The commands in `effects/*.txt` and `consensus/*.txt` are written by hand, and the indented
//! output below each is generated. A format or protocol change appears as a diff; `QUIRE_UPDATE=1`
//! regenerates the files for review.

#![allow(clippy::unwrap_used)]

mod consensus;
mod effects;
mod script;
