//! Election policy: which members stand for election, how soon, and to whom a primary hands over.
//!
//! Raft would elect any up-to-date voter. This module adds MongoDB's priorities, priority takeover,
//! freezing and unelectable members. These rules only delay or prefer candidates; safety never
//! depends on them.

mod order;

pub use order::CandidateOrder;

use crate::config::{MemberConfig, MemberId, ReplicaSetConfig};
use crate::state::MemberState;
use std::cmp::Ordering;
use std::fmt;
use thiserror::Error;

/// After this many elections without a winner, voters that cannot be primary also run for Raft
/// leader, because one of them may be the only member with the newest entries.
pub const FAILED_ELECTIONS_BEFORE_FALLBACK: u32 = 2;

/// The reason for an election, as reported in `electionCandidateMetrics`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionReason {
    ElectionTimeout,
    PriorityTakeover,
    StepUpRequest,
    /// Election handoff: the primary requested it when stepping down.
    StepUpRequestSkipDryRun,
}

impl fmt::Display for ElectionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ElectionReason::ElectionTimeout => "electionTimeout",
            ElectionReason::PriorityTakeover => "priorityTakeover",
            ElectionReason::StepUpRequest => "stepUpRequest",
            ElectionReason::StepUpRequestSkipDryRun => "stepUpRequestSkipDryRun",
        })
    }
}

/// The local state that determines whether a member stands for election.
#[derive(Clone, Copy, Debug)]
pub struct CandidateStatus<'a> {
    pub own: &'a MemberConfig,
    pub state: MemberState,
    /// Whether the member is frozen by `replSetFreeze` or a recent step-down.
    pub is_frozen: bool,
    pub in_maintenance: bool,
    /// Whether Raft has no other voter. After a forced reconfiguration, this can be true of a member
    /// without a configured vote, which must then lead to promote the others.
    pub is_only_voter: bool,
    /// Number of elections that have ended without a winner since the set last had a primary.
    pub failed_elections: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CandidacyMode {
    AsPrimary,
    /// The member runs for election only to replicate its newest entries and then transfer
    /// leadership. Clients never see it as primary.
    ForHandover,
}

/// Why a member does not stand for election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Abstention {
    #[error("member is not currently a secondary (it is {0})")]
    NotSecondary(MemberState),
    #[error("member has no vote")]
    NoVote,
    #[error("member is an arbiter")]
    Arbiter,
    #[error("member has zero priority")]
    NoPriority,
    #[error("member stepped down recently or was frozen by replSetFreeze")]
    Frozen,
    #[error("member is in maintenance mode")]
    Maintenance,
}

/// Returns whether a member leaves elections to the others while they do not need its log, because a
/// leader applies its whole backlog. A majority of delayed members must be able to elect one of them.
pub fn protects_delay(config: &ReplicaSetConfig, own: &MemberConfig) -> bool {
    let delayed_voters = config.voters().filter(|member| member.delay_secs > 0).count();
    own.delay_secs > 0 && delayed_voters * 2 <= config.voters().count()
}

impl CandidateStatus<'_> {
    /// Decides whether the member stands for election now, and for what purpose.
    pub fn decide(&self) -> Result<CandidacyMode, Abstention> {
        if !self.own.is_voter() && !self.is_only_voter {
            return Err(Abstention::NoVote);
        }
        if !matches!(self.state, MemberState::Secondary | MemberState::Arbiter) {
            let state = self.state;
            let in_maintenance = self.in_maintenance && state == MemberState::Recovering;
            return Err(if in_maintenance {
                Abstention::Maintenance
            } else {
                Abstention::NotSecondary(state)
            });
        }
        if self.is_frozen {
            return Err(Abstention::Frozen);
        }
        if self.in_maintenance {
            return Err(Abstention::Maintenance);
        }
        let unfit = if self.own.arbiter_only {
            Abstention::Arbiter
        } else if self.own.effective_priority() == 0.0 {
            Abstention::NoPriority
        } else {
            return Ok(CandidacyMode::AsPrimary);
        };
        if self.failed_elections >= FAILED_ELECTIONS_BEFORE_FALLBACK {
            Ok(CandidacyMode::ForHandover)
        } else {
            Err(unfit)
        }
    }
}

