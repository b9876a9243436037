//! Wrapper around the `raft` crate, which is not used outside this module.
//!
//! The wrapper validates peer messages first, because the crate panics on impossible input. It also
//! derives election timeouts from a seed, and replaces the crate's election priorities with
//! [`Candidacy`].

mod admission;
mod convert;
mod message_split;
mod view;

use crate::Membership;
use crate::message::{Consensus, ConsensusKind};
use quire_log::{
    AppliedPosition, Bytes, Entry, EntryKind, HardState, LogError, LogIndex, LogStore, Term,
    Timestamp,
};
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, Message as RaftMessage,
    MessageType,
};
use raft::{NO_LIMIT, RawNode, ReadOnlyOption, SnapshotStatus, StateRole};
use std::sync::Arc;
use view::LogView;

/// The election timeout in ticks. The caller chooses the tick duration.
pub const ELECTION_TICKS: usize = 20;
pub(crate) const HEARTBEAT_TICKS: usize = 2;

/// Random jitter added to the election timeout, to avoid split votes.
const ELECTION_JITTER_TICKS: u64 = 4;

/// An election timeout that never expires.
const NEVER: usize = 1 << 40;

/// Maximum entry bytes per append message, and per apply batch.
const APPEND_BYTES_MAX: usize = 1 << 20;
const COMMITTED_BYTES_MAX: u64 = 16 << 20;

/// Maximum unacknowledged append messages per follower. Sized to fit the peer's send queue, which
/// avoids retransmission during catch-up.
const INFLIGHT_MAX: usize = 24;

/// Whether and how eagerly a member stands for election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidacy {
    pub is_electable: bool,
    /// Extra election timeout, which lets higher-priority members campaign first.
    pub delay_ticks: u32,
}

impl Default for Candidacy {
    fn default() -> Candidacy {
        Candidacy { is_electable: true, delay_ticks: 0 }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    Leader,
    #[default]
    Follower,
    /// A member in the pre-vote phase.
    PreCandidate,
    Candidate,
}

/// The state from which the Raft core is started or restarted.
pub(crate) struct CoreStart {
    pub(crate) node: u64,
    pub(crate) log: Arc<dyn LogStore>,
    pub(crate) hard_state: HardState,
    pub(crate) membership: Arc<Membership>,
    pub(crate) applied: AppliedPosition,
    pub(crate) candidacy: Candidacy,
    pub(crate) seed: u64,
}

pub(crate) struct Core {
    raw: RawNode<LogView>,
    membership: Arc<Membership>,
    candidacy: Candidacy,
    random: u64,
    timed: (StateRole, u64),
    /// Whether the last leader's process is known to have exited.
    leader_is_dead: bool,
    /// The index and timestamp of the last entry submitted for writing to the Raft log.
    newest: (u64, Timestamp),
    /// The commit index last sent to the peers.
    sent_commit: u64,
    agreed: Agreement,
}

/// The log prefix known to match the leader's log, from appends accepted since Raft last started.
#[derive(Clone, Copy, Default)]
struct Agreement {
    leader: u64,
    term: Term,
    through: u64,
}

/// The I/O that one Raft `Ready` requires. The fields are listed in the order in which they must be
/// processed.
pub(crate) struct CoreWork {
    /// Set if assigning timestamps to `entries` failed. The entries must then not be written.
    pub(crate) timestamp_error: Option<LogError>,
    pub(crate) send_first: Vec<Consensus>,
    pub(crate) entries: Vec<Entry>,
    /// The Raft hard state (term, vote, commit index) to persist. It must be synced with the
    /// entries before any message that depends on it is sent.
    pub(crate) hard_state: Option<HardState>,
    pub(crate) send_when_synced: Vec<Consensus>,
    pub(crate) committed: Vec<Entry>,
    /// Confirmed ReadIndex requests: each token with the index that must be applied before the read
    /// is served.
    pub(crate) readable: Vec<(u64, LogIndex)>,
    ready: raft::Ready,
}

/// The messages that can be sent, and the committed entries that can be applied, now that the log
/// is synced to disk.
#[derive(Default)]
pub(crate) struct Synced {
    pub(crate) send: Vec<Consensus>,
    pub(crate) committed: Vec<Entry>,
}

/// The leader's view of one peer's replication progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerState {
    pub(crate) node: u64,
    pub(crate) matched: LogIndex,
    pub(crate) active: bool,
    pub(crate) needs_snapshot: bool,
}

