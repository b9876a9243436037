//! Drives each node's backup service, as the server's background tasks do.

use crate::bucket::NodeBackup;
use crate::node_ids::first_id;
use crate::options::{BackupRunOptions, MILLI};
use crate::restores::scratch_store;
use crate::world::{Event, World};
use quire_backup::{
    BackupError, BackupService, BackupSource, Leadership, OwnershipConflict, Repository,
};
use quire_consensus::LogHold;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

impl World {
    pub fn start_backup(&mut self, slot: usize) {
        let node = &mut self.nodes[slot];
        let clock_millis = Arc::new(AtomicI64::new(node.millis(self.now)));
        let (Some(options), Some(running)) = (self.options.backup, &mut node.running) else {
            return;
        };
        let clock = clock_millis.clone();
        let source = BackupSource {
            node: node.id,
            process: node.id << 32 | node.starts,
            log: running.log.clone(),
            documents: running.documents.clone(),
            clock: Box::new(move || clock.load(Relaxed)),
            scratch: Box::new(scratch_store),
        };
        let bucket = Arc::new(self.bucket.faulty_client(self.random.fork()));
        let repository = Repository::new(bucket, None).single_threaded();
        let service = BackupService::new(repository, source, options.service);
        let backup = Arc::new(NodeBackup { service, clock_millis, seeding_attempts: 0.into() });
        running.member.add_seeder(backup.clone());
        running.backup = Some(backup.clone());
        self.archive(slot, &backup, options);
    }

    pub fn begin_bucket_outage(&mut self, _: usize) {
        let duration = self.random.below(3_000 * MILLI);
        self.bucket.outage_until = self.now + duration;
        self.log_event(|_| format!("the bucket is unreachable for {} ms", duration / MILLI));
    }

    /// Runs one iteration of one of the server's backup loops.
    pub fn step_backup(&mut self, slot: usize) {
        let Some(options) = self.options.backup else { return };
        let pause = self.random.below(400 * MILLI);
        self.after(pause, Event::Backup(slot));
        let backup = self.nodes[slot].running.as_ref().and_then(|it| it.backup.clone());
        let (Some(backup), None) = (backup, self.busy(slot)) else { return };
        let rate = if self.now < self.bucket.outage_until { 1000 } else { options.failure_rate };
        self.bucket.failure_rate.store(if self.calm { 0 } else { rate }, Relaxed);
        backup.clock_millis.store(self.nodes[slot].millis(self.now), Relaxed);
        if self.random.chance(20) {
            backup.service.request_base(false);
        }
        let before = backup.service.status().state;
        if backup.seeding_attempts.load(Relaxed) > 0 {
            self.seed(slot, &backup);
        } else if self.random.chance(600) {
            self.archive(slot, &backup, options);
        } else {
            backup.service.maintain();
        }
        let (id, status) = (self.nodes[slot].id, backup.service.status());
        self.hash.number(status.archived.unwrap_or_default().0);
        if status.state != before {
            self.log_event(|_| format!("{id}: backup is {:?}, {:?}", status.state, status.error));
        }

        if let Some(BackupError::Conflict(conflict)) = status.error
            && self.closing
            && self.leader() == Some(slot)
            && self.needs_takeover(conflict)
        {
            backup.service.request_base(true);
        }

        self.check_undamaged(status.error.as_ref());
        if let Some((object, problem)) = status.summary.damaged.first_key_value() {
            self.fail(format!("{id} reports that backup object {object} is {problem}"));
        }
    }

    /// Returns whether the injected faults justify a conflict, which the operator must then resolve.
    fn needs_takeover(&self, conflict: OwnershipConflict) -> bool {
        match conflict {
            // The archive cannot recognise a replica set that has replaced all the ids that it lists.
            OwnershipConflict::DifferentMembers => {
                self.nodes.iter().any(|node| node.id != first_id(node.slot))
            }
            // Contrary to the documented procedure, members of the old history run during a force.
            OwnershipConflict::RunningCopy => self.stats.forced > 0,
            OwnershipConflict::MissingWrites | OwnershipConflict::LaterTerm => false,
        }
    }

    fn archive(&mut self, slot: usize, backup: &NodeBackup, options: BackupRunOptions) {
        let Some(running) = &mut self.nodes[slot].running else { return };
        let view = running.member.view();
        let leadership = view.writable.then(|| Leadership {
            term: view.term,
            members: view.membership.members().collect(),
            millis: backup.clock_millis.load(Relaxed),
        });
        backup.service.archive(leadership.as_ref());
        let from = backup.service.status().archived.unwrap_or_default();
        running.member.hold_log(Some(LogHold { from, bytes_max: options.hold_bytes }));
    }

    fn seed(&mut self, slot: usize, backup: &NodeBackup) {
        let (id, outcome) = (self.nodes[slot].id, backup.service.seed());
        if matches!(outcome, Ok(None)) && backup.seeding_attempts.fetch_sub(1, Relaxed) > 1 {
            return;
        }
        backup.seeding_attempts.store(0, Relaxed);
        self.log_event(|_| format!("{id} finishes seeding: {outcome:?}"));
        self.check_undamaged(outcome.as_ref().err());
        if let (Ok(Some(_)), Some(running)) = (outcome, &self.nodes[slot].running) {
            self.stats.seedings += 1;
            self.checks.lock().state(id, &running.documents);
        }
        if self.random.chance(100) {
            // The data is loaded, but the log does not continue it yet.
            let power = self.random.next();
            return self.crash(slot, Some(power));
        }
        self.run_or_crash(slot, |running| running.member.finish_seeding());
        self.step_node(slot);
    }
}
