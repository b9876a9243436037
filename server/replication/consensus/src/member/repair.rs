//! Fault recovery of a Raft member: after a failed log write, a corrupt or
//! outdated state machine, or a log that has diverged from the replica set's.

use super::divergence::{LogConflict, find_conflict};
use super::forced_reconfiguration::{begin_incarnation, has_superseded_log};
use super::log_writer::PendingReopen;
use super::{Member, ReadyOutcome};
use crate::Role;
use crate::message::{Consensus, ConsensusKind, LeaderClaim, Message};
use crate::options::StartMode;
use crate::proposal::LostCause;
use crate::raft_core::CoreWork;
use crate::recovery::{self, RecoveryError};
use quire_log::{Completeness, Fatal, FatalKind, LogError, LogIndex, Term};
use std::sync::Arc;

impl Member {
    pub(super) fn log_failed(
        &mut self,
        error: LogError,
        work: &CoreWork,
        settled: &mut ReadyOutcome,
    ) {
        self.failure = Some(error.clone().into());
        let LogError::NoSpace(reason) = error else {
            tracing::error!(target: "STORAGE", id = 7_100_001, error = %error, "Log write failed; halting this member");
            self.halted = true;
            return self.proposals.fail_all(LostCause::Failed, settled);
        };
        tracing::error!(target: "STORAGE", id = 7_100_002, reason, "Log write failed because the disk is full");
        let before = work.entries.first().map(|entry| entry.index.0.saturating_sub(1));
        self.writer.require_reopen(before.map_or(self.log.last_index(), LogIndex));
        self.recover_log(settled);
    }

    /// Truncates the entries of a failed append from the log, then restarts Raft. Until the
    /// truncation succeeds, the contents of the disk are unknown, so no proposal is answered.
    pub(super) fn recover_log(&mut self, settled: &mut ReadyOutcome) {
        let Some(PendingReopen { keep_through, reported }) = self.writer.reopen() else { return };
        if !reported {
            // The failed entries are certainly lost only if there is no other member that could
            // have received them.
            let alone = self.core.membership().members().count() <= 1;
            let cause = if alone { LostCause::NoSpace } else { LostCause::NotLeader };
            self.proposals.fail_keeping(keep_through, cause, settled);
        }
        if self.machine.completeness() == Completeness::Installed {
            match self.adopt_snapshot() {
                Ok(()) => return self.writer.resume(),
                // The installed snapshot is older than the start of the log, so another snapshot is
                // needed.
                Err(RecoveryError::DataBehindLog { .. }) => {}
                Err(_) => return,
            }
        }
        if let Err(error) = self.restart_core(self.core.membership().clone()) {
            tracing::error!(
                target: "STORAGE",
                id = 7_100_006,
                error = %error,
                "Failed to restart Raft from the reopened log; halting this member"
            );
            self.halted = true;
        } else if self.start != StartMode::Standalone || self.elect_self().is_ok() {
            self.writer.resume();
        }
    }

    /// Makes this member, the only voter, leader again. Fails if the first entry of the new term
    /// cannot be written, as on a full disk.
    fn elect_self(&mut self) -> Result<(), LogError> {
        self.core.campaign();
        if let Some(work) = self.core.work() {
            self.writer.write(&work, &self.core, &self.meter)?;
            self.applier.enqueue(self.core.synced(work).committed);
        }
        Ok(())
    }
}

impl Member {
    /// Makes the member resynchronise, as if it had found the corruption while applying an entry.
    pub fn report_corruption(&mut self, reason: String) {
        self.resync.reported = Some(reason);
    }

    /// Stops serving requests after corrupt data was found while applying log entries.
    pub(super) fn stop_applying(
        &mut self,
        fatal: Fatal,
        through: LogIndex,
        settled: &mut ReadyOutcome,
    ) {
        self.applier.stop_retrying();
        self.resync.begin(&fatal, through);
        self.failure = Some(fatal.into());
        self.set_candidacy(self.candidacy);
        self.core.resign();
        self.proposals.fail_all(LostCause::Corrupt, settled);
    }

