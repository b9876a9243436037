//! One Raft member, without threads, clocks or sockets.
//!
//! The caller passes in timer ticks, messages and proposals, and then calls
//! [`Member::process_ready`] to do the resulting I/O. The daemon does so from a thread
//! ([`crate::Replica`]), and the simulator does so deterministically.
//!
//! [`Member`] coordinates components that each own their state and do not refer back to it. This
//! file routes the inputs, `write_path` handles a proposal from submission to reply, `repair`
//! handles faults, and `status` publishes the member's status.
//!
//! | fault | response |
//! |---|---|
//! | the log's disk is full | truncate the failed append, step down and fail the proposals in flight; resume when there is space |
//! | any other log failure | halt, because durability can no longer be guaranteed |
//! | apply fails | report an unknown outcome to the proposers, and retry the entry |
//! | apply finds corruption | stop serving, and replace the state with a snapshot (`resync`) |

mod applier;
mod apply_delay;
mod arbiters;
mod commit_guard;
mod confirmation;
mod divergence;
mod failure_count;
mod forced_reconfiguration;
mod log_writer;
mod outbox;
mod progress;
mod proposals;
mod repair;
mod resync;
mod seeding;
mod snapshot_receiver;
mod snapshot_sender;
mod status;
mod write_path;

pub use forced_reconfiguration::DiscardedEntryArchive;
pub use seeding::Seeder;
pub use snapshot_receiver::InstallProgress;
pub use status::{MemberView, PeerProgress};

use crate::ELECTION_TICKS;
use crate::message::{Message, Transport};
use crate::options::{ConfiguredDelay, ReplicaOptions, StartMode};
use crate::proposal::{Committed, LostCause, ProposalLost, Waiter};
use crate::raft_core::{Candidacy, Core, CoreStart};
use crate::recovery::{self, RecoveryError};
use crate::work_meter::WorkMeter;
use crate::{Consensus, ConsensusKind, LogHold, Membership, Retention};
use applier::Applier;
use apply_delay::ApplyDelay;
use arbiters::Arbiters;
use confirmation::Confirmations;
use forced_reconfiguration::{DiscardArchive, has_stale_incarnation};
use log_writer::LogWriter;
use outbox::MemberOutbox;
use progress::AppliedProgress;
use proposals::Proposals;
use quire_log::{LogIndex, LogStore, PrefetchJob, StateMachine, Term};
use resync::Resync;
use snapshot_receiver::SnapshotReceiver;
use snapshot_sender::SnapshotSender;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The kind of thread that runs the member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Runner {
    /// A thread that also serves clients or peers. It applies only cheap entries.
    Inline,
    Dedicated,
}

/// A Raft node with its log and its state machine.
pub struct Member {
    node: u64,
    seed: u64,
    start: StartMode,
    log: Arc<dyn LogStore>,
    machine: Arc<dyn StateMachine>,
    meter: Arc<WorkMeter>,
    core: Core,
    core_restarts: u64,
    /// The configured election settings. The member runs for election only if [`Member::may_stand`]
    /// also allows it.
    candidacy: Candidacy,
    wall_seconds: u32,
    halted: bool,
    /// See [`Member::set_stalled`].
    stalled: bool,
    failure: Option<RecoveryError>,
    view: MemberView,

    proposals: Proposals,
    writer: LogWriter,
    applier: Applier,
    delay: ApplyDelay,
    configured_delay: Option<ConfiguredDelay>,
    progress: AppliedProgress,
    arbiters: Arbiters,
    sender: SnapshotSender,
    receiver: SnapshotReceiver,
    outbox: MemberOutbox,
    seeders: Vec<Arc<dyn Seeder>>,
    is_seeding: bool,

    // Extensions to Raft; each is described in `docs/src/design`.
    confirmations: Confirmations,
    /// Whether the log must be discarded before this member follows a leader.
    has_standalone_log: bool,
    /// Whether a forced reconfiguration still needs its election.
    awaits_forced_election: bool,
    archive: DiscardArchive,
    resync: Resync,
}

