//! Durable storage for the replicated (Raft) log, and the state machine interface.
//!
//! Defines log positions, entries, [`LogStore`] and [`StateMachine`], which are the only interface
//! between consensus and the document store. Payloads are opaque bytes. This crate stores entries
//! durably and in order, but implements no Raft logic.

#[cfg(test)]
mod conformance;
mod encoding;
mod entry;
mod machine;
mod rules;
mod segments;
mod state_loss;
mod store;

pub use bytes::Bytes;
pub use encoding::{decode_entries, encode_entries};
pub use entry::{Entry, EntryKind, HardState, LogIndex, Term, Timestamp};
pub use machine::{
    AppliedPosition, Completeness, Fatal, FatalKind, PrefetchJob, SnapshotExport, StateMachine,
};
pub use segments::{
    DiskFiles, FileDamage, FileEffect, FileFault, FileInterceptor, InterceptedFiles,
    MemorySegments, SEGMENT_BYTES, SegmentFile, SegmentFiles, SegmentLog, VOLATILE_SEGMENT_BYTES,
    VolatileFiles,
};
pub use state_loss::{IdentityOrigin, StateLoss};
pub use store::{LogError, LogStats, LogStore};
