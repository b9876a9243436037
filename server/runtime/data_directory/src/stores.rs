//! Opens the data store, the log and the Raft replica on top of them.
//!
//! The data directory has separate `data/` and `log/` stores, so that a log sync never waits for a
//! compaction of the data.

use crate::directory::{DataDirectory, QUERYABLE_BACKUP};
use crate::failing_disk::FailingDisk;
use crate::{data_store, queryable_backup};
use quire_config::exit::{NEED_DOWNGRADE, UNCAUGHT};
use quire_config::{QueryableBackupSettings, Storage, StorageEngine};
use quire_consensus::{RecoveryError, Replica, ReplicaContext, ReplicaOptions, StartMode};
use quire_documents::{Documents, FormatVersion, OpenError};
use quire_engine::Engine;
use quire_execution::wait::Signal;
use quire_execution::{Clock, NotifyingStateMachine, Sequencer};
use quire_failpoints::FailPoints;
use quire_groups::RaftGroup;
use quire_log::{
    DiskFiles, FatalKind, LogError, LogIndex, LogStore, SEGMENT_BYTES, SegmentFiles, SegmentLog,
    StateMachine, VOLATILE_SEGMENT_BYTES, VolatileFiles,
};
use quire_memory::MemoryBudget;
use quire_process::exit::FatalError;
use quire_process::random;
use quire_tasks::TaskSupervisor;
use quire_threads::disk_waits::DiskWaits;
use std::path::Path;
use std::sync::Arc;

pub struct Stores {
    pub group: RaftGroup,
    /// Holds the directory lock. `None` for in-memory storage.
    pub directory: Option<DataDirectory>,
}

impl Stores {
    /// Opens the stores and replays unapplied log entries. `start` creates the Raft replica, either
    /// single-node or as a replica set member. Fail points are passed only if test commands are
    /// enabled. `memory` limits the reads in progress.
    pub fn open(
        storage: &Storage,
        memory: Option<&Arc<MemoryBudget>>,
        start_mode: StartMode,
        clock: Arc<dyn Clock>,
        points: Option<&Arc<FailPoints>>,
        tasks: &TaskSupervisor,
        start: impl FnOnce(Arc<dyn LogStore>, Arc<dyn StateMachine>) -> Result<Replica, RecoveryError>,
    ) -> Result<Stores, FatalError> {
        if storage.on_disk().is_some_and(|path| path.join(QUERYABLE_BACKUP).exists()) {
            let message = "the data directory holds the temporary files of --queryableBackupMode. \
                           Specify that option, or empty the directory";
            return Err(startup_error(UNCAUGHT, message));
        }
        let directory = match storage.engine {
            StorageEngine::WiredTiger => Some(DataDirectory::acquire(&storage.db_path)?),
            StorageEngine::InMemory | StorageEngine::EphemeralForTest => None,
        };
        let path = directory.as_ref().map(DataDirectory::path);
        let failed = |error: std::io::Error| startup_error(UNCAUGHT, &error.to_string());

        let mut options = data_store::options(path, storage.cache_bytes)
            .map_err(|error| startup_error(UNCAUGHT, &error.to_string()))?;
        let mut disk_waits = DiskWaits::new(points).with_bucket(storage.bucket.is_some());
        if let Some(memory) = memory {
            options.reader_bytes = memory.process.reader_bytes_max();
            disk_waits = disk_waits.with_memory(memory.clone());
        }
        if path.is_some() {
            options.disk_scheduler = Some(Arc::new(disk_waits));
        }

        let (data, tiering) = data_store::open(options, storage.bucket.as_ref()).map_err(failed)?;
        let documents = open_documents(FailingDisk::wrap_engine(data, points))?;
        let log = open_log(path, start_mode, documents.applied().index, points)?;
        let group = start_group(documents, log, clock, start)?;
        if let Some(tiering) = tiering {
            tiering.start_for_member(tasks, group.replica(), &group.documents).map_err(failed)?;
        }
        Ok(Stores { group, directory })
    }

    /// Opens a backup. The replica has no configuration, so it never leads or accepts a write.
    pub fn open_backup(
        storage: &Storage,
        backup: &QueryableBackupSettings,
        memory: &Arc<MemoryBudget>,
        clock: Arc<dyn Clock>,
    ) -> Result<Stores, FatalError> {
        let log = open_log(None, StartMode::Standalone, LogIndex::ZERO, None)?;
        let (directory, data) = queryable_backup::open(storage, backup, memory, log.as_ref())?;
        let group = start_group(open_documents(data)?, log, clock, |log, machine| {
            let options = ReplicaOptions { node: new_node_id(), ..ReplicaOptions::default() };
            Replica::join(log, machine, options, ReplicaContext::default())
        })?;
        Ok(Stores { group, directory: Some(directory) })
    }
}

fn open_documents(data: Arc<dyn Engine>) -> Result<Arc<Documents>, FatalError> {
    Documents::open(data).map(Arc::new).map_err(|error| open_failure(&error))
}

