//! The write path of a Raft member: propose, append and sync, commit, apply, reply.

use super::{Member, ReadyOutcome, Runner};
use crate::Membership;
use crate::message::{Consensus, ConsensusKind, Message, Transport};
use crate::options::StartMode;
use crate::proposal::{LostCause, Payload, Proposal, ProposalLost, QueuedProposal, Ticket, Waiter};
use crate::raft_core::{CoreWork, Synced};
use quire_log::{Entry, EntryKind, Fatal, FatalKind, LogIndex, Timestamp};
use quire_tasks::cpu_stalls::{self, Activity};
use std::sync::Arc;
use std::time::Duration;

/// Limits on how much of the log is applied at once, so that Raft messages are not delayed.
const MAX_BYTES_PER_CALL: usize = 16 << 20;
const MAX_ENTRIES_PER_CALL: usize = 4_000;

/// The limits for a thread that also serves clients. Applying this much takes up to about 20 ms.
const MAX_INLINE_BYTES: usize = 1 << 20;
const MAX_INLINE_ENTRIES: usize = 256;

/// Twice the CPU time that applying should need for each unit of an entry's weight and computation cost.
const ALLOWANCE_PER_UNIT: Duration = Duration::from_nanos(200);

/// Covers the work that an entry's cost omits, such as a catalog change.
const ALLOWANCE_PER_ENTRY: Duration = Duration::from_millis(100);

impl Member {
    /// Returns whether the member accepts proposals.
    ///
    /// After rejecting proposals, the member stays unwritable until its whole log is applied. A
    /// rejection makes the write path discard its record of unapplied writes, so new writes could
    /// otherwise be computed from stale data.
    pub fn is_writable(&self) -> bool {
        !self.halted
            && !self.resync.is_needed()
            && self.writer.is_open()
            && self.core.is_established_leader()
            && !self.core.is_transferring_leadership()
            && (self.view.writable || self.machine.applied().index == self.core.last())
    }

    pub fn has_capacity(&self) -> bool {
        self.proposals.has_capacity()
    }

    /// Whether proposals are waiting for other members to acknowledge them.
    pub fn awaits_others(&self) -> bool {
        self.proposals.has_writes() && self.core.committed() < self.core.last()
    }

    /// Appends the proposals in order, or rejects all of them: later ones may depend on earlier ones.
    pub(crate) fn propose(&mut self, mut group: Vec<QueuedProposal>, settled: &mut ReadyOutcome) {
        if !self.is_writable() {
            return self.reject(group, settled);
        }
        let mut newest = self.core.newest_time();
        // Timestamps must increase along the log. A proposal with an older timestamp was computed
        // from stale data.
        let superseded = group.extract_if(.., |QueuedProposal { proposal, .. }| {
            let follows = proposal.timestamp > newest && !proposal.payload.bytes.is_empty();
            newest = if follows { proposal.timestamp } else { newest };
            !follows
        });
        let lost = Err(ProposalLost { cause: LostCause::Superseded });
        settled.answers.extend(superseded.map(|queued| (queued.waiter, lost)));
        if group.is_empty() {
            return;
        }
        let payloads = group.iter_mut().map(|QueuedProposal { proposal, .. }| {
            (proposal.timestamp, std::mem::take(&mut proposal.payload.bytes))
        });
        let Some(first) = self.core.propose(payloads) else { return self.reject(group, settled) };
        for (index, QueuedProposal { proposal, waiter }) in (first.0..).zip(group) {
            self.proposals.add_write(
                LogIndex(index),
                proposal.timestamp,
                proposal.payload.weight,
                waiter,
            );
        }
    }

    fn reject(&self, group: Vec<QueuedProposal>, settled: &mut ReadyOutcome) {
        let lost = ProposalLost { cause: self.rejection_cause() };
        settled.lost.get_or_insert(lost.cause);
        settled.answers.extend(group.into_iter().map(|queued| (queued.waiter, Err(lost))));
    }

