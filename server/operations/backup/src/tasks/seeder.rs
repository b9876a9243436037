//! Seeding: loads a new member's data from the backup, so that the primary need not send it.
//!
//! If seeding fails, the member falls back to an initial sync from the primary.

use crate::{BackupError, BackupResult, BackupService, RestorePoint};
use quire_consensus::{Replica, Seeder};
use quire_log::Term;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// How long a new member waits for the primary to list it in the backup's manifest.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct BackupSeeder {
    service: Arc<BackupService>,
    /// The replica that owns this seeder. A strong reference would form a cycle.
    replica: Weak<Replica>,
    runtime: Handle,
}

impl BackupSeeder {
    /// Creates a seeder that runs on the blocking threads of the current Tokio runtime.
    pub(super) fn new(service: &Arc<BackupService>, replica: &Arc<Replica>) -> BackupSeeder {
        BackupSeeder {
            service: service.clone(),
            replica: Arc::downgrade(replica),
            runtime: Handle::current(),
        }
    }
}

impl Seeder for BackupSeeder {
    fn start(&self, leader: u64, term: Term) -> bool {
        let Some(replica) = self.replica.upgrade() else { return false };
        if !self.service.can_seed(leader, term) {
            return false;
        }

        let service = self.service.clone();
        self.runtime.spawn_blocking(move || {
            // After a panic, as after an error, the member copies from the primary instead.
            let _ = catch_unwind(AssertUnwindSafe(|| seed(&service)));
            replica.finish_seeding();
        });
        true
    }
}

/// Seeds this member and logs the outcome.
fn seed(service: &BackupService) {
    tracing::info!(target: "REPL", id = 7_300_010, "Seeding this member from the backup");

    match restore_once_listed(service) {
        Ok(time) => tracing::info!(
            target: "REPL",
            id = 7_300_011,
            time = %time,
            "Seeded this member from the backup"
        ),
        Err(error) => tracing::warn!(
            target: "REPL",
            id = 7_300_012,
            error = %error,
            "Failed to seed this member from the backup; copying from the primary instead"
        ),
    }
}

/// Waits until the manifest lists this member, then restores the latest state into its store.
fn restore_once_listed(service: &BackupService) -> BackupResult<RestorePoint> {
    let started = Instant::now();
    loop {
        if let Some(point) = service.seed()? {
            return Ok(point);
        }
        if started.elapsed() >= LISTING_TIMEOUT {
            return Err(BackupError::local("the backup does not list this member"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
