//! Waits for write concerns, linearizable read barriers and `afterClusterTime`.

use super::{LocalStatus, ReplicaSet};
use crate::write_concern::{ReplicationProgress, W, WriteConcern, timed_out};
use crate::{BoundConfig, MemberState};
use quire_bson::{Timestamp, doc};
use quire_consensus::{LostCause, Role};
use quire_errors::{Code, CommandError, Result};
use quire_log::LogIndex;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Polling interval, in case a signal is missed.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait for a primary to be elected. This is longer than an election takes, so a
/// timeout means that no majority is available.
const NO_PRIMARY_TIMEOUT: Duration = Duration::from_secs(10);

impl ReplicaSet {
    /// Returns whether a write satisfies the write concern as soon as it commits, with no further
    /// wait. On a standalone server this is also true of `w: "majority"`.
    pub fn is_satisfied_by_commit(&self, concern: &WriteConcern) -> bool {
        concern.is_met_by_commit() || self.is_standalone() && concern.w == Some(W::Majority)
    }

    /// Waits up to `limit` until everything applied so far satisfies the write concern. An error is
    /// a `writeConcernError`: the write itself succeeded.
    pub async fn await_replication(
        &self,
        concern: &WriteConcern,
        limit: Option<Duration>,
    ) -> Result<()> {
        if self.is_satisfied_by_commit(concern) {
            return Ok(());
        }
        let index = self.parts()?.replica.applied().index;
        let term = self.local_status().term;
        let deadline = limit.and_then(|limit| Instant::now().checked_add(limit));
        loop {
            let seen = self.progressed.generation();
            let Some(detail) = self.bound_config() else {
                return Err(crate::status::not_initialized());
            };
            if concern.is_satisfied(&detail.config, &self.progress(&detail), index.0) {
                return Ok(());
            }
            concern.check_satisfiable(&detail.config)?;
            let local_status = self.local_status();
            if local_status.state != MemberState::Primary || local_status.term != term {
                return Err(stepped_down());
            }
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) {
                return Err(timed_out());
            }
            self.wait_for_change(seen, left.unwrap_or(POLL_INTERVAL).min(POLL_INTERVAL)).await;
        }
    }

    /// Returns every member's replication progress, as known to the primary.
    pub(super) fn progress(&self, detail: &BoundConfig) -> Vec<ReplicationProgress> {
        let Some(parts) = self.parts.get() else { return Vec::new() };
        let applied = parts.replica.applied().index.0;
        let peers = self.inner.lock().view.peers.clone();
        let of = |(member, node): (&i32, &u64)| {
            if *node == self.startup.node {
                return ReplicationProgress { member: *member, durable: applied, applied };
            }
            let peer = peers.iter().find(|peer| peer.node == *node);
            let (durable, applied) = peer.map_or((0, 0), |peer| (peer.durable.0, peer.applied.0));
            ReplicationProgress { member: *member, durable, applied }
        };
        detail.nodes.iter().map(of).collect()
    }

    /// Linearizable read barrier: confirms that this member is still the leader and has applied all
    /// acknowledged writes.
    pub async fn read_barrier(&self) -> Result<()> {
        let replica = &self.parts()?.replica;
        let barrier = async { replica.read_barrier()?.await };
        match barrier.await {
            Ok(_) => Ok(()),
            Err(lost) if lost.cause == LostCause::NotLeader => Err(not_primary()),
            Err(lost) => Err(quire_execution::lost(lost)),
        }
    }

    /// Confirms that no other member has become primary, so that the data which this primary has read
    /// was current. An error is a `writeConcernError`.
    pub async fn confirm_primary(&self) -> Result<()> {
        if self.parts()?.replica.is_alone() {
            return Ok(());
        }
        self.read_barrier().await.map_err(|error| match error.code() {
            Code::NotWritablePrimary => stepped_down(),
            _ => error,
        })
    }

    /// Waits until the primary or term changes, or until no primary has been known for
    /// `NO_PRIMARY_TIMEOUT`.
    pub async fn await_primary_change(&self, of: &LocalStatus) {
        let mut last_seen = Instant::now();
        loop {
            let seen = self.progressed.generation();
            let now = self.local_status();
            match now.primary_host() {
                // A new term counts as a change of primary even if the same host was re-elected,
                // since stepping down aborted its operations.
                Some(host) if now.term != of.term || of.primary_host() != Some(host) => return,
                Some(_) => last_seen = Instant::now(),
                None if last_seen.elapsed() >= NO_PRIMARY_TIMEOUT => return,
                None => {}
            }
            self.wait_for_change(seen, POLL_INTERVAL).await;
        }
    }

    /// Waits until all entries up to a timestamp are applied locally. `name` is the read concern
    /// field, for error messages.
    pub async fn await_time(&self, name: &str, after: Timestamp) -> Result<()> {
        let wanted = super::cluster_time::number_of(after);
        if wanted > self.seen().max(self.unverified_cluster_time()).max(self.applied_time()) {
            return Err(self.future_time_error(name, after));
        }
        loop {
            let parts = self.parts()?;
            let applied = parts.sequencer.applied_signal();
            let seen = applied.generation();
            if self.applied_time() >= wanted {
                return Ok(());
            }
            if self.inner.lock().view.role == Role::Leader {
                if wanted > self.seen() {
                    // The requested cluster time may be forged. A read barrier brings this member
                    // up to any genuine time.
                    self.read_barrier().await?;
                    let is_there = self.applied_time() >= wanted;
                    return if is_there {
                        Ok(())
                    } else {
                        Err(self.future_time_error(name, after))
                    };
                }
                // Write a no-op so that the log reaches the requested cluster time even if no other
                // write arrives.
                self.write_noop(doc! { "msg": "periodic noop" }).await?;
                continue;
            }
            let changed = applied.changed_since(seen);
            let _ = quire_execution::wait::race(changed, self.host_env.sleep(POLL_INTERVAL)).await;
        }
    }

    fn unverified_cluster_time(&self) -> u64 {
        self.unverified_time.load(Ordering::Acquire)
    }

    fn future_time_error(&self, name: &str, after: Timestamp) -> CommandError {
        let now = self.cluster_time();
        CommandError::invalid_options(format!(
            "readConcern {name} value must not be greater than the current clusterTime. \
                 Requested clusterTime: {{ ts: Timestamp({}, {}) }}; current clusterTime: {{ ts: \
                 Timestamp({}, {}) }}",
            after.time, after.increment, now.time, now.increment
        ))
    }

    pub async fn write_noop(&self, note: quire_bson::Document) -> Result<()> {
        let parts = self.parts()?;
        // The no-op entry's timestamp must be later than any cluster time that clients have seen.
        parts.sequencer.wait_for_long_hold().await;
        parts.sequencer.advance_past(quire_log::Timestamp(self.seen()));
        let note = quire_bson::DocBuf::from(&note);
        parts.sequencer.append(vec![quire_documents::Effect::Noop { note }]).await
    }

    /// Waits for a condition, rechecking on each state change and at the interval `pause`. Returns
    /// false on timeout.
    pub(super) async fn wait_until(
        &self,
        timeout: Duration,
        pause: Duration,
        holds: impl Fn() -> bool + Send,
    ) -> bool {
        let begun = Instant::now();
        loop {
            let seen = self.progressed.generation();
            if holds() {
                return true;
            }
            if begun.elapsed() > timeout {
                return false;
            }
            self.wait_for_change(seen, pause).await;
        }
    }

    /// Returns the local last log index and commit index.
    pub(super) fn log_position(&self) -> (LogIndex, LogIndex) {
        let zero = (LogIndex::ZERO, LogIndex::ZERO);
        self.parts.get().map_or(zero, |parts| parts.replica.log_position())
    }
}

pub(super) fn not_primary() -> CommandError {
    CommandError::new(Code::NotWritablePrimary, "not primary")
}

fn stepped_down() -> CommandError {
    CommandError::new(
        Code::PrimarySteppedDown,
        "Primary stepped down while waiting for replication",
    )
}
