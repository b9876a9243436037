//! `--repair`: recovers from the log, validates every collection and exits.
//!
//! Opening the log removes an incomplete last entry. Any other corruption is reported, not
//! repaired, because dropping unreadable data would silently lose acknowledged writes. Only
//! `--discardLogFrom` discards data: the log from an entry that cannot be applied onwards.

use quire_config::exit::ABRUPT;
use quire_config::{Oplog, Storage};
use quire_consensus::{RecoveryError, StartMode, belongs_to_replica_set};
use quire_data_directory::discarded::DiscardedEntryFiles;
use quire_data_directory::local_group;
use quire_data_directory::oplog_size;
use quire_data_directory::standalone;
use quire_data_directory::stores::{Stores, new_node_id};
use quire_documents::{Collection, ReadView, ValidationReport};
use quire_execution::rules_of;
use quire_log::{Completeness, Fatal, LogError, LogIndex, LogStore, StateMachine};
use quire_process::exit::FatalError;
use quire_process::wall_clock::WallClock;
use quire_tasks::TaskSupervisor;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

/// The file in the data directory that records which log entry is being applied. It is left in
/// place if that entry crashes the process.
const POSITION_FILE: &str = "repair.position";

const READ_BYTES: usize = 4 << 20;

/// Validates every collection, and fails if any is corrupt.
pub fn run(storage: &Storage) -> Result<(), FatalError> {
    let mut damaged = check_stores(storage)?;
    let local = local_group::storage_within(storage);
    if local_group::exists(&local) {
        damaged.extend(check_stores(&local)?);
    }

    if damaged.is_empty() {
        tracing::info!(
            target: "STORAGE",
            id = 7_100_037,
            ctx = "initandlisten",
            "Recovered and validated all data"
        );
        return Ok(());
    }
    Err(FatalError::new(
        ABRUPT,
        format!(
            "the data of {} is corrupt and cannot be repaired in place; restore a backup",
            damaged.join(", ")
        ),
    ))
}

/// Recovers and validates one store. Returns the names of its corrupt collections.
fn check_stores(storage: &Storage) -> Result<Vec<String>, FatalError> {
    let retention = oplog_size::decide_single_node(&Oplog::default(), storage.on_disk());
    let clock = Arc::new(WallClock);
    let tasks = TaskSupervisor::default();
    let stores =
        Stores::open(storage, None, StartMode::Standalone, clock, None, &tasks, |log, machine| {
            if let Some(directory) = storage.on_disk() {
                if let Some(first) = storage.discard_log_from {
                    discard_log(log.as_ref(), machine.as_ref(), LogIndex(first), directory)?;
                }
                replay(log.as_ref(), machine.as_ref(), directory)?;
            }
            standalone::open(log, machine, retention)
        })?;

    let view = stores.group.documents.view();
    let mut damaged = Vec::new();
    for collection in view.catalog().collections() {
        match check(&view, collection) {
            Ok(report) if report.is_valid() => {
                let documents = report.counts.documents;
                tracing::info!(
                    target: "STORAGE",
                    id = 7_100_036,
                    ctx = "initandlisten",
                    namespace = %collection.namespace,
                    documents,
                    "Collection is valid"
                );
            }
            Ok(report) => {
                for (index, finding) in &report.findings {
                    log_corruption(collection, index.as_deref(), finding);
                }
                damaged.push(collection.namespace.to_string());
            }
            Err(why) => {
                log_corruption(collection, None, &why);
                damaged.push(collection.namespace.to_string());
            }
        }
    }

    let flushed = stores.group.replica().shut_down();
    flushed.map_err(|fatal| {
        FatalError::new(
            ABRUPT,
            format!("the final flush of data to disk after repair failed: {fatal}"),
        )
    })?;
    Ok(damaged)
}

/// Saves the log entries from index `first` onwards to a file, then removes them from the log.
fn discard_log(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
    first: LogIndex,
    directory: &Path,
) -> Result<(), RecoveryError> {
    let applied = machine.applied().index;
    let last = log.last_index();
    if first <= applied || first > last {
        let reason = format!(
            "--discardLogFrom {first} must name an unapplied entry, but the data includes entry \
             {applied} and the log ends at entry {last}. Nothing was changed"
        );
        return Err(Fatal::retryable(reason).into());
    }

    let discarded = DiscardedEntryFiles::in_directory(directory);
    let mut next = first;
    while next <= last {
        let entries = log.read(next.0..=last.0, READ_BYTES)?;
        discarded.write(&entries).map_err(LogError::from)?;
        next = entries.last().ok_or(LogError::Compacted(next))?.index.next();
    }

    // Other members may have counted these entries towards a majority.
    let is_alone = log.identity().is_some_and(|node| standalone::is_only_voter(machine, node));
    if belongs_to_replica_set(log, machine)? && !is_alone {
        log.reset_identity(new_node_id())?;
    }

    log.reopen(LogIndex(first.0 - 1))?;
    tracing::warn!(
        target: "STORAGE",
        id = 7_100_310,
        ctx = "initandlisten",
        first = first.0,
        last = last.0,
        "Repair discarded the last entries of the Raft log"
    );
    Ok(())
}

/// Applies the committed entries one at a time, so that if an entry crashes the process, it can be
/// identified.
fn replay(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
    directory: &Path,
) -> Result<(), RecoveryError> {
    // Other inconsistencies between the log and the data are reported when the replica is opened.
    let applied = machine.applied();
    let follows = log.term(applied.index).is_ok_and(|term| term == Some(applied.term));
    if !follows
        || log.state_loss().is_some()
        || machine.completeness() != Completeness::Complete
        || machine.has_no_data()
    {
        return Ok(());
    }

    let path = directory.join(POSITION_FILE);
    let position = File::create(&path).map_err(LogError::from)?;

    // Without a replica set, every entry in the log counts as committed.
    let is_member = belongs_to_replica_set(log, machine)?;
    let last = if is_member { log.hard_state().commit } else { log.last_index() };
    while machine.applied().index < last {
        let next = machine.applied().index.next();
        let entries = log.read(next.0..=last.0, READ_BYTES)?;
        entries.first().ok_or(LogError::Compacted(next))?;
        for entry in entries {
            let line = format!("{}\n", entry.index);
            position.write_all_at(line.as_bytes(), 0).map_err(LogError::from)?;
            machine.apply(&[entry])?;
        }
    }

    Ok(std::fs::remove_file(path).map_err(LogError::from)?)
}

/// Validates a collection. Returns an error if it could not be read completely.
fn check(view: &ReadView, collection: &Collection) -> Result<ValidationReport, String> {
    let rules = rules_of(collection).map_err(|error| error.to_string())?;
    let is_indexed = |index: &quire_documents::Index, doc: quire_bson::RawDoc<'_>| {
        rules.partial_of(doc).is_ok_and(|members| members.contains(&index.id))
    };
    view.validate(collection, Some(&is_indexed)).map_err(|error| error.to_string())
}

fn log_corruption(collection: &Collection, index: Option<&str>, finding: &str) {
    tracing::error!(
        target: "STORAGE",
        id = 7_100_038,
        ctx = "initandlisten",
        namespace = %collection.namespace,
        index,
        finding,
        "Collection is corrupt"
    );
}
