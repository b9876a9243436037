//! Proposals and read barriers on their way.
//!
//! Owns who waits for which entry. A waiter hears of success when the entry is applied here, and of
//! loss when this member no longer leads: what becomes of the entry is then up to the next leader.

use super::{Member, SettledWork};
use crate::Membership;
use crate::core::CoreWork;
use crate::options::Start;
use crate::proposal::{Committed, Lost, LostCause, Payload, Proposal, Queued, Ticket, Waiter};
use quire_log::{AppliedPosition, LogIndex, Timestamp};

pub(super) struct InFlight {
    index: LogIndex,
    timestamp: Timestamp,
    bytes: usize,
    waiter: Waiter,
}

/// Reads that wait for the leader's word, and then for the state to get there.
#[derive(Default)]
pub(super) struct Reads {
    next_token: u64,
    asked: Vec<(u64, Waiter)>,
    granted: Vec<(LogIndex, Waiter)>,
}

/// Bytes on their way to be committed, above which no more are put into the log.
const IN_FLIGHT_BYTES_MAX: usize = 64 << 20;

impl Member {
    /// True while proposals can be taken.
    pub fn is_writable(&self) -> bool {
        !self.halted
            && self.corruption.is_none()
            && self.trouble.is_none()
            && self.core.leads_in_full()
            && !self.core.is_handing_over()
            && (self.view.writable || self.has_nothing_pending())
    }

    /// Plans that are made from here on can know of everything that will be applied before them.
    /// What was pending when proposals were last refused has been forgotten by whoever plans.
    fn has_nothing_pending(&self) -> bool {
        self.machine.applied().index == self.core.last()
    }

    /// True while the log can take more: what has not been committed is bounded.
    pub fn has_room(&self) -> bool {
        self.in_flight_bytes < IN_FLIGHT_BYTES_MAX
    }

    /// Proposals are on their way to other members.
    pub fn awaits_others(&self) -> bool {
        !self.in_flight.is_empty() && self.core.committed() < self.core.last()
    }

    /// Puts proposals into the log, in this order, or loses all of them.
    pub(crate) fn propose(&mut self, mut group: Vec<Queued>, settled: &mut SettledWork) {
        if !self.is_writable() {
            // Whoever planned them took them for pending, and others may have planned over them.
            return self.refuse(group, settled);
        }
        let mut newest = self.core.newest_time();
        // Stamps order the log. One that does not belongs to a plan of another time.
        let superseded = group.extract_if(.., |Queued { proposal, .. }| {
            let follows = proposal.timestamp > newest && !proposal.payload.bytes.is_empty();
            newest = if follows { proposal.timestamp } else { newest };
            !follows
        });
        let lost = Err(Lost { cause: LostCause::Superseded });
        settled.answers.extend(superseded.map(|queued| (queued.waiter, lost)));
        if group.is_empty() {
            return;
        }
        let payloads = group.iter_mut().map(|Queued { proposal, .. }| {
            (proposal.timestamp, std::mem::take(&mut proposal.payload.bytes))
        });
        let Some(first) = self.core.propose(payloads) else { return self.refuse(group, settled) };
        for (index, Queued { proposal, waiter }) in (first.0..).zip(group) {
            let Proposal { timestamp, payload: Payload { weight: bytes, .. } } = proposal;
            self.in_flight_bytes = self.in_flight_bytes.saturating_add(bytes);
            self.in_flight.push_back(InFlight { index: LogIndex(index), timestamp, bytes, waiter });
        }
    }

    /// None of these proposals is written.
    fn refuse(&self, group: Vec<Queued>, settled: &mut SettledWork) {
        let lost = Lost { cause: self.refusal() };
        settled.lost.get_or_insert(lost.cause);
        settled.answers.extend(group.into_iter().map(|queued| (queued.waiter, Err(lost))));
    }

    /// One proposal, for a driver that has no queue.
    pub fn submit(&mut self, timestamp: Timestamp, payload: impl Into<Payload>) -> Ticket {
        let (waiter, ticket) = Waiter::pair();
        let proposal = Proposal { timestamp, payload: payload.into() };
        let mut refused = SettledWork::default();
        self.propose(vec![Queued { proposal, waiter }], &mut refused);
        refused.answer();
        ticket
    }