/// Counts the live, electable members with a higher priority than this member.
pub fn rank(
    config: &ReplicaSetConfig,
    own: &MemberConfig,
    is_up: impl Fn(MemberId) -> bool,
) -> u32 {
    let priority = if own.is_electable() { own.effective_priority() } else { 0.0 };
    let better = config.members.iter().filter(|member| {
        member.id != own.id
            && member.is_electable()
            && member.effective_priority() > priority
            && is_up(member.id)
    });
    u32::try_from(better.count()).unwrap_or(u32::MAX)
}

/// Returns the delay before a priority takeover, or `None` if this member does not outrank the
/// primary. Higher priorities wait less, but at least one election timeout.
pub fn takeover_delay_millis(
    config: &ReplicaSetConfig,
    own: &MemberConfig,
    primary: &MemberConfig,
) -> Option<u64> {
    let is_better = own.is_electable() && own.effective_priority() > primary.effective_priority();
    if !is_better {
        return None;
    }
    let base = u64::try_from(config.settings.election_timeout_millis).unwrap_or(1);
    let timeouts = u64::from(rank(config, own, |_| true)).saturating_add(1);
    Some(base.saturating_mul(timeouts))
}

/// Maximum lag, in entries, at which a member counts as caught up.
pub(crate) const LAG_MAX: u64 = 1_000;

/// The primary's view of another member, for choosing a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Follower {
    pub member: MemberId,
    /// Whether the member recently reported being a secondary that is neither frozen nor in
    /// maintenance.
    pub is_ready: bool,
    /// Whether the member is a Raft voter. A learner that is still catching up cannot win.
    pub votes: bool,
    /// The last log index that the member is known to have.
    pub matched: u64,
    pub applied: u64,
    /// Whether the member's compaction backlog leaves no room for writes.
    pub is_backlog_full: bool,
}

impl Follower {
    /// Returns whether the member could soon accept writes. A new leader must first apply its whole log.
    pub(crate) fn can_accept_writes_soon(&self, last: u64) -> bool {
        !self.is_backlog_full && self.applied.min(self.matched).saturating_add(LAG_MAX) >= last
    }
}

/// Chooses the target of a leadership transfer among electable, ready, caught-up members. Prefers
/// the highest priority, then the highest applied index. A member that cannot accept writes soon is chosen only if
/// none can, even if it is the first to acknowledge the last entry.
pub fn successor(
    config: &ReplicaSetConfig,
    own: MemberId,
    followers: &[Follower],
    last: u64,
) -> Option<MemberId> {
    let fit = followers.iter().filter_map(|follower| {
        let member = config.member(follower.member)?;
        let is_fit =
            member.id != own && member.is_electable() && follower.is_ready && follower.votes;
        is_fit.then_some((member, follower))
    });

    // A lagging member will catch up, whereas a full backlog can last as long as an outage.
    let readiness =
        |follower: &Follower| (follower.can_accept_writes_soon(last), !follower.is_backlog_full);
    let best_readiness = fit.clone().map(|(_, follower)| readiness(follower)).max()?;
    let caught_up = fit
        .filter(|(_, follower)| follower.matched >= last && readiness(follower) == best_readiness);

    let best = caught_up.max_by(|(a, their), (b, other)| {
        let by_priority = a.effective_priority().total_cmp(&b.effective_priority());
        // Break ties by the lowest `_id`, so that the choice is deterministic.
        by_priority.then(their.applied.cmp(&other.applied)).then(reverse(a.id, b.id))
    });
    best.map(|(member, _)| member.id)
}

/// Chooses the data-bearing member to which a leading arbiter hands over if it has no successor. Only
/// such a member can send snapshots. A delayed one would lose its delay, so it is the last resort.
pub fn snapshot_source(
    config: &ReplicaSetConfig,
    followers: &[Follower],
    last: u64,
    is_snapshot_needed: bool,
) -> Option<MemberId> {
    followers
        .iter()
        .filter(|follower| follower.is_ready && follower.votes && follower.matched >= last)
        .filter_map(|follower| config.member(follower.member))
        .filter(|member| member.is_data_bearing() && (member.delay_secs == 0 || is_snapshot_needed))
        .min_by_key(|member| member.delay_secs)
        .map(|member| member.id)
}

fn reverse(a: MemberId, b: MemberId) -> Ordering {
    b.cmp(&a)
}

#[cfg(test)]
mod tests;