    pub(super) fn resync_requested(&mut self, from: u64, through: LogIndex) {
        let has_applied = self.machine.applied().index >= through && self.can_replace_data_of(from);
        if self.core.role() == Role::Leader && has_applied && !self.sender.is_sending() {
            self.resync.grant(from, through, &mut self.outbox);
        }
    }

    pub(super) fn resync_granted(&mut self, from: u64, through: LogIndex) {
        if self.resync.awaits_grant(through)
            && self.core.leader() == Some(from)
            && self.writer.is_open()
        {
            self.begin_install(from);
        }
    }
}

impl Member {
    /// Returns whether this member has the snapshot that a peer needs. Otherwise it must send nothing
    /// that makes the peer delete its data: no offer, no grant and no confirmation of a conflict.
    pub(super) fn can_replace_data_of(&self, peer: u64) -> bool {
        !self.machine.has_no_data() || self.arbiters.contains(peer)
    }

    pub(super) fn snapshot_offered(&mut self, offer: &Consensus) {
        let is_able = self.receiver.can_begin() && self.writer.is_open();
        if offer.term < self.core.term() || offer.to != self.node || !is_able {
            return;
        }
        // Treat the snapshot offer as a heartbeat; otherwise this member would start an election.
        self.core.step(Consensus {
            kind: ConsensusKind::Heartbeat,
            commit: self.core.committed(),
            index: LogIndex::ZERO,
            log_term: Term(0),
            ..offer.clone()
        });
        if self.receiver.accepts(offer) {
            self.begin_install(offer.from);
        }
    }

    pub(super) fn begin_install(&mut self, from: u64) {
        self.receiver.begin(from);
        if self.receiver.is_partial() {
            self.resync.end();
        }
        self.set_candidacy(self.candidacy);
    }

    /// Answers a peer's request for a snapshot chunk. A transfer id (`token`) of zero starts a new
    /// transfer.
    pub(super) fn serve_chunk(&mut self, peer: u64, token: u64, sequence: u64) {
        let to_arbiter = self.arbiters.contains(peer);
        let is_open = token != 0
            || (self.has_valid_state()
                && self.can_replace_data_of(peer)
                && self.sender.begin(peer, to_arbiter, &*self.machine, self.seed));
        if is_open && self.sender.defer(peer, token, sequence) {
            return;
        }
        let chunk = if is_open { self.sender.chunk(peer, token, sequence) } else { None };
        self.outbox.push(peer, chunk.unwrap_or(Message::SnapshotRejected { token }));
    }

    pub(super) fn finish_install(&mut self, from: u64, token: u64) {
        // A forced reconfiguration may have abandoned any of the entries that the snapshot replaces.
        if has_superseded_log(&self.core, self.core.term()) {
            self.archive.save_from(LogIndex::ZERO, &*self.log);
        }

        let Some(applied) = self.receiver.finish() else { return };
        if let Err(error) = self.adopt_snapshot() {
            return self.adoption_failed(&error);
        }
        tracing::info!(
            target: "REPL",
            id = 7_200_014,
            from,
            through = applied.index.0,
            "Snapshot install complete"
        );
        self.outbox.push(from, Message::SnapshotDone { token });
    }

    pub(super) fn adoption_failed(&mut self, error: &RecoveryError) {
        self.receiver.back_off();
        // The failed operation appended no entries, so reopen the log without truncating it.
        self.writer.require_reopen(LogIndex(u64::MAX));
        tracing::error!(
            target: "REPL",
            id = 7_200_013,
            error = %error,
            "Failed to reset the Raft log to continue after the installed snapshot"
        );
    }

    /// Restarts the log and the Raft core at the installed snapshot's position.
    pub(super) fn adopt_snapshot(&mut self) -> Result<(), RecoveryError> {
        recovery::restart_log_after_snapshot(&*self.log, &*self.machine)?;
        self.receiver.set_partial(self.arbiters.is_missing_data(&*self.machine));
        self.restart_core(Arc::new(recovery::membership(&*self.machine, self.start, self.node)?))
    }
}