fn start_group(
    documents: Arc<Documents>,
    log: Arc<dyn LogStore>,
    clock: Arc<dyn Clock>,
    start: impl FnOnce(Arc<dyn LogStore>, Arc<dyn StateMachine>) -> Result<Replica, RecoveryError>,
) -> Result<RaftGroup, FatalError> {
    check_unapplied_entries(&*log, &documents).map_err(|e| open_failure(&e))?;
    let applied = Arc::new(Signal::default());
    let machine = Arc::new(NotifyingStateMachine::new(documents.clone(), applied.clone()));
    let history = machine.history().clone();
    let replica = start(log, machine).map_err(|error| match &error {
        RecoveryError::Log(error) => log_failure(error),
        RecoveryError::Missing { .. } => startup_error(
            UNCAUGHT,
            &format!(
                "{error}. Nothing was changed. Restore a backup, or delete the file \
                 'log.acknowledged' in the data directory to start without the missing \
                 entries"
            ),
        ),
        RecoveryError::Apply(fatal) if fatal.kind == FatalKind::Corruption => {
            startup_error(UNCAUGHT, &format!("{error}. {}", crate::corruption::ADVICE))
        }
        _ => startup_error(UNCAUGHT, &error.to_string()),
    })?;
    let sequencer = Sequencer::new(documents.clone(), Arc::new(replica), clock, applied);
    Ok(RaftGroup { documents, sequencer: Arc::new(sequencer), history })
}

/// Fails if a newer release has logged entries that this one cannot apply. Recovery reports read errors.
fn check_unapplied_entries(log: &dyn LogStore, documents: &Documents) -> Result<(), OpenError> {
    let mut next = documents.applied().index.next().max(log.first_index());
    while next <= log.last_index()
        && let Ok(entries) = log.read(next.0..=log.last_index().0, 4 << 20)
        && let Some(last) = entries.last()
    {
        if let Some(version) = entries.iter().find_map(FormatVersion::of_newer_entry) {
            return Err(OpenError::Newer { found: version.0.into() });
        }
        next = last.index.next();
    }
    Ok(())
}

/// Returns a random Raft node id.
pub fn new_node_id() -> u64 {
    (random::bits() & i64::MAX.unsigned_abs()).max(1)
}

/// Opens the Raft log, on disk or in memory. The log uses plain segment files, which sync faster
/// than RocksDB does.
fn open_log(
    directory: Option<&Path>,
    start_mode: StartMode,
    applied: LogIndex,
    points: Option<&Arc<FailPoints>>,
) -> Result<Arc<dyn LogStore>, FatalError> {
    let (files, segment_bytes): (Arc<dyn SegmentFiles>, u64) = match directory {
        Some(directory) => {
            let files = DiskFiles::open(&directory.join("log"));
            (Arc::new(files.map_err(|error| log_failure(&error))?), SEGMENT_BYTES)
        }
        None => (Arc::new(VolatileFiles::default()), VOLATILE_SEGMENT_BYTES),
    };
    let files = FailingDisk::wrap_files(files, points);
    let opened = match start_mode {
        StartMode::Standalone => SegmentLog::open(files, segment_bytes).map(|log| (log, None)),
        StartMode::ReplicaSetMember => {
            SegmentLog::open_or_quarantine(&files, segment_bytes, applied)
        }
    };
    let (log, damage) = opened.map_err(|error| log_failure(&error))?;
    if let Some(damage) = damage {
        tracing::error!(
            target: "STORAGE",
            id = 7_100_076,
            ctx = "initandlisten",
            damage,
            "The log is corrupt. Starting with an empty log and recovering from the other \
             members. The old files were moved to the log's 'damaged' directory and can be \
             deleted once the replica set is healthy. If there is no other member, restore a backup"
        );
    }
    Ok(Arc::new(log))
}

fn log_failure(error: &LogError) -> FatalError {
    match error {
        LogError::UnsupportedFormat(_) => startup_error(NEED_DOWNGRADE, &error.to_string()),
        // Refuse to start with a corrupt log, because skipping corrupt entries could silently lose
        // acknowledged writes.
        LogError::Corruption(_) => startup_error(
            UNCAUGHT,
            &format!(
                "{error}; acknowledged writes may be affected, so nothing was changed. Restart a \
                 replica set member on an empty data directory to run an initial sync; otherwise \
                 restore a backup"
            ),
        ),
        LogError::NoSpace(_) | LogError::Io(_) | LogError::Compacted(_) => {
            startup_error(UNCAUGHT, &error.to_string())
        }
    }
}

fn open_failure(error: &OpenError) -> FatalError {
    let code = match error {
        OpenError::Newer { .. } | OpenError::Older { .. } => NEED_DOWNGRADE,
        OpenError::Corrupt { .. } | OpenError::Foreign | OpenError::Engine(_) => UNCAUGHT,
    };
    startup_error(code, &error.to_string())
}

fn startup_error(code: i32, message: &str) -> FatalError {
    FatalError::new(code, format!("exception in initAndListen: {message}, terminating"))
}