    /// Proposes one entry directly, for callers that do not use a proposal queue.
    pub fn submit(&mut self, timestamp: Timestamp, payload: impl Into<Payload>) -> Ticket {
        let (waiter, ticket) = Waiter::pair();
        let proposal = Proposal { timestamp, payload: payload.into() };
        let mut refused = ReadyOutcome::default();
        self.propose(vec![QueuedProposal { proposal, waiter }], &mut refused);
        refused.answer();
        ticket
    }

    /// Proposes the next membership. Fails while another membership change is in flight.
    pub fn propose_membership(
        &mut self,
        timestamp: Timestamp,
        next: &Membership,
    ) -> Result<Ticket, ProposalLost> {
        if !self.is_writable() {
            return Err(ProposalLost { cause: self.rejection_cause() });
        }
        if timestamp <= self.core.newest_time() {
            return Err(ProposalLost { cause: LostCause::Superseded });
        }
        let Some(index) = self.core.propose_membership(timestamp, next) else {
            return Err(ProposalLost { cause: LostCause::Overloaded });
        };
        let (waiter, ticket) = Waiter::pair();
        self.proposals.add_write(index, timestamp, 0, waiter);
        Ok(ticket)
    }

    /// Returns a future that resolves once every write acknowledged before this call is readable on
    /// this member.
    pub fn read_barrier(&mut self) -> Result<Ticket, ProposalLost> {
        if !self.is_writable() {
            return Err(ProposalLost { cause: self.rejection_cause() });
        }
        let (waiter, ticket) = Waiter::pair();
        self.core.read_index(self.proposals.add_reads(vec![waiter]));
        Ok(ticket)
    }

    /// Starts one read barrier for all the waiters, or rejects them.
    pub(crate) fn shared_read_barrier(&mut self, waiters: Vec<Waiter>, settled: &mut ReadyOutcome) {
        if self.is_writable() {
            self.core.read_index(self.proposals.add_reads(waiters));
        } else {
            let lost = ProposalLost { cause: self.rejection_cause() };
            settled.answers.extend(waiters.into_iter().map(|waiter| (waiter, Err(lost))));
        }
    }

    /// Returns the reason to give for rejecting proposals while the member is not writable.
    pub(crate) fn rejection_cause(&self) -> LostCause {
        match self.start {
            _ if self.halted => LostCause::Failed,
            StartMode::Standalone if self.resync.is_needed() => LostCause::Corrupt,
            StartMode::Standalone if !self.writer.is_open() => LostCause::NoSpace,
            _ => LostCause::NotLeader,
        }
    }

    /// Processes one batch of Raft output: appends its entries, syncs the log and sends its
    /// messages. Votes and acknowledgements are sent only after the sync.
    pub(super) fn replicate(
        &mut self,
        mut work: CoreWork,
        transport: &dyn Transport,
        settled: &mut ReadyOutcome,
    ) {
        // A leader sends entries while it syncs them. But the only voter leads before its term is
        // stored, and could use that term again after a crash.
        if work.hard_state.is_some_and(|next| next.term > self.log.hard_state().term) {
            work.send_when_synced.append(&mut work.send_first);
        }

        self.send(transport, std::mem::take(&mut work.send_first));
        self.proposals.confirm_reads(&work.readable);
        self.applier.enqueue(std::mem::take(&mut work.committed));
        if let Err(error) = self.writer.write(&work, &self.core, &self.meter) {
            return self.log_failed(error, &work, settled);
        }
        self.send(transport, std::mem::take(&mut work.send_when_synced));
        let Synced { send: messages, committed } = self.core.synced(work);
        self.send(transport, messages);
        self.applier.enqueue(committed);
    }