impl Member {
    /// Forces a reconfiguration that makes this member the only voter. The caller then proposes the
    /// new configuration.
    pub fn force(&mut self) -> Result<(), RecoveryError> {
        if self.receiver.is_partial() || self.machine.has_no_data() {
            return Err(RecoveryError::Partial);
        }
        if let Some(reason) = self.resync.corruption() {
            return Err(Fatal { reason: reason.to_string(), kind: FatalKind::Corruption }.into());
        }

        let alone = begin_incarnation(self.node, &*self.log, &self.core, self.wall_seconds)?;
        self.restart_core(Arc::new(alone))?;
        self.awaits_forced_election = true;
        self.campaign_if_forced();
        Ok(())
    }

    /// Starts the election of a forced reconfiguration, whatever this member's priority. Raft refuses
    /// while a membership change is unapplied, as on a delayed member, so each tick tries again.
    pub(super) fn campaign_if_forced(&mut self) {
        if self.awaits_forced_election && self.core.leader().is_none() && self.may_stand() {
            self.core.campaign();
        }
        self.awaits_forced_election &= self.core.leader().is_none();
    }

    /// Resolves a conflict between a leader's message and this member's log. Returns whether the
    /// message may be passed to Raft.
    pub(super) fn reconcile_history(&mut self, message: &Consensus) -> bool {
        // An outdated message is passed on, so that its sender learns the term.
        if self.has_standalone_log && message.term >= self.core.term() {
            self.discard_standalone_log(message);
            return false;
        }

        let Some(conflict) = find_conflict(message, &*self.log, &self.core) else { return true };
        let LogConflict { claim, differs_from } = conflict;
        let leader = message.from;

        if claim.index > self.core.committed() {
            // Raft overwrites these entries, but the previous incarnation may have committed them.
            self.archive.save_from(differs_from, &*self.log);
            return true;
        }
        if !self.confirmations.is_confirmed(leader, claim) {
            self.confirmations.challenge(leader, claim, &mut self.outbox);
            return false;
        }

        if has_superseded_log(&self.core, claim.term) {
            tracing::warn!(
                target: "REPL",
                id = 7_200_005,
                leader,
                "A forced reconfiguration replaced the replica set's history; replacing this \
                 member's data with a snapshot"
            );
        } else {
            tracing::error!(
                target: "REPL",
                id = 7_200_083,
                leader,
                entry = claim.index.0,
                "This member's history has diverged from the replica set; archiving the divergent \
                 log entries and replacing the data with a snapshot"
            );
        }
        self.archive.save_from(differs_from, &*self.log);
        self.replace_history(claim.term, leader);
        false
    }

    /// Replaces the history of a standalone server, once the sender has confirmed that it leads.
    fn discard_standalone_log(&mut self, message: &Consensus) {
        let leader = message.from;
        let claim = LeaderClaim::of_term(message.term);
        if !self.confirmations.is_confirmed(leader, claim) {
            return self.confirmations.challenge(leader, claim, &mut self.outbox);
        }

        tracing::warn!(
            target: "REPL",
            id = 7_200_088,
            leader,
            "This server has joined a replica set; replacing its standalone data with a snapshot"
        );
        self.archive.save_from(LogIndex::ZERO, &*self.log);
        self.replace_history(claim.term, leader);
        self.has_standalone_log = self.log.last_index() > LogIndex::ZERO;
    }

    /// Discards this member's data, commit index and log, and starts installing a snapshot from the
    /// leader of `term`.
    fn replace_history(&mut self, term: Term, leader: u64) {
        if let Err(error) = self.writer.reset_commit(term, &self.core) {
            tracing::error!(
                target: "STORAGE",
                id = 7_200_006,
                error = %error,
                "Failed to reset the Raft commit index before replacing this member's data with a \
                 snapshot; halting this member"
            );
            return self.halt(error.into());
        }
        self.begin_install(leader);
        if !self.receiver.is_partial() {
            return;
        }
        // Empty the log, because the new snapshot may be older than the log's first entry.
        let membership = self.core.membership().clone();
        let emptied = self.log.restart_after(LogIndex::ZERO, Term(0)).map_err(RecoveryError::from);
        if let Err(error) =
            emptied.and_then(|()| self.restart_core_from(membership, LogIndex::ZERO))
        {
            self.halt(error);
        }
    }
}
