//! The replicated state machine: catalog, rows and indexes, built by applying the row and catalog
//! changes in the Raft log.
//!
//! [`Documents`] applies log entries and provides consistent read views. It is the only code that
//! changes data, and it knows nothing of the query language, Raft or wire error codes.
//!
//! Applying is deterministic: it never uses the clock, randomness, the environment or hash map
//! order, so members that applied the same entries hold the same keys and values.

mod catalog;
mod checkpoints;
mod counts;
mod effect;
mod engine_keys;
mod format_version;
mod index;
mod layers;
mod machine;
mod open;
mod read;
mod session;
mod snapshot;
mod snapshot_mark;
mod staged;
mod state_hash;
mod time_series;
mod validate;

pub use catalog::{
    Capped, Catalog, CatalogError, Collection, DerivedCache, Index, IndexState, IndexStorage,
    IndexUses, Layout, NamedSnapshot, NextIds, SnapshotCollection, TimeSeries, id_row_key,
};
pub use counts::CollectionCounts;
pub use effect::{
    CollectionName, Effect, Effects, EntryNames, ForkedCollection, IndexEntryBatch, LayerContents,
    MalformedRecord, PriorRow, PriorVersion, RowDifference, RowLogging, TransactionPart,
    UpdatedRow, has_same_id, id_document, indexed_fields,
};
pub use format_version::FormatVersion;
pub use index::{IndexEntry, IndexKeys, KEY_COST_MAX, KeyError, KeyGenerator, keys_of, values_of};
pub use machine::{
    Documents, EvictionSafety, JournalContent, KEYS_BY_ID, RANGE_DELETED_SPACES, RESIDENT_SPACES,
    RowJournal, StoredBytes, UncommittedState,
};
pub use open::{FORMAT_VERSION, OpenError};
pub use read::{
    Measurements, ReadView, RecordId, SessionRecord, VisitEntry, VisitRow, VisitSkipped,
};
pub use session::{FindAndModifyChange, SessionHeader, SessionKey, StatementResult, Statements};
pub use snapshot::{BaseChunk, BaseExport};
pub use state_hash::StateHash;
pub use validate::{PartialIndexTest, ValidationReport};

pub use quire_engine::{
    BucketStats, CompactionBacklog, Direction, EngineError, EngineStats, cache_only,
};
pub use quire_keys::{FIELDS_MAX, FieldOrder, IndexKind, IndexSpec, Range, encode_field};
pub use quire_records::{
    CollectionId, DATABASE_BYTES_MAX, IndexId, NAMESPACE_BYTES_MAX, Namespace, NamespaceError, Row,
    check_database,
};
pub use quire_text_index::{TextError, TextRules};
pub use quire_time_series::MeasurementKey;
pub use quire_time_series::column_block::{BlockSummary, FieldTest, PathSummary};