/// The results of one `process_ready` call.
#[derive(Default)]
pub struct ReadyOutcome {
    /// Set if all uncommitted proposals were lost. The caller must handle the loss before reporting
    /// any proposal's outcome.
    pub lost: Option<LostCause>,
    answers: Vec<(Waiter, Result<Committed, ProposalLost>)>,
    pub changed: bool,
    /// Whether a peer's replication progress advanced.
    pub progressed: bool,
    /// True if the caller should handle `lost` and then call `process_ready` again immediately.
    pub more: bool,
    /// A job that the caller must run, on any thread, and then report to [`Member::prefetched`].
    pub prefetch: Option<PrefetchJob>,
}

impl ReadyOutcome {
    pub(crate) fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Prepends the results in `earlier`.
    pub(crate) fn merge_earlier(&mut self, earlier: &mut ReadyOutcome) {
        if !earlier.answers.is_empty() {
            earlier.answers.append(&mut self.answers);
            self.answers = std::mem::take(&mut earlier.answers);
        }
        self.lost = self.lost.take().or(earlier.lost.take());
        self.prefetch = self.prefetch.take().or(earlier.prefetch.take());
        self.changed |= earlier.changed;
        self.progressed |= earlier.progressed;
    }

    pub fn answer(self) {
        for (waiter, outcome) in self.answers {
            waiter.answer(outcome);
        }
    }
}

impl Member {
    /// Recovers a member from its log and state machine. Fails if the log may have forgotten
    /// something; see [`crate::establish_identity`].
    pub fn open(
        log: Arc<dyn LogStore>,
        machine: Arc<dyn StateMachine>,
        options: ReplicaOptions,
        start: StartMode,
    ) -> Result<Member, RecoveryError> {
        let partial = recovery::check(log.as_ref(), machine.as_ref())?;
        let has_standalone_log = start == StartMode::ReplicaSetMember
            && recovery::has_standalone_log(log.as_ref(), machine.as_ref())?;
        let membership = recovery::membership(machine.as_ref(), start, options.node)?;
        let core = Core::start(CoreStart {
            node: options.node,
            log: log.clone(),
            hard_state: recovery::hard_state(log.as_ref(), machine.as_ref())?,
            membership: Arc::new(membership),
            applied: recovery::applied(machine.as_ref(), partial),
            candidacy: Candidacy::default(),
            seed: options.seed,
        })?;
        let ReplicaOptions { node, seed, retention, configured_delay, .. } = options;
        let mut member = Member {
            node,
            seed,
            start,
            meter: Arc::default(),
            core,
            core_restarts: 0,
            candidacy: Candidacy::default(),
            wall_seconds: 0,
            halted: false,
            stalled: false,
            failure: None,
            view: MemberView::default(),
            proposals: Proposals::default(),
            writer: LogWriter::new(log.clone(), retention),
            applier: Applier::default(),
            delay: ApplyDelay::default(),
            configured_delay,
            progress: AppliedProgress::default(),
            // A member that was an arbiter before the restart remains an arbiter until a
            // configuration says otherwise.
            arbiters: Arbiters::new(!partial && machine.has_no_data()),
            sender: SnapshotSender::default(),
            receiver: SnapshotReceiver::new(machine.clone(), partial),
            outbox: MemberOutbox::new(node),
            seeders: Vec::new(),
            is_seeding: false,
            confirmations: Confirmations::new(seed),
            has_standalone_log,
            awaits_forced_election: false,
            archive: DiscardArchive::default(),
            resync: Resync::default(),
            log,
            machine,
        };
        member.adopt_configured_delay();
        member.set_candidacy(Candidacy::default());
        if start == StartMode::Standalone {
            member.core.campaign();
        }
        Ok(member)
    }

    pub fn node(&self) -> u64 {
        self.node
    }

