//! Tracks the callers that wait for a Raft proposal or a linearizable read (read barrier).
//!
//! A proposal succeeds when its entry is applied on this member. It is reported as lost when the
//! member stops leading; the next leader then decides whether the entry commits.

use super::ReadyOutcome;
use crate::proposal::{Committed, LostCause, ProposalLost, Waiter};
use quire_log::{AppliedPosition, LogIndex, Term, Timestamp};
use std::collections::{BTreeMap, VecDeque};

/// New proposals wait while this many bytes are proposed but not yet applied.
const IN_FLIGHT_BYTES_MAX: usize = 64 << 20;

#[derive(Default)]
pub(super) struct Proposals {
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    last_read_token: u64,
    /// Linearizable reads that wait for a majority to confirm this member's leadership, by
    /// ReadIndex token.
    unconfirmed_reads: BTreeMap<u64, Vec<Waiter>>,
    /// Linearizable reads that wait for the log to be applied up to their read index.
    confirmed_reads: Vec<(LogIndex, Waiter)>,
}

struct InFlight {
    index: LogIndex,
    timestamp: Timestamp,
    bytes: usize,
    waiter: Waiter,
}

impl Proposals {
    pub(super) fn has_capacity(&self) -> bool {
        self.in_flight_bytes < IN_FLIGHT_BYTES_MAX
    }

    pub(super) fn has_writes(&self) -> bool {
        !self.in_flight.is_empty()
    }

    pub(super) fn add_write(
        &mut self,
        index: LogIndex,
        timestamp: Timestamp,
        bytes: usize,
        waiter: Waiter,
    ) {
        debug_assert!(
            self.in_flight.back().is_none_or(|last| last.index < index),
            "proposals must be in log order"
        );

        self.in_flight_bytes = self.in_flight_bytes.saturating_add(bytes);
        self.in_flight.push_back(InFlight { index, timestamp, bytes, waiter });
    }

    /// Registers linearizable reads, and returns the token for their Raft ReadIndex request.
    pub(super) fn add_reads(&mut self, waiters: Vec<Waiter>) -> u64 {
        self.last_read_token = self.last_read_token.wrapping_add(1);
        self.unconfirmed_reads.insert(self.last_read_token, waiters);
        self.last_read_token
    }

    pub(super) fn confirm_reads(&mut self, readable: &[(u64, LogIndex)]) {
        for (token, index) in readable {
            if let Some(waiters) = self.unconfirmed_reads.remove(token) {
                self.confirmed_reads.extend(waiters.into_iter().map(|waiter| (*index, waiter)));
            }
        }
    }

    /// Completes the proposals and linearizable reads whose log entries have been applied. `term`
    /// is the current term.
    pub(super) fn answer_applied(
        &mut self,
        applied: AppliedPosition,
        term: Term,
        settled: &mut ReadyOutcome,
    ) {
        while let Some(InFlight { index, timestamp, waiter, .. }) = self.pop_through(applied.index)
        {
            debug_assert_eq!(applied.term, term, "acknowledging an entry of another leader");
            settled.answers.push((waiter, Ok(Committed { index, term, timestamp })));
        }
        let AppliedPosition { term, timestamp, .. } = applied;
        for (index, waiter) in
            self.confirmed_reads.extract_if(.., |(index, _)| *index <= applied.index)
        {
            settled.answers.push((waiter, Ok(Committed { index, term, timestamp })));
        }
    }

    /// Fails the writes that are committed but could not be applied.
    pub(super) fn fail_committed(
        &mut self,
        committed: LogIndex,
        cause: LostCause,
        settled: &mut ReadyOutcome,
    ) {
        while let Some(write) = self.pop_through(committed) {
            settled.answers.push((write.waiter, Err(ProposalLost { cause })));
        }
    }

    /// Fails all waiting writes and reads. Writes at or below the given log index may still commit,
    /// so their outcome is reported as unknown.
    pub(super) fn fail_keeping(
        &mut self,
        kept: LogIndex,
        cause: LostCause,
        settled: &mut ReadyOutcome,
    ) {
        for InFlight { index, waiter, .. } in std::mem::take(&mut self.in_flight) {
            let cause = if index > kept { cause } else { LostCause::NotLeader };
            settled.answers.push((waiter, Err(ProposalLost { cause })));
        }
        self.in_flight_bytes = 0;
        let unconfirmed = std::mem::take(&mut self.unconfirmed_reads).into_values().flatten();
        let reads = unconfirmed.chain(self.confirmed_reads.drain(..).map(|(_, waiter)| waiter));
        settled.answers.extend(reads.map(|waiter| (waiter, Err(ProposalLost { cause }))));
        settled.lost = Some(cause);
    }

    pub(super) fn fail_all(&mut self, cause: LostCause, settled: &mut ReadyOutcome) {
        self.fail_keeping(LogIndex::ZERO, cause, settled);
    }

    fn pop_through(&mut self, index: LogIndex) -> Option<InFlight> {
        let first = self.in_flight.pop_front_if(|first| first.index <= index)?;
        self.in_flight_bytes = self.in_flight_bytes.saturating_sub(first.bytes);
        Some(first)
    }
}