    fn send(&self, transport: &dyn Transport, messages: Vec<Consensus>) {
        for message in messages {
            if message.kind == ConsensusKind::SnapshotOffer && !self.can_replace_data_of(message.to)
            {
                continue;
            }
            debug_assert!(self.is_durable(&message), "sent before the sync: {message:?}");
            transport.send(message.to, Message::Consensus(message));
        }
    }

    /// Returns whether the log has the vote or the entries that a message promises. A later term
    /// may have replaced them in the same batch of work.
    fn is_durable(&self, message: &Consensus) -> bool {
        let stored = self.log.hard_state();
        let has_promise = match message.kind {
            ConsensusKind::Vote => stored.vote == self.node,
            ConsensusKind::VoteResponse if !message.reject => stored.vote == message.to,
            ConsensusKind::AppendResponse if !message.reject => {
                message.index <= self.log.last_index()
            }
            _ => return true,
        };

        // A restart also recovers the term of the last entry, which may come from a snapshot.
        let term = stored.term.max(self.core.last_term());
        term > message.term || (term == message.term && has_promise)
    }

    /// Applies committed entries, up to the limits for one call on this kind of thread.
    pub(super) fn apply(
        &mut self,
        runner: Runner,
        transport: &dyn Transport,
        settled: &mut ReadyOutcome,
    ) {
        if let Some(reason) = self.resync.reported.take()
            && self.has_valid_state()
        {
            let fatal = Fatal { reason, kind: FatalKind::Corruption };
            return self.stop_applying(fatal, self.machine.applied().index, settled);
        }
        let (mut bytes, mut entries) = (0_usize, 0_usize);
        while !self.halted
            && self.has_valid_state()
            && self.applier.has_work(&*self.machine, &self.core)
        {
            if bytes > MAX_BYTES_PER_CALL || entries > MAX_ENTRIES_PER_CALL {
                settled.more = true;
                break;
            }
            let is_due =
                |entry: &Entry| self.delay.is_due(entry, self.core.role(), self.wall_seconds);
            let was_paused = self.applier.is_paused();
            let step = self.applier.next_step(&*self.log, &*self.machine, &self.core, is_due);
            if self.applier.is_paused() != was_paused {
                tracing::info!(
                    target: "REPL",
                    id = 7_600_011,
                    paused = !was_paused,
                    "Paused or resumed applying the log"
                );
                self.set_candidacy(self.candidacy);
            }

            let mut step = match step {
                Ok(step) => step,
                Err(fatal) => return self.apply_failed(Vec::new(), fatal, settled),
            };
            let Some(last) = step.last().map(|entry| entry.index) else { break };
            debug_assert!(last <= self.core.committed(), "applying uncommitted entry {last}");
            debug_assert!(last <= self.log.last_index(), "applying unsynced entry {last}");
            if !self.arbiters.includes_self()
                && let Some(job) = self.applier.defer_if_cold(&mut step, &*self.machine)
            {
                settled.prefetch = Some(job);
                break;
            }

            let weight = self.machine.weight(&step);
            let cost = weight.saturating_add(self.machine.computation_cost(&step));
            bytes = bytes.saturating_add(cost);
            entries = entries.saturating_add(step.len());
            let is_cheap = bytes <= MAX_INLINE_BYTES && entries <= MAX_INLINE_ENTRIES;
            if runner == Runner::Inline && !is_cheap {
                self.applier.set_aside(step);
                settled.more = true;
                break;
            }

            // A finished prefetch or retry must not count as blocking for as long as this step takes.
            self.meter.set_blocked_entry(self.blocked_entry());
            self.meter.begin_step(weight);
            if let Err(fatal) = watch_step(&step, cost, || self.apply_step(&step)) {
                return match fatal.kind {
                    FatalKind::Corruption => self.stop_applying(fatal, last, settled),
                    _ => self.apply_failed(step, fatal, settled),
                };
            }
            let applied = self.machine.applied();
            self.core.applied(applied);
            self.proposals.answer_applied(applied, self.core.term(), settled);
            if self.applier.succeeded(&step) {
                self.compact();
            }
        }
        let applied = self.machine.applied();
        if let Some(leader) = self.other_leader() {
            self.progress.report(leader, applied.index, transport);
        }
        self.proposals.answer_applied(applied, self.core.term(), settled);
    }

