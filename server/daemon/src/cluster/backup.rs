//! Runs the member's [`BackupService`]: its timers, its hold on the log, and seeding.

use crate::process::random;
use crate::process::shutdown::Shutdown;
use crate::process::wall_clock::WallClock;
use crate::runtime::background;
use crate::storage::stores::Stores;
use crate::storage::{backup_repository, spill_files};
use quire_backup::{
    BackupError, BackupOptions, BackupService, BackupSource, BackupState, Leadership, Repository,
};
use quire_config::BackupSettings;
use quire_consensus::{LogHold, Replica, Seeder};
use quire_execution::Clock;
use quire_log::{LogIndex, Term};
use quire_request::host::Host;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const ARCHIVE_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long an unreachable destination can delay startup, seeding and shutdown.
const DESTINATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The unarchived log may use up to the free disk space divided by this number.
const FREE_SPACE_PARTS: u64 = 3;
const IN_MEMORY_HOLD_BYTES: u64 = 128 << 20;

#[derive(Clone)]
pub(crate) struct BackupTasks {
    pub(crate) service: Arc<BackupService>,
    replica: Arc<Replica>,
    hold_bytes: u64,
}

impl BackupTasks {
    pub(crate) fn new(settings: &BackupSettings, repository: Repository, stores: &Stores) -> Self {
        let replica = stores.group.replica().clone();
        let scratch = stores.directory.as_ref().map(|it| it.path().join(spill_files::DIRECTORY));
        let source = BackupSource {
            node: replica.view().node,
            process: random::bits().max(1),
            log: replica.log().clone(),
            documents: stores.group.documents.clone(),
            clock: Box::new(|| WallClock.now_millis()),
            scratch: Box::new(move || backup_repository::scratch_store(scratch.as_deref())),
        };
        let retention_millis = (settings.keep_days * 86_400_000.0) as i64;
        let options = BackupOptions { retention_millis, ..BackupOptions::default() };
        let service = Arc::new(BackupService::new(repository, source, options));
        BackupTasks { service, replica, hold_bytes: settings.hold_log_bytes }
    }

    /// Must be called before other members can connect.
    pub(crate) async fn start(&self, host: Arc<dyn Host>, shutdown: &Arc<Shutdown>) {
        if self.replica.log().last_index() == LogIndex::ZERO {
            // The seeder decides from the cached manifest.
            let _ = timeout(DESTINATION_TIMEOUT, self.archive()).await;
            let (service, replica) = (self.service.clone(), Arc::downgrade(&self.replica));
            self.replica.add_seeder(Arc::new(BackupSeeder {
                service,
                replica,
                runtime: Handle::current(),
            }));
        }
        let archived = Arc::new(Notify::new());
        background::spawn(shutdown, self.clone().keep_archiving(archived.clone()));
        background::spawn(shutdown, self.clone().keep_maintaining(archived));
        background::spawn(shutdown, self.clone().keep_holding_log(host));
    }

    /// Archives the last writes before a shutdown.
    pub(crate) async fn finish(&self) {
        self.service.stop();
        let _ = timeout(DESTINATION_TIMEOUT, self.archive()).await;
        if self.replica.is_alone() && self.service.status().lag_millis > 0 {
            tracing::warn!(target: "STORAGE", id = 7_300_013, "Shutting down with writes that are not yet in the backup");
        }
    }

    async fn archive(&self) {
        let (service, leadership) = (self.service.clone(), self.leadership().await);
        let _ = spawn_blocking(move || service.archive(leadership.as_ref())).await;
    }

    async fn leadership(&self) -> Option<Leadership> {
        let (millis, view) = (WallClock.now_millis(), self.replica.view());
        if view.writable && !self.replica.is_alone() {
            // A deposed leader must not declare the archive complete up to now.
            let barrier = self.replica.read_barrier().ok()?;
            timeout(ARCHIVE_INTERVAL, barrier).await.ok()?.ok()?;
        }
        let members = view.membership.members().collect();
        view.writable.then_some(Leadership { term: view.term, members, millis })
    }

    async fn keep_archiving(self, archived: Arc<Notify>) {
        loop {
            let (due, was_leader) =
                (Instant::now() + ARCHIVE_INTERVAL, self.replica.view().writable);
            self.archive().await;
            archived.notify_one();
            while let Some(left) = due.checked_duration_since(Instant::now()) {
                sleep(left.min(POLL_INTERVAL)).await;
                if self.service.has_request() || self.replica.view().writable != was_leader {
                    break;
                }
            }
        }
    }

    async fn keep_maintaining(self, archived: Arc<Notify>) {
        loop {
            archived.notified().await;
            let service = self.service.clone();
            let _ = spawn_blocking(move || service.maintain()).await;
        }
    }

    /// Every member retains the unarchived log, so that an election causes no gap.
    async fn keep_holding_log(self, host: Arc<dyn Host>) {
        loop {
            let status = self.service.status();
            let space =
                host.disk().map_or(IN_MEMORY_HOLD_BYTES, |disk| disk.free / FREE_SPACE_PARTS);
            let from = status.archived.unwrap_or(LogIndex::ZERO);
            let hold = LogHold { from, bytes_max: self.hold_bytes.min(space) };
            let hold = (status.state != BackupState::Conflict).then_some(hold);
            let replica = self.replica.clone();
            let _ = spawn_blocking(move || replica.hold_log(hold)).await;
            sleep(ARCHIVE_INTERVAL).await;
        }
    }
}

struct BackupSeeder {
    service: Arc<BackupService>,
    replica: Weak<Replica>,
    runtime: Handle,
}

impl Seeder for BackupSeeder {
    fn start(&self, leader: u64, term: Term) -> bool {
        let replica = self.replica.upgrade().filter(|_| self.service.can_seed(leader, term));
        let (Some(replica), service) = (replica, self.service.clone()) else { return false };
        self.runtime.spawn_blocking(move || {
            seed(&service);
            replica.finish_seeding();
        });
        true
    }
}

fn seed(service: &BackupService) {
    tracing::info!(target: "REPL", id = 7_300_010, "Seeding this member from the backup");
    let started = Instant::now();
    let outcome = loop {
        match service.seed().transpose() {
            Some(outcome) => break outcome,
            None if started.elapsed() < 2 * DESTINATION_TIMEOUT => {
                std::thread::sleep(POLL_INTERVAL)
            }
            None => break Err(BackupError::local("the backup does not list this member")),
        }
    };
    match outcome {
        Ok(time) => {
            tracing::info!(target: "REPL", id = 7_300_011, time = %time, "Seeded this member from the backup")
        }
        Err(error) => tracing::warn!(
            target: "REPL",
            id = 7_300_012,
            error = %error,
            "Failed to seed this member from the backup; copying from the primary instead"
        ),
    }
}