    /// Advances the member by one tick. `wall_seconds` is the current wall-clock time.
    pub fn tick(&mut self, wall_seconds: u32) {
        self.wall_seconds = wall_seconds;
        if self.halted || self.is_seeding {
            return;
        }
        self.progress.tick();
        self.delay.tick(&self.core);
        if self.writer.is_open() {
            self.core.broadcast_commit();
            // Messages received since the last tick may have made this member ineligible for
            // election.
            self.set_candidacy(self.candidacy);
            self.core.tick();
            self.campaign_if_forced();
        }
        self.resync.tick(self.core.leader(), &mut self.outbox);
        self.sender.tick(&mut self.core);
        for (peer, token, sequence) in self.sender.deferred() {
            self.serve_chunk(peer, token, sequence);
        }
        self.receiver.tick();
    }

    pub fn receive(&mut self, from: u64, message: Message) {
        self.seed_if_new(from, &message);
        if self.halted || self.is_seeding {
            return;
        }
        match message {
            // Handling these messages requires the log, so they are dropped while the log is closed
            // after a failure.
            Message::Consensus(_) | Message::Challenge { .. } if !self.writer.is_open() => {}
            Message::Consensus(message) => {
                if message.from == from {
                    self.step(message);
                }
            }
            Message::Challenge { nonce, claim } => {
                if confirmation::can_confirm(claim, &*self.log, &self.core)
                    && (!claim.is_conflict || self.can_replace_data_of(from))
                {
                    self.outbox.push(from, Message::Confirmation { nonce, claim });
                }
            }
            Message::Confirmation { nonce, claim } => self.confirmations.record(from, nonce, claim),
            Message::Progress { applied } => {
                if self.core.membership().contains(from) {
                    self.progress.record(from, applied);
                }
            }
            Message::ResyncRequest { through } => self.resync_requested(from, through),
            Message::ResyncGrant { through } => self.resync_granted(from, through),
            Message::SnapshotFetch { token, sequence } => self.serve_chunk(from, token, sequence),
            Message::SnapshotChunk { token, sequence, last, chunk } => {
                if self.receiver.write_chunk(from, token, sequence, last, &chunk) {
                    self.finish_install(from, token);
                }
            }
            Message::SnapshotRejected { token } => self.receiver.on_rejected(from, token),
            Message::SnapshotDone { token } => {
                if self.sender.finish(from, token, &mut self.core) {
                    self.progress.forget(from);
                }
            }
            Message::Gossip(_) => {}
        }
    }

    /// Passes a Raft message to the Raft core, unless one of Quire's extensions to Raft intercepts
    /// it.
    fn step(&mut self, mut message: Consensus) {
        if !self.confirmations.admits_term(&message, self.core.term(), &mut self.outbox) {
            return;
        }
        // An acknowledgement would count towards a majority that cannot serve the entry.
        if !message.entries.iter().all(|entry| self.machine.supports(entry)) {
            return;
        }
        if !self.reconcile_history(&message) {
            return;
        }
        if message.kind == ConsensusKind::SnapshotOffer {
            return self.snapshot_offered(&message);
        }
        if message.kind == ConsensusKind::TimeoutNow && !self.may_stand() {
            return;
        }

        self.delay.note_message(&message, &self.core);
        commit_guard::check_heartbeat(&mut message, &self.core, &mut self.outbox);
        self.core.step(message);

        // After a forced reconfiguration, cancel a snapshot transfer from a non-leader: it may
        // carry the abandoned history.
        self.receiver.cancel_if(|sender| {
            Some(sender) != self.core.leader() && has_stale_incarnation(&self.core)
        });
    }

    /// Reports that a peer's process has exited, as shown by refused connections.
    pub fn peer_is_dead(&mut self, node: u64) {
        self.receiver.cancel_if(|sender| sender == node);
        self.core.peer_is_dead(node);
    }

