//! One element of the `members` array of `replSetGetStatus`.

use super::{Status, TimedPosition, append_source, date};
use crate::config::{MemberConfig, TERM_UNINITIALIZED};
use crate::state::MemberState;
use quire_bson::{Bson, Document, Timestamp, doc};

#[derive(Clone, Debug)]
pub enum MemberStatus<'a> {
    SelfStatus(SelfStatus<'a>),
    Other(LastKnownStatus<'a>),
}

/// Status fields specific to the local member.
#[derive(Clone, Debug)]
pub struct SelfStatus<'a> {
    pub member: &'a MemberConfig,
    pub uptime_secs: i64,
    /// When the member became primary.
    pub elected: Option<Timestamp>,
    /// `infoMessage`: guidance for the operator, usually empty.
    pub info: String,
}

/// The last known status of a peer.
#[derive(Clone, Debug)]
pub struct LastKnownStatus<'a> {
    pub member: &'a MemberConfig,
    pub is_up: bool,
    /// The peer's last reported state. `replSetGetStatus` does not show this state while the peer
    /// is unreachable.
    pub state: MemberState,
    /// How long the peer has been continuously reachable.
    pub uptime_secs: i64,
    pub applied: TimedPosition,
    pub durable: TimedPosition,
    /// `lastHeartbeat`: the peer's last response, in milliseconds since the Unix epoch.
    pub last_heartbeat_millis: Option<i64>,
    /// `lastHeartbeatRecv`: the peer's last request, in milliseconds since the Unix epoch.
    pub last_heartbeat_recv_millis: Option<i64>,
    pub ping_millis: i64,
    /// `lastHeartbeatMessage`: why the peer is unreachable.
    pub message: String,
    pub source: Option<&'a MemberConfig>,
    pub elected: Option<Timestamp>,
    pub config_version: i64,
    pub config_term: i64,
}

const UNREACHABLE: &str = "(not reachable/healthy)";

impl MemberStatus<'_> {
    pub(super) fn to_document(&self, status: &Status<'_>) -> Document {
        match self {
            MemberStatus::SelfStatus(own) => own.to_document(status),
            MemberStatus::Other(heard) => heard.to_document(),
        }
    }
}

fn head(member: &MemberConfig, is_up: bool, state: MemberState, uptime_secs: i64) -> Document {
    let state = if is_up { state } else { MemberState::Down };
    doc! {
        "_id": member.id,
        "name": member.host.to_string(),
        "health": if is_up { 1.0 } else { 0.0 },
        "state": state.number(),
        "stateStr": if is_up { state.name() } else { UNREACHABLE },
        "uptime": int(if is_up { uptime_secs } else { 0 }),
    }
}

fn int(n: i64) -> Bson {
    i32::try_from(n).map_or(Bson::Int64(n), Bson::Int32)
}

fn append_election(reply: &mut Document, elected: Option<Timestamp>) {
    if let Some(when) = elected {
        reply.insert("electionTime", when);
        reply.insert("electionDate", date(i64::from(when.time).saturating_mul(1000)));
    }
}

impl SelfStatus<'_> {
    fn to_document(&self, status: &Status<'_>) -> Document {
        let mut reply = head(self.member, true, status.state, self.uptime_secs);
        if self.member.is_data_bearing() {
            let (applied, durable) = (status.points.applied, status.points.durable);
            reply.extend(doc! {
                "optime": applied.op_time,
                "optimeDate": date(applied.op_time.millis()),
                "optimeWritten": durable.op_time,
                "optimeWrittenDate": date(durable.op_time.millis()),
                "lastAppliedWallTime": date(applied.wall_millis),
                "lastDurableWallTime": date(durable.wall_millis),
                "lastWrittenWallTime": date(durable.wall_millis),
            });
        }
        append_source(&mut reply, status.source);
        reply.insert("infoMessage", self.info.as_str());
        append_election(&mut reply, self.elected);
        reply.insert("configVersion", int(status.config.version));
        reply.insert("configTerm", int(status.config.term));
        reply.insert("self", true);
        reply.insert("lastHeartbeatMessage", "");
        reply
    }
}

impl<'a> LastKnownStatus<'a> {
    pub fn unreachable_peer(member: &'a MemberConfig) -> LastKnownStatus<'a> {
        LastKnownStatus {
            member,
            is_up: false,
            state: MemberState::Unknown,
            uptime_secs: 0,
            applied: TimedPosition::NULL,
            durable: TimedPosition::NULL,
            last_heartbeat_millis: None,
            last_heartbeat_recv_millis: None,
            ping_millis: 0,
            message: String::new(),
            source: None,
            elected: None,
            config_version: -1,
            config_term: TERM_UNINITIALIZED,
        }
    }

    fn to_document(&self) -> Document {
        let mut reply = head(self.member, self.is_up, self.state, self.uptime_secs);
        if self.member.is_data_bearing() {
            // Report null optimes for an unreachable peer rather than stale ones.
            let known = |point| if self.is_up { point } else { TimedPosition::NULL };
            let (applied, durable) = (known(self.applied), known(self.durable));
            reply.extend(doc! {
                "optime": applied.op_time,
                "optimeDurable": durable.op_time,
                "optimeWritten": durable.op_time,
                "optimeDate": date(applied.op_time.millis()),
                "optimeDurableDate": date(durable.op_time.millis()),
                "optimeWrittenDate": date(durable.op_time.millis()),
                "lastAppliedWallTime": date(self.applied.wall_millis),
                "lastDurableWallTime": date(self.durable.wall_millis),
                "lastWrittenWallTime": date(self.durable.wall_millis),
            });
        }
        reply.insert("lastHeartbeat", date(self.last_heartbeat_millis.unwrap_or(0)));
        reply.insert("lastHeartbeatRecv", date(self.last_heartbeat_recv_millis.unwrap_or(0)));
        reply.insert("pingMs", self.ping_millis);
        reply.insert("lastHeartbeatMessage", self.message.as_str());
        append_source(&mut reply, self.source.filter(|_| self.is_up));
        reply.insert("infoMessage", "");
        if self.is_up && self.state == MemberState::Primary {
            append_election(&mut reply, self.elected);
        }
        reply.insert("configVersion", int(self.config_version));
        reply.insert("configTerm", int(self.config_term));
        reply
    }
}
