//! The election metrics of `replSetGetStatus`.

use super::date;
use crate::config::{MemberId, ReplicaSetConfig};
use crate::election_policy::ElectionReason;
use crate::optime::OpTime;
use quire_bson::{Document, doc};

/// `electionCandidateMetrics`: how this primary was elected.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CandidateMetrics {
    pub reason: ElectionReason,
    pub date_millis: i64,
    pub term: i64,
    pub committed: OpTime,
    /// The candidate's newest optime at the election.
    pub last_seen: OpTime,
    pub votes_needed: usize,
    pub priority: f64,
    pub prior_primary: Option<MemberId>,
    /// The start of the term, reported as the time at which this member became primary.
    pub term_start_millis: Option<i64>,
    pub majority_available_millis: Option<i64>,
}

impl CandidateMetrics {
    pub(super) fn to_document(self, config: &ReplicaSetConfig) -> Document {
        let mut reply = doc! {
            "lastElectionReason": self.reason.to_string(),
            "lastElectionDate": date(self.date_millis),
            "electionTerm": self.term,
            "lastCommittedOpTimeAtElection": self.committed,
            "lastSeenWrittenOpTimeAtElection": self.last_seen,
            "lastSeenOpTimeAtElection": self.last_seen,
            "numVotesNeeded": i32::try_from(self.votes_needed).unwrap_or(i32::MAX),
            "priorityAtElection": self.priority,
            "electionTimeoutMillis": config.settings.election_timeout_millis,
        };
        if let Some(member) = self.prior_primary {
            reply.insert("priorPrimaryMemberId", member);
        }
        // There is no catch-up phase: a Raft leader already has all committed entries.
        reply.insert("numCatchUpOps", 0_i64);
        if let Some(millis) = self.term_start_millis {
            reply.insert("newTermStartDate", date(millis));
        }
        if let Some(millis) = self.majority_available_millis {
            reply.insert("wMajorityWriteAvailabilityDate", date(millis));
        }
        reply
    }
}

/// `electionParticipantMetrics`: this member's last vote.
#[derive(Clone, Debug, PartialEq)]
pub struct ParticipantMetrics {
    pub voted_for_candidate: bool,
    pub term: i64,
    pub date_millis: i64,
    pub candidate: MemberId,
    /// The reason for voting against the candidate, if any.
    pub reason: String,
    pub applied: OpTime,
    pub max_applied_in_set: OpTime,
    pub priority: f64,
}

impl ParticipantMetrics {
    pub(super) fn to_document(&self) -> Document {
        doc! {
            "votedForCandidate": self.voted_for_candidate,
            "electionTerm": self.term,
            "lastVoteDate": date(self.date_millis),
            "electionCandidateMemberId": self.candidate,
            "voteReason": &self.reason,
            "lastWrittenOpTimeAtElection": self.applied,
            "maxWrittenOpTimeInSet": self.max_applied_in_set,
            "lastAppliedOpTimeAtElection": self.applied,
            "maxAppliedOpTimeInSet": self.max_applied_in_set,
            "priorityAtElection": self.priority,
        }
    }
}