    /// Proposes the next membership. Refused while another one is on its way.
    pub fn propose_membership(
        &mut self,
        timestamp: Timestamp,
        next: &Membership,
    ) -> Result<Ticket, Lost> {
        if !self.is_writable() {
            return Err(Lost { cause: self.refusal() });
        }
        if timestamp <= self.core.newest_time() {
            return Err(Lost { cause: LostCause::Superseded });
        }
        let Some(index) = self.core.propose_membership(timestamp, next) else {
            return Err(Lost { cause: LostCause::Overloaded });
        };
        let (waiter, ticket) = Waiter::pair();
        self.in_flight.push_back(InFlight { index, timestamp, bytes: 0, waiter });
        Ok(ticket)
    }

    /// A promise that everything acknowledged before now can be read here when it is kept.
    pub fn read_barrier(&mut self) -> Result<Ticket, Lost> {
        if !self.is_writable() {
            return Err(Lost { cause: self.refusal() });
        }
        self.reads.next_token = self.reads.next_token.wrapping_add(1);
        let token = self.reads.next_token;
        let (waiter, ticket) = Waiter::pair();
        self.reads.asked.push((token, waiter));
        self.core.read_index(token);
        Ok(ticket)
    }

    /// Why proposals are refused, when they are.
    pub(crate) fn refusal_now(&self) -> LostCause {
        self.refusal()
    }

    fn refusal(&self) -> LostCause {
        if self.halted {
            return LostCause::Failed;
        }
        if self.corruption.is_some() && self.start == Start::Alone {
            return LostCause::Corrupt;
        }
        if self.trouble.is_some() && self.start == Start::Alone {
            return LostCause::NoSpace;
        }
        LostCause::NotLeader
    }

    pub(super) fn grant_reads(&mut self, work: &CoreWork) {
        for (token, index) in &work.readable {
            if let Some(at) = self.reads.asked.iter().position(|(asked, _)| asked == token) {
                let (_, waiter) = self.reads.asked.swap_remove(at);
                self.reads.granted.push((*index, waiter));
            }
        }
    }

    /// Answers whoever waited for what is applied now.
    pub(super) fn answer_applied(&mut self, applied: AppliedPosition, settled: &mut SettledWork) {
        while self.in_flight.front().is_some_and(|first| first.index <= applied.index) {
            let Some(InFlight { index, timestamp, bytes, waiter }) = self.in_flight.pop_front()
            else {
                break;
            };
            self.in_flight_bytes = self.in_flight_bytes.saturating_sub(bytes);
            let term = self.core.term();
            settled.answers.push((waiter, Ok(Committed { index, term, timestamp })));
        }
        let AppliedPosition { term, timestamp, .. } = applied;
        let granted = std::mem::take(&mut self.reads.granted);
        for (index, waiter) in granted {
            if index <= applied.index {
                settled.answers.push((waiter, Ok(Committed { index, term, timestamp })));
            } else {
                self.reads.granted.push((index, waiter));
            }
        }
    }

    /// Tells those whose entries are committed and could not be applied that they will have to find
    /// out by themselves.
    pub(super) fn answer_committed(&mut self, lost: Lost, settled: &mut SettledWork) {
        let committed = self.core.committed();
        while self.in_flight.front().is_some_and(|first| first.index <= committed) {
            let Some(first) = self.in_flight.pop_front() else { break };
            self.in_flight_bytes = self.in_flight_bytes.saturating_sub(first.bytes);
            settled.answers.push((first.waiter, Err(lost)));
        }
    }

    /// Everything on its way is lost to this member. Entries up to `kept` may still come.
    pub(super) fn lose(&mut self, above: LogIndex, cause: LostCause, settled: &mut SettledWork) {
        for InFlight { index, waiter, .. } in std::mem::take(&mut self.in_flight) {
            let cause = if index > above { cause } else { LostCause::NotLeader };
            settled.answers.push((waiter, Err(Lost { cause })));
        }
        self.in_flight_bytes = 0;
        let asked = std::mem::take(&mut self.reads.asked).into_iter().map(|(_, waiter)| waiter);
        let granted = std::mem::take(&mut self.reads.granted).into_iter().map(|(_, waiter)| waiter);
        let reads = asked.chain(granted).map(|waiter| (waiter, Err(Lost { cause })));
        settled.answers.extend(reads);
        settled.lost = Some(cause);
    }

    pub(super) fn lose_all(&mut self, cause: LostCause, settled: &mut SettledWork) {
        self.lose(LogIndex::ZERO, cause, settled);
    }
}
