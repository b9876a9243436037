//! Query and write execution over the document store.
//!
//! Runs query plans and pipelines, prepares and orders writes, builds indexes concurrently with
//! writers, and expires documents (TTL). Reads use a view of the applied state; writes take effect
//! only through the replicated log.

mod blocking;
pub mod capped_trim;
mod catalog_check;
mod catalog_recorder;
mod collection_cache;
mod collection_job;
mod commit_deadline;
pub mod concurrency;
mod cpu_time;
mod creation;
mod document_generator;
mod fault_injection;
mod geo_near;
pub mod index_build;
mod interrupt;
mod named_snapshots;
mod notifying_state_machine;
mod open_transaction;
mod planning;
mod query;
mod replacement;
mod rules;
mod scan;
mod sequencer;
mod session_expiry;
mod snapshots;
mod storage_error;
pub mod ttl;
pub mod wait;
mod work_stats;
pub mod writes;

pub use blocking::set_blocking_hook;
pub use catalog_recorder::{CatalogRecorder, ProposedChanges};
pub use collection_cache::{clear_collection_caches, plans_of, rules_of, view_has_scripts};
pub use commit_deadline::CommitDeadline;
pub use concurrency::{
    BatchRejection, ChangeVerdict, CurrentRow, DuplicateKey, ProposedPosition, RowChange,
    StatementRecord, key_error,
};
pub use cpu_time::{spin, thread_cpu_time};
pub use creation::{
    Creation, IdentitySource, NewCollection, check_case, check_creatable, check_writable,
    create_collection, create_collection_within, create_with_uuid, ensure_collection,
    plan_collection,
};
pub use document_generator::{DocumentGenerator, GeneratedDocuments};
pub use fault_injection::FailPointStateMachine;
pub use interrupt::{PauseReason, SliceLength, TimeSlice, Watch, run_in_slices};
pub use named_snapshots::{
    DatabaseFork, NamedSnapshotSize, drop_snapshot, fork_database, restore_snapshot, save_snapshot,
};
pub use notifying_state_machine::NotifyingStateMachine;
pub use open_transaction::OpenTransaction;
pub use planning::{
    BY_ID, COLLECTION_SCAN, COVERED, ChosenPlan, EXPRESS, EmptyResultReason, ExplainablePlan, Hint,
    IndexFilter, IndexFilters, NOTHING, PlanCache, PlanCacheEntry, PlanNode, PlanRequest,
    PlanShape, PlanShapeHash, RejectedPlan, StageRole, choose, choose_with, filter_for,
    series_fields,
};
pub use query::{
    DocumentSource, FindOutput, ForeignPlanner, HitMetadata, IndexKeyOutputField, Query, QueryStep,
};
pub use replacement::{
    CollectionShape, Replacement, TemporaryCollection, TemporaryCollections, drop_orphans,
};
pub use rules::DocumentRules;
pub use scan::{
    EntryUse, Hit, OwnedHit, Scan, ScanAccess, SeriesScan, SkippedPrefix, SortedPart, VisitHit,
    find_again,
};
pub use sequencer::{
    BatchOptions, Clock, CollectionHold, CommitGate, DiskSpaceLevel, LogShare,
    RetryableWriteRecord, Sequenced, Sequencer, SessionStatus, WRITE_THROTTLE_INTERVAL, lost,
};
pub use session_expiry::expire_sessions;
pub use snapshots::{ReadSnapshot, SnapshotHistory, SnapshotUnavailable};
pub use storage_error::local_failure;
pub use work_stats::QueryWorkStats;
