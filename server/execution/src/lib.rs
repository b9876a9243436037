//! Query and write execution over the document store.
//!
//! Runs query plans and pipelines, prepares and orders writes, builds indexes concurrently with
//! writers, and expires documents (TTL). Reads use a view of the applied state; writes take effect
//! only through the replicated log.

mod announcing;
mod catalog_check;
mod commit_deadline;
pub mod concurrency;
mod creation;
mod document_maker;
mod failing;
mod failure;
mod forgetting;
pub mod index_build;
mod interrupt;
mod known;
mod nearest;
mod open_transaction;
mod planning;
mod query;
mod replacing;
mod rules;
mod saved_states;
mod scan;
mod sequencer;
mod snapshots;
pub mod trimming;
pub mod ttl;
pub mod wait;
mod work_account;
pub mod writes;

pub use announcing::Announcing;
pub use commit_deadline::CommitDeadline;
pub use concurrency::{
    BatchRefusal, ChangeVerdict, CurrentRow, ProposedPosition, RowChange, StatementRecord,
    duplicate, key_error,
};
pub use creation::{
    BUCKETS, Creation, IdentitySource, NewCollection, check_case, check_creatable, check_writable,
    create_collection, create_collection_within, create_with_uuid, ensure_collection,
    plan_collection,
};
pub use document_maker::{ComputedDocuments, DocumentMaker};
pub use failing::Failing;
pub use failure::local_failure;
pub use forgetting::forget_sessions;
pub use interrupt::{SliceLength, TimeSlice, Watch, run_in_slices};
pub use known::{plans_of, rules_of};
pub use open_transaction::OpenTransaction;
pub use planning::{
    BY_ID, COLLECTION_SCAN, COVERED, ChosenPlan, EXPRESS, ExplainablePlan, Hint, IndexFilter,
    IndexFilters, NOTHING, NothingToFind, PlanCache, PlanCacheEntry, PlanNode, PlanRequest,
    PlanShape, PlanShapeHash, RejectedPlan, StageRole, choose, choose_as_asked, filter_for,
};
pub use query::{
    DocumentSource, FindOutput, ForeignPlanner, HitDetails, Query, QueryTurn, ShownKeyField,
};
pub use replacing::{
    CollectionShape, Replacement, TemporaryCollection, TemporaryCollections, drop_orphans,
};
pub use rules::DocumentRules;
pub use saved_states::{
    DatabaseFork, StateSize, forget_state, fork_database, restore_state, save_state,
};
pub use scan::{Effort, EntryUse, Hit, KeptHit, Scan, ScanAccess, ShowHit, SortedPart};
pub use sequencer::{
    BatchOptions, Clock, CollectionHold, CommitGate, DiskRoom, Recording, Sequenced, Sequencer,
    SessionStatus, lost, settle_arrivals,
};
pub use snapshots::{ReadSnapshot, SnapshotHistory, SnapshotUnavailable};
pub use work_account::WorkAccount;