    /// Sets whether and how eagerly this member stands for election.
    pub fn set_candidacy(&mut self, candidacy: Candidacy) {
        self.candidacy = candidacy;
        let is_electable = candidacy.is_electable && self.may_stand();

        // A leader must apply its whole backlog, so a paused member lets the others campaign first.
        let pause_ticks = if self.applier.is_paused() { 2 * ELECTION_TICKS as u32 } else { 0 };
        let delay_ticks = candidacy.delay_ticks.saturating_add(pause_ticks);
        self.core.set_candidacy(Candidacy { is_electable, delay_ticks });
    }

    /// Whether this member may stand for election: it needs intact data and the current membership.
    fn may_stand(&self) -> bool {
        self.has_valid_state()
            && !self.stalled
            && !has_stale_incarnation(&self.core)
            && !self.core.has_unwritten_configuration()
    }

    /// Whether the state machine is complete and not known to be corrupt.
    fn has_valid_state(&self) -> bool {
        !self.receiver.is_partial() && !self.resync.is_needed()
    }

    fn other_leader(&self) -> Option<u64> {
        self.core.leader().filter(|leader| *leader != self.node)
    }

    fn halt(&mut self, error: RecoveryError) {
        self.failure = Some(error);
        self.halted = true;
    }

    /// Sets the apply delay of a member that has no [`ReplicaOptions::configured_delay`].
    pub fn set_delay(&mut self, seconds: u32) {
        self.delay.set_seconds(seconds);
    }

    fn adopt_configured_delay(&mut self) {
        if let Some(configured_delay) = self.configured_delay {
            self.delay.set_seconds(configured_delay(self.core.membership(), self.node));
        }
    }

    /// Sets the replica set's arbiters. `own` says whether this member is one (`None` if it is not
    /// in the configuration).
    pub fn set_witnesses(&mut self, witnesses: BTreeSet<u64>, own: Option<bool>) {
        if self.arbiters.update(witnesses, own, &*self.machine) {
            self.receiver.set_partial(true);
            self.set_candidacy(self.candidacy);
        }
    }

    pub fn set_retention(&mut self, retention: Retention) {
        self.writer.set_retention(retention);
    }

    pub fn hold_log(&mut self, hold: Option<LogHold>) {
        self.writer.hold = hold;
    }

    /// Sets the archive that saves the log entries discarded after a forced reconfiguration.
    pub fn set_discard_archive(&mut self, archive: Arc<dyn DiscardedEntryArchive>) {
        self.archive = DiscardArchive::new(archive);
    }

    /// Transfers leadership to the voter `to`, once that voter has caught up.
    pub fn transfer(&mut self, to: u64) {
        if self.writer.is_open() {
            self.core.transfer(to);
        }
    }

    pub fn resign(&mut self) {
        self.core.resign();
    }

    /// Passes on the watchdog's result. A stalled member resigns and does not stand for election,
    /// unless it is the only voter.
    pub(crate) fn set_stalled(&mut self, stalled: bool) {
        self.stalled = stalled && !self.core.membership().is_only_voter(self.node);
        if self.stalled {
            self.resign();
        }
    }

    /// Starts an election immediately, skipping the pre-vote.
    pub fn campaign(&mut self) {
        if self.may_stand() && self.writer.is_open() {
            self.core.campaign();
        }
    }

    /// Becomes the only voter of a new replica set. The caller must then propose the set's
    /// configuration.
    pub fn bootstrap(&mut self) -> Result<(), RecoveryError> {
        if self.is_seeding {
            return Err(RecoveryError::Partial);
        }
        self.has_standalone_log = false;
        self.restart_core(Arc::new(Membership::alone(self.node)))?;
        self.core.campaign();
        Ok(())
    }

    /// Recreates the Raft core from the durable state.
    fn restart_core(&mut self, membership: Arc<Membership>) -> Result<(), RecoveryError> {
        // Keep the current commit index across the restart of the Raft core, so that the leader
        // need not send it again.
        self.restart_core_from(membership, self.committed())
    }

