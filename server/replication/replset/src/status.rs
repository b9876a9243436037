//! Formats the `replSetGetStatus` reply from values supplied by the caller.

mod initial_sync;
mod member;
mod metrics;

pub use initial_sync::{Attempt, InitialSync};
pub use member::{LastKnownStatus, MemberStatus, SelfStatus};
pub use metrics::{CandidateMetrics, ParticipantMetrics};

use crate::config::{MemberConfig, MemberId, NO_LONGER_MEMBER, ReplicaSetConfig};
use crate::optime::OpTime;
use crate::state::MemberState;
use crate::write_concern::count_fields;
use quire_bson::{Bson, DateTime, Document, Timestamp, doc};
use quire_errors::{Code, CommandError};

/// An optime with the wall-clock time of the primary that wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedPosition {
    pub op_time: OpTime,
    pub wall_millis: i64,
}

impl TimedPosition {
    /// The position reported for a member whose progress is unknown.
    pub const NULL: TimedPosition = TimedPosition { op_time: OpTime::NULL, wall_millis: 0 };
}

/// This member's replication progress (`optimes`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberPositions {
    pub committed: TimedPosition,
    pub applied: TimedPosition,
    /// The last entry synced to disk.
    pub durable: TimedPosition,
    /// The position from which crash recovery would start (`lastStableRecoveryTimestamp`).
    pub recovered_from: Timestamp,
}

#[derive(Clone, Debug)]
pub struct Status<'a> {
    pub config: &'a ReplicaSetConfig,
    pub state: MemberState,
    pub now_millis: i64,
    pub term: i64,
    pub source: Option<&'a MemberConfig>,
    pub points: MemberPositions,
    pub initial_sync: Option<InitialSync>,
    /// `electionCandidateMetrics`, present on a primary.
    pub candidate: Option<CandidateMetrics>,
    /// `electionParticipantMetrics`: this member's last vote.
    pub participant: Option<ParticipantMetrics>,
    /// The current Raft voters. A member configured with a vote is included only once it has caught
    /// up with the log.
    pub voters: Vec<MemberId>,
    pub members: Vec<MemberStatus<'a>>,
}

impl Status<'_> {
    pub fn to_document(&self) -> Document {
        let mut reply = doc! {
            "set": &self.config.name,
            "date": date(self.now_millis),
            "myState": self.state.number(),
            "term": self.term,
        };
        append_source(&mut reply, self.source);
        reply.insert("heartbeatIntervalMillis", self.config.settings.heartbeat_interval_millis);
        reply.extend(count_fields(self.config));
        reply.insert("optimes", self.points.to_document());
        reply.insert("lastStableRecoveryTimestamp", self.points.recovered_from);
        if let Some(initial_sync) = &self.initial_sync {
            reply.insert("initialSyncStatus", initial_sync.to_document());
        }
        if let Some(candidate) = &self.candidate {
            reply.insert("electionCandidateMetrics", candidate.to_document(self.config));
        }
        if let Some(participant) = &self.participant {
            reply.insert("electionParticipantMetrics", participant.to_document());
        }
        let members = self.members.iter().map(|member| Bson::Document(member.to_document(self)));
        reply.insert("members", members.collect::<Vec<Bson>>());
        // A Quire extension that lists the current Raft voters, which can differ from the voters in
        // the replica set configuration.
        reply.insert("quire", doc! { "voters": &self.voters });
        reply
    }
}

impl MemberPositions {
    /// Builds the `optimes` section of `replSetGetStatus`. The written and durable optimes are
    /// equal because entries are synced on receipt, and the majority read optime is the last
    /// committed one.
    fn to_document(self) -> Document {
        doc! {
            "lastCommittedOpTime": self.committed.op_time,
            "lastCommittedWallTime": date(self.committed.wall_millis),
            "readConcernMajorityOpTime": self.committed.op_time,
            "appliedOpTime": self.applied.op_time,
            "durableOpTime": self.durable.op_time,
            "writtenOpTime": self.durable.op_time,
            "lastAppliedWallTime": date(self.applied.wall_millis),
            "lastDurableWallTime": date(self.durable.wall_millis),
            "lastWrittenWallTime": date(self.durable.wall_millis),
        }
    }
}

fn date(millis: i64) -> DateTime {
    DateTime::from_millis(millis)
}

fn append_source(reply: &mut Document, source: Option<&MemberConfig>) {
    reply.insert("syncSourceHost", source.map_or(String::new(), |m| m.host.to_string()));
    reply.insert("syncSourceId", source.map_or(-1, |m| m.id));
}

pub fn not_replicated() -> CommandError {
    CommandError::new(Code::NoReplicationEnabled, "not running with --replSet")
}

pub fn not_initialized() -> CommandError {
    CommandError::new(Code::NotYetInitialized, "no replset config has been received")
}

/// Returns the error for a node that was removed from the configuration.
pub fn not_a_member() -> CommandError {
    CommandError::new(Code::InvalidReplicaSetConfig, NO_LONGER_MEMBER)
}

#[cfg(test)]
mod tests;