impl Core {
    pub(crate) fn start(start: CoreStart) -> Result<Core, LogError> {
        let CoreStart { node, log, hard_state, membership, applied, candidacy, seed } = start;
        let newest = (log.last_index().0, newest_time(log.as_ref(), applied)?);
        let config = raft::Config {
            id: node,
            election_tick: ELECTION_TICKS,
            heartbeat_tick: HEARTBEAT_TICKS,
            applied: applied.index.0,
            max_size_per_msg: APPEND_BYTES_MAX as u64,
            max_inflight_msgs: INFLIGHT_MAX,
            check_quorum: true,
            pre_vote: true,
            min_election_tick: ELECTION_TICKS,
            max_election_tick: usize::MAX,
            read_only_option: ReadOnlyOption::Safe,
            // Stop the `raft` crate from broadcasting each new commit index; `broadcast_commit`
            // sends it instead.
            skip_bcast_commit: true,
            batch_append: true,
            // Leave the `raft` crate's election priorities unused: they differ from MongoDB's, and
            // cause a panic at term zero.
            priority: 0,
            max_uncommitted_size: NO_LIMIT,
            max_committed_size_per_ready: COMMITTED_BYTES_MAX,
        };
        let view = LogView::new(log, hard_state, &membership, applied);
        let silent = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&config, view, &silent).map_err(|error| {
            LogError::Corruption(format!("the log is inconsistent with the Raft state: {error}"))
        })?;
        let timed = (StateRole::Follower, 0);
        let mut core = Core {
            raw,
            membership,
            candidacy,
            random: seed,
            timed,
            leader_is_dead: false,
            newest,
            sent_commit: 0,
            agreed: Agreement::default(),
        };
        core.choose_timeout();
        Ok(core)
    }

    pub(crate) fn tick(&mut self) {
        // The `raft` crate forgets a silent leader only by starting an election. A member that may
        // not stand must also notice, because it could be the only one with the newest entries.
        let raft = &mut self.raw.raft;
        if raft.state == StateRole::Follower && raft.election_elapsed + 1 >= ELECTION_TICKS {
            raft.leader_id = raft::INVALID_ID;
        }

        self.raw.tick();
        self.after_step();
    }

    /// Processes a peer's message, or drops it if no correct member could have sent it.
    pub(crate) fn step(&mut self, message: Consensus) {
        if !admission::is_valid(&self.raw.raft, &message) {
            return;
        }
        self.reprobe_regressed_peer(&message);
        let agrees = self.agreement(&message);
        // Errors mean that the message was ignored, for example because its sender is unknown.
        let _ = self.raw.step(convert::to_raft(message));
        self.agreed = agrees.unwrap_or(self.agreed);
        self.after_step();
    }

    /// Handles a follower that reports fewer entries than it acknowledged earlier: lowers its match
    /// index and probes its log again. The `raft` crate would ignore such a report as stale. If it
    /// is stale, the only cost is that some entries are resent.
    fn reprobe_regressed_peer(&mut self, message: &Consensus) {
        let raft = &mut self.raw.raft;
        let rejects = message.kind == ConsensusKind::AppendResponse && message.reject;
        if !rejects || raft.state != StateRole::Leader || message.term.0 != raft.term {
            return;
        }
        let Some(progress) = raft.mut_prs().get_mut(message.from) else { return };
        let has_less = progress.state != raft::ProgressState::Snapshot
            && message.reject_hint.0 < progress.matched;
        if has_less {
            progress.matched = message.reject_hint.0;
            progress.become_probe();
            raft.send_append(message.from);
        }
    }

    /// Returns how far the log will match the leader's after this append, or `None` if the append
    /// will be rejected.
    fn agreement(&self, message: &Consensus) -> Option<Agreement> {
        let raft = &self.raw.raft;
        let log = &raft.raft_log;
        let is_accepted = message.kind == ConsensusKind::Append
            && message.term.0 >= raft.term
            && log.match_term(message.index.0, message.log_term.0);
        let end = message.index.0.saturating_add(message.entries.len() as u64);
        // If an append message starts below the commit index, the `raft` crate ignores the
        // message's entries beyond the commit index.
        let through = if message.index.0 < log.committed { end.min(log.committed) } else { end };
        let known = self.agreed_with(message.from, message.term).0;
        let agreed =
            Agreement { leader: message.from, term: message.term, through: through.max(known) };
        is_accepted.then_some(agreed)
    }

    /// Returns the index up to which the local log is known to match that of `leader` in `term`.
    pub(crate) fn agreed_with(&self, leader: u64, term: Term) -> LogIndex {
        let Agreement { leader: of, term: in_term, through } = self.agreed;
        LogIndex(if (of, in_term) == (leader, term) { through } else { 0 })
    }

    /// Returns whether a configuration entry has been received but not yet written to the log. The
    /// `raft` crate's check for unapplied membership changes would miss it; see `LogView::entries`.
    pub(crate) fn has_unwritten_configuration(&self) -> bool {
        let unwritten = self.raw.raft.raft_log.unstable_entries();
        unwritten.iter().any(convert::is_membership_change)
    }

    /// Returns whether the log has a committed membership change that is not applied yet, which
    /// forbids standing for election. Reads the unapplied log; the apply step reports read errors.
    pub(crate) fn has_unapplied_membership_change(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let last = log.committed.min(log.persisted);
        matches!(self.raw.store().find_membership_change(log.applied + 1, last + 1), Ok(Some(_)))
    }

    /// Proposes entries and returns the index of the first. Returns `None` if this member is not
    /// the leader or is transferring leadership.
    pub(crate) fn propose(
        &mut self,
        payloads: impl Iterator<Item = (Timestamp, Bytes)>,
    ) -> Option<LogIndex> {
        if self.raw.raft.state != StateRole::Leader {
            return None;
        }
        let first = LogIndex(self.raw.raft.raft_log.last_index()).next();
        let entries = payloads.map(|(timestamp, payload)| {
            convert::entry_to_raft(Entry {
                index: LogIndex::ZERO,
                term: Term(0),
                timestamp,
                kind: EntryKind::Effects,
                payload,
            })
        });
        self.append_own(entries.collect())?;
        Some(first)
    }

    fn append_own(&mut self, entries: Vec<raft::eraftpb::Entry>) -> Option<()> {
        let mut message = RaftMessage::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.raw.raft.id;
        message.entries = entries.into();
        self.raw.raft.step(message).ok()?;
        self.sent_commit = self.raw.raft.raft_log.committed;
        Some(())
    }

    /// Returns whether the commit index has advanced since it was last sent to the peers.
    pub(crate) fn has_unsent_commit(&self) -> bool {
        let raft = &self.raw.raft;
        self.sent_commit < raft.raft_log.committed
            && raft.state == StateRole::Leader
            && raft.prs().iter().any(|(id, _)| *id != raft.id)
    }

    /// Sends the commit index to the followers if it has advanced and no append message has carried
    /// it yet.
    pub(crate) fn broadcast_commit(&mut self) {
        if self.has_unsent_commit() {
            self.raw.raft.bcast_append();
            self.sent_commit = self.raw.raft.raft_log.committed;
        }
    }

    /// Proposes a membership change. Returns `None` if it is not currently possible.
    pub(crate) fn propose_membership(
        &mut self,
        timestamp: Timestamp,
        next: &Membership,
    ) -> Option<LogIndex> {
        if self.raw.raft.state != StateRole::Leader || self.raw.raft.has_pending_conf() {
            return None;
        }
        if !next.follows(&self.membership) {
            return None;
        }
        let index = LogIndex(self.raw.raft.raft_log.last_index()).next();
        let change = change_between(&self.membership, next);
        let nothing_changes = change.changes.is_empty() && !leaves_joint(&self.membership, next);
        if nothing_changes {
            // The voters and learners are unchanged, so propose the new replica set configuration
            // as an ordinary entry. The `raft` crate would treat an empty membership change as
            // leaving joint consensus.
            self.append_own(vec![convert::opaque_configuration(timestamp, next.encode())])?;
        } else {
            let context = convert::configuration_context(timestamp, &next.encode());
            self.raw.propose_conf_change(context, change).ok()?;
        }
        Some(index)
    }

    /// Activates the membership from an applied configuration entry. Returns false if it is not a
    /// valid successor of the current membership, as on a new member; Raft must then be restarted
    /// from the state on disk.
    #[must_use]
    pub(crate) fn change_membership(&mut self, next: Arc<Membership>) -> bool {
        if !next.follows(&self.membership) {
            return false;
        }
        let change = change_between(&self.membership, &next);
        let is_change = !change.changes.is_empty() || leaves_joint(&self.membership, &next);
        if is_change && self.raw.apply_conf_change(&change).is_err() {
            return false;
        }
        self.raw.mut_store().set_membership(&next);
        self.membership = next;
        self.after_step();
        let own = self.raw.raft.id;
        if !self.membership.is_voter(own) && !self.membership.outgoing.contains(&own) {
            // A leader that is no longer a voter cannot accept proposals, so it steps down.
            self.resign();
        }
        true
    }

    pub(crate) fn membership(&self) -> &Arc<Membership> {
        &self.membership
    }

    /// Starts a ReadIndex request for a linearizable read, identified by `token`.
    pub(crate) fn read_index(&mut self, token: u64) {
        self.raw.read_index(token.to_be_bytes().to_vec());
    }

    /// Starts a leadership transfer to the voter `to`.
    pub(crate) fn transfer(&mut self, to: u64) {
        if self.raw.raft.state == StateRole::Leader && self.membership.is_voter(to) {
            self.raw.transfer_leader(to);
        }
    }

    pub(crate) fn resign(&mut self) {
        if self.raw.raft.state == StateRole::Leader {
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, raft::INVALID_ID);
            self.after_step();
        }
    }

    /// Starts an election immediately, skipping the pre-vote.
    pub(crate) fn campaign(&mut self) {
        if self.raw.raft.state == StateRole::Leader || !self.raw.raft.promotable() {
            return;
        }
        let mut order = RaftMessage::default();
        order.set_msg_type(MessageType::MsgTimeoutNow);
        order.from = self.raw.raft.id;
        // The `raft` crate handles `MsgTimeoutNow` only as a follower.
        if self.raw.raft.state != StateRole::Follower {
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, raft::INVALID_ID);
        }
        let _ = self.raw.raft.step(order);
        self.after_step();
    }

    pub(crate) fn set_candidacy(&mut self, candidacy: Candidacy) {
        if self.candidacy != candidacy {
            self.candidacy = candidacy;
            self.choose_timeout();
        }
    }

    /// Reports that a peer's process has exited. If it was the leader, an election starts without
    /// waiting for the full timeout.
    pub(crate) fn peer_is_dead(&mut self, node: u64) {
        self.raw.report_unreachable(node);
        let raft = &mut self.raw.raft;
        if raft.state != StateRole::Leader && raft.leader_id == node {
            raft.leader_id = raft::INVALID_ID;
            self.leader_is_dead = true;
            self.expedite_election();
        }
    }

    /// Reports that a snapshot transfer has ended or was unnecessary, so that the leader probes the
    /// peer's log again.
    pub(crate) fn snapshot_finished(&mut self, node: u64) {
        self.raw.report_snapshot(node, SnapshotStatus::Finish);
    }

    pub(crate) fn applied_index(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.applied)
    }

    /// Returns the pending work, if any. The caller must execute it and pass it to [`Core::synced`]
    /// before using the core again.
    pub(crate) fn work(&mut self) -> Option<CoreWork> {
        if !self.raw.has_ready() {
            return None;
        }
        let mut ready = self.raw.ready();
        let send_first = messages_from_raft(ready.take_messages());
        let send_when_synced = messages_from_raft(ready.take_persisted_messages());
        let hard_state = ready.must_sync().then(|| self.hard_state());
        let readable = ready
            .take_read_states()
            .into_iter()
            .filter_map(|state| {
                let token = <[u8; 8]>::try_from(state.request_ctx.as_slice()).ok()?;
                Some((u64::from_be_bytes(token), LogIndex(state.index)))
            })
            .collect();
        let committed = convert::entries_from_raft(ready.take_committed_entries());
        let mut entries = convert::entries_from_raft(ready.take_entries());
        let timestamp_error = self.assign_timestamps(&mut entries).err();
        Some(CoreWork {
            timestamp_error,
            send_first,
            entries,
            hard_state,
            send_when_synced,
            committed,
            readable,
            ready,
        })
    }

    /// Assigns timestamps to the empty entries that new leaders append. Each gets the previous
    /// entry's timestamp plus one, so all members compute the same value.
    fn assign_timestamps(&mut self, entries: &mut [Entry]) -> Result<(), LogError> {
        for entry in entries {
            if entry.timestamp == Timestamp::ZERO {
                let before = entry.index.0.saturating_sub(1);
                let time = if before == self.newest.0 {
                    self.newest.1
                } else {
                    self.raw.store().time_of(before)?
                };
                entry.timestamp = time.next();
            }
            self.newest = (entry.index.0, entry.timestamp);
        }
        Ok(())
    }

    /// Tells Raft that the log writes and messages of a `Ready` are done. Its committed entries are
    /// applied separately.
    pub(crate) fn synced(&mut self, work: CoreWork) -> Synced {
        self.raw.mut_store().cache_appended(work.entries);
        let mut light = self.raw.advance_append(work.ready);
        self.after_step();
        Synced {
            send: messages_from_raft(light.take_messages()),
            committed: convert::entries_from_raft(light.take_committed_entries()),
        }
    }

    pub(crate) fn applied(&mut self, applied: AppliedPosition) {
        self.raw.mut_store().set_applied(applied);
        if applied.index.0 > self.raw.raft.raft_log.applied {
            self.raw.advance_apply_to(applied.index.0);
        }
    }

    pub(crate) fn hard_state(&self) -> HardState {
        let state = self.raw.raft.hard_state();
        HardState { term: Term(state.term), vote: state.vote, commit: LogIndex(state.commit) }
    }

    pub(crate) fn role(&self) -> Role {
        match self.raw.raft.state {
            StateRole::Leader => Role::Leader,
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Candidate => Role::Candidate,
        }
    }

    pub(crate) fn term(&self) -> Term {
        Term(self.raw.raft.term)
    }

    pub(crate) fn leader(&self) -> Option<u64> {
        let leader = self.raw.raft.leader_id;
        (leader != raft::INVALID_ID).then_some(leader)
    }

    pub(crate) fn last(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.last_index())
    }

    pub(crate) fn last_term(&self) -> Term {
        Term(self.raw.raft.raft_log.last_term())
    }

    pub(crate) fn newest_time(&self) -> Timestamp {
        self.newest.1
    }

    pub(crate) fn committed(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.committed)
    }

    /// Returns whether this member is the leader and has applied an entry of its term, and
    /// therefore all previously committed entries.
    pub(crate) fn is_established_leader(&self) -> bool {
        let raft = &self.raw.raft;
        raft.state == StateRole::Leader && self.raw.store().applied().term.0 == raft.term
    }

    pub(crate) fn is_transferring_leadership(&self) -> bool {
        self.raw.raft.lead_transferee.is_some()
    }

    /// Returns the leader's view of each peer, ordered by node id.
    pub(crate) fn peers(&self) -> Vec<PeerState> {
        let own = self.raw.raft.id;
        let progress = self.raw.raft.prs().iter().filter(|(id, _)| **id != own);
        let mut peers: Vec<PeerState> = progress
            .map(|(id, progress)| PeerState {
                node: *id,
                matched: LogIndex(progress.matched),
                active: progress.recent_active,
                needs_snapshot: progress.state == raft::ProgressState::Snapshot,
            })
            .collect();
        peers.sort_by_key(|peer| peer.node);
        peers
    }

    /// Restores our own election timeout, which the `raft` crate overwrites when the role or term
    /// changes.
    fn after_step(&mut self) {
        let raft = &self.raw.raft;
        debug_assert!(raft.raft_log.committed <= raft.raft_log.last_index());
        debug_assert!(raft.state != StateRole::Leader || raft.vote == raft.id);

        let now = (raft.state, raft.term);
        if raft.leader_id != raft::INVALID_ID {
            self.leader_is_dead = false;
        }
        if now != self.timed || raft.randomized_election_timeout() >= 2 * NEVER {
            self.timed = now;
            self.choose_timeout();
        }
    }

    fn choose_timeout(&mut self) {
        let ticks = if self.candidacy.is_electable {
            let jitter = self.random() % ELECTION_JITTER_TICKS;
            ELECTION_TICKS + jitter as usize + self.candidacy.delay_ticks as usize
        } else {
            NEVER
        };
        self.raw.raft.set_randomized_election_timeout(ticks);
        if self.leader_is_dead || self.membership.is_only_voter(self.raw.raft.id) {
            self.expedite_election();
        }
    }

    /// Shortens the election timer, staggered by voter id to avoid split votes.
    fn expedite_election(&mut self) {
        if !self.candidacy.is_electable {
            return;
        }
        let own = self.raw.raft.id;
        let rank = self.membership.voters.iter().take_while(|voter| **voter < own).count();
        let wait = 1 + rank + self.candidacy.delay_ticks as usize;
        let timeout = self.raw.raft.randomized_election_timeout();
        self.raw.raft.election_elapsed = timeout.saturating_sub(wait);
    }

    fn random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