    fn restart_core_from(
        &mut self,
        membership: Arc<Membership>,
        committed: LogIndex,
    ) -> Result<(), RecoveryError> {
        self.core_restarts += 1;
        let mut hard_state = recovery::hard_state(self.log.as_ref(), self.machine.as_ref())?;
        hard_state.commit = hard_state.commit.max(committed).min(self.log.last_index());
        self.core = Core::start(CoreStart {
            node: self.node,
            log: self.log.clone(),
            hard_state,
            membership,
            applied: recovery::applied(self.machine.as_ref(), self.receiver.is_partial()),
            candidacy: self.candidacy,
            seed: self.seed.wrapping_add(self.core_restarts),
        })?;
        self.applier.clear_backlog();
        self.adopt_configured_delay();
        self.set_candidacy(self.candidacy);
        Ok(())
    }

    /// Executes all pending work: writes the log, sends messages and applies committed entries.
    pub fn process_ready(&mut self, transport: &dyn Transport) -> ReadyOutcome {
        self.process_ready_on(Runner::Dedicated, transport)
    }

    /// Like [`Member::process_ready`], but may leave expensive entries to a dedicated thread.
    pub(crate) fn process_ready_on(
        &mut self,
        runner: Runner,
        transport: &dyn Transport,
    ) -> ReadyOutcome {
        let mut ready = ReadyOutcome::default();
        if self.halted {
            return ready;
        }
        if self.is_seeding {
            self.refresh_view(&mut ready);
            return ready;
        }
        self.recover_log(&mut ready);
        while self.writer.is_open() && !self.halted {
            let Some(work) = self.core.work() else { break };
            self.replicate(work, transport, &mut ready);
        }
        self.refresh_view(&mut ready);
        if ready.lost.is_some() {
            // Return now, so that lost proposals are reported before more entries are applied. A
            // client must learn that its write was lost before it can see any later write.
            ready.more = true;
            return ready;
        }
        self.apply(runner, transport, &mut ready);
        // A member with incomplete data requests a snapshot without waiting for the leader to offer
        // one.
        if self.receiver.is_partial()
            && self.receiver.can_begin()
            && self.writer.is_open()
            && let Some(leader) = self.other_leader()
        {
            self.begin_install(leader);
        }
        self.outbox.flush(transport);
        self.receiver.send_fetch(transport);
        self.refresh_view(&mut ready);
        self.note_progress(&mut ready);
        ready
    }

    /// Returns whether peers have not yet been sent the current commit index. It is sent with the
    /// next append, on a tick, or by `broadcast_commit`.
    pub fn has_unsent_commit(&self) -> bool {
        self.writer.is_open() && !self.halted && self.core.has_unsent_commit()
    }

    /// Sends the commit index to the peers, so that they can apply the entries.
    pub fn broadcast_commit(&mut self) {
        if self.has_unsent_commit() {
            self.core.broadcast_commit();
        }
    }

    /// Returns whether a failed log or apply operation should be retried soon.
    pub fn wants_retry(&self) -> bool {
        !self.halted && (!self.writer.is_open() || self.applier.is_failing())
    }

    /// Fails all in-flight proposals at shutdown. Whether their log entries commit is decided after
    /// the next restart.
    pub fn abort_in_flight(&mut self, ready: &mut ReadyOutcome) {
        self.proposals.fail_all(LostCause::ShuttingDown, ready);
    }

    pub(crate) fn take_failure(&mut self) -> Option<RecoveryError> {
        self.failure.take()
    }

    pub(crate) fn meter(&self) -> &Arc<WorkMeter> {
        &self.meter
    }

    pub fn is_halted(&self) -> bool {
        self.halted
    }

    pub fn term(&self) -> Term {
        self.core.term()
    }

    pub fn last(&self) -> LogIndex {
        self.core.last()
    }

    pub fn committed(&self) -> LogIndex {
        self.core.committed()
    }

    pub(crate) fn committed_entries(&self) -> u64 {
        self.applier.applied_effects()
    }

    pub(crate) fn group_commits(&self) -> u64 {
        self.writer.group_commits()
    }

    pub(crate) fn truncations(&self) -> u64 {
        self.writer.truncations()
    }
}