    /// Resumes applying entries, after the job in [`ReadyOutcome::prefetch`] has run.
    pub fn prefetched(&mut self) {
        self.applier.prefetched();
    }

    /// Returns the next entry to apply, if it has failed to apply or waits for a prefetch.
    pub(crate) fn blocked_entry(&self) -> Option<LogIndex> {
        let next = self.core.applied_index().next();
        let is_due = self.has_valid_state() && next <= self.core.committed();
        (is_due && self.applier.is_blocked()).then_some(next)
    }

    /// Returns why the next entry has failed to apply, if it has.
    pub(crate) fn apply_failure(&self) -> Option<FatalKind> {
        self.applier.failure()
    }

    fn apply_step(&mut self, step: &[Entry]) -> Result<(), Fatal> {
        let configuration = match step {
            [Entry { kind: EntryKind::Configuration, payload, .. }] => {
                Some(Arc::new(Membership::decode(payload).ok_or_else(|| {
                    Fatal::retryable(
                        "unsupported configuration entry format in the Raft log; it may require a \
                         newer version of Quire",
                    )
                })?))
            }
            _ => None,
        };
        if self.arbiters.includes_self() {
            self.machine.skip_entries(step)?;
        } else {
            self.machine.apply(step)?;
        }
        let Some(membership) = configuration else { return Ok(()) };
        if membership.incarnation < self.core.membership().incarnation {
            // Ignore this membership change, because a forced reconfiguration has superseded it.
            return Ok(());
        }
        self.writer.persist_commit(&self.core);
        if !self.core.change_membership(membership.clone())
            && let Err(error) = self.restart_core(membership)
        {
            // The membership change is already applied, so halt if Raft cannot adopt it.
            self.halt(error);
        }
        self.adopt_configured_delay();
        Ok(())
    }

    fn apply_failed(&mut self, step: Vec<Entry>, fatal: Fatal, settled: &mut ReadyOutcome) {
        self.applier.failed(step, &fatal);
        let cause = match self.start {
            StartMode::ReplicaSetMember => LostCause::Stalled,
            StartMode::Standalone => {
                LostCause::Unapplied { no_space: fatal.kind == FatalKind::NoSpace }
            }
        };
        self.failure = Some(fatal.into());
        self.proposals.fail_committed(self.core.committed(), cause, settled);
    }

    /// Purges log entries whose changes are durably applied, as far as the retention policy allows.
    pub fn compact(&mut self) {
        if let Ok(durable) = self.machine.durable()
            && self.writer.is_open()
            && !self.receiver.is_partial()
        {
            // A write that reported an error may have taken effect. Raft still needs its entries.
            let durable = durable.min(self.core.applied_index());
            self.writer.compact(durable, self.wall_seconds, &self.core);
        }
    }
}

/// Applies a step under the CPU stall detector. Applying cannot yield, so it may take as long as its
/// `cost` justifies. A step that exceeds this allowance does work that the leader has not limited.
fn watch_step<T>(step: &[Entry], cost: usize, apply: impl FnOnce() -> T) -> T {
    // A step on a connection's thread counts as part of that connection's work.
    let (None, Some(first)) = (cpu_stalls::current_activity(), step.first()) else {
        return apply();
    };

    let times = |each: Duration, count: usize| each * u32::try_from(count).unwrap_or(u32::MAX);
    let allowance = times(ALLOWANCE_PER_UNIT, cost) + times(ALLOWANCE_PER_ENTRY, step.len());
    cpu_stalls::watch(Activity::Apply { first_index: first.index.0, allowance }, apply)
}