fn messages_from_raft(messages: Vec<RaftMessage>) -> Vec<Consensus> {
    message_split::split_oversized(convert::from_raft_all(messages), APPEND_BYTES_MAX)
}

fn newest_time(log: &dyn LogStore, applied: AppliedPosition) -> Result<Timestamp, LogError> {
    let last = log.last_index();
    if last < log.first_index() {
        return Ok(applied.timestamp);
    }
    let entries = log.read(last.0..=last.0, 1)?;
    Ok(entries.first().map_or(applied.timestamp, |entry| entry.timestamp))
}

fn leaves_joint(now: &Membership, next: &Membership) -> bool {
    now.is_joint() && !next.is_joint()
}

/// Computes the Raft configuration change from one membership to the next.
fn change_between(now: &Membership, next: &Membership) -> ConfChangeV2 {
    let mut change = ConfChangeV2::default();
    if leaves_joint(now, next) {
        return change;
    }
    let mut steps = Vec::new();
    let mut step = |kind, node| {
        let mut single = ConfChangeSingle::default();
        single.set_change_type(kind);
        single.node_id = node;
        steps.push(single);
    };
    for node in next.voters.difference(&now.voters) {
        step(ConfChangeType::AddNode, *node);
    }
    for node in next.learners.difference(&now.learners) {
        step(ConfChangeType::AddLearnerNode, *node);
    }
    // Voters that are leaving in a joint configuration count as removed.
    let stays = |node: &u64| next.voters.contains(node) || next.learners.contains(node);
    for node in now.voters.union(&now.learners).filter(|node| !stays(node)) {
        step(ConfChangeType::RemoveNode, *node);
    }
    // Changes of more than one voter go through joint consensus.
    if next.is_joint() {
        change.set_transition(ConfChangeTransition::Explicit);
    }
    change.changes = steps.into();
    change
}
