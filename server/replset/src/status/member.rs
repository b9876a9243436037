//! One element of the `members` array of `replSetGetStatus`.

use super::{Status, TimedPosition, append_source, date};
use crate::config::{MemberConfig, TERM_UNINITIALIZED};
use crate::state::MemberState;
use quire_bson::{Bson, Document, Timestamp, doc};

/// The status of the local member or of a peer.
#[derive(Clone, Debug)]
pub enum MemberStatus<'a> {
    /// The member that is answering the command.
    Own(Own<'a>),
    Other(LastHeard<'a>),
}

/// Status fields specific to the local member.
#[derive(Clone, Debug)]
pub struct Own<'a> {
    pub member: &'a MemberConfig,
    pub uptime_secs: i64,
    /// When the member became primary.
    pub elected: Option<Timestamp>,
    /// `infoMessage`: guidance for the operator, usually empty.
    pub info: String,
}

/// The last known status of a peer.
#[derive(Clone, Debug)]
pub struct LastHeard<'a> {
    pub member: &'a MemberConfig,
    /// Whether the peer is reachable.
    pub is_up: bool,
    /// The peer's last reported state. Not shown while it is unreachable.
    pub state: MemberState,
    /// How long the peer has been continuously reachable.
    pub uptime_secs: i64,
    pub applied: TimedPosition,
    pub durable: TimedPosition,
    /// `lastHeartbeat`: the peer's last response, in milliseconds since the Unix epoch.
    pub answered_millis: Option<i64>,
    /// `lastHeartbeatRecv`: the peer's last request, in milliseconds since the Unix epoch.
    pub asked_millis: Option<i64>,
    pub ping_millis: i64,
    /// `lastHeartbeatMessage`: why the peer is unreachable.
    pub message: String,
    pub source: Option<&'a MemberConfig>,
    pub elected: Option<Timestamp>,
    pub config_version: i64,
    pub config_term: i64,
}

/// The `stateStr` of an unreachable member.
const UNREACHABLE: &str = "(not reachable/healthy)";

impl MemberStatus<'_> {
    pub(super) fn to_document(&self, status: &Status<'_>) -> Document {
        match self {
            MemberStatus::Own(own) => own.to_document(status),
            MemberStatus::Other(heard) => heard.to_document(),
        }
    }
}

/// Returns the leading fields common to all members.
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

/// Returns an int32 if `n` fits, otherwise an int64.
fn int(n: i64) -> Bson {
    i32::try_from(n).map_or(Bson::Int64(n), Bson::Int32)
}

fn append_election(shown: &mut Document, elected: Option<Timestamp>) {
    if let Some(when) = elected {
        shown.insert("electionTime", when);
        shown.insert("electionDate", date(i64::from(when.time).saturating_mul(1000)));
    }
}

impl Own<'_> {
    fn to_document(&self, status: &Status<'_>) -> Document {
        let mut shown = head(self.member, true, status.state, self.uptime_secs);
        if self.member.is_data_bearing() {
            let (applied, durable) = (status.points.applied, status.points.durable);
            shown.extend(doc! {
                "optime": applied.op_time,
                "optimeDate": date(applied.op_time.millis()),
                "optimeWritten": durable.op_time,
                "optimeWrittenDate": date(durable.op_time.millis()),
                "lastAppliedWallTime": date(applied.wall_millis),
                "lastDurableWallTime": date(durable.wall_millis),
                "lastWrittenWallTime": date(durable.wall_millis),
            });
        }
        append_source(&mut shown, status.source);
        shown.insert("infoMessage", self.info.as_str());
        append_election(&mut shown, self.elected);
        shown.insert("configVersion", int(status.config.version));
        shown.insert("configTerm", int(status.config.term));
        shown.insert("self", true);
        shown.insert("lastHeartbeatMessage", "");
        shown
    }
}

impl<'a> LastHeard<'a> {
    /// Returns the status of a peer that has never responded.
    pub fn silent(member: &'a MemberConfig) -> LastHeard<'a> {
        LastHeard {
            member,
            is_up: false,
            state: MemberState::Unknown,
            uptime_secs: 0,
            applied: TimedPosition::NULL,
            durable: TimedPosition::NULL,
            answered_millis: None,
            asked_millis: None,
            ping_millis: 0,
            message: String::new(),
            source: None,
            elected: None,
            config_version: -1,
            config_term: TERM_UNINITIALIZED,
        }
    }

    fn to_document(&self) -> Document {
        let mut shown = head(self.member, self.is_up, self.state, self.uptime_secs);
        if self.member.is_data_bearing() {
            // Report null optimes for an unreachable peer rather than stale ones.
            let known = |point| if self.is_up { point } else { TimedPosition::NULL };
            let (applied, durable) = (known(self.applied), known(self.durable));
            shown.extend(doc! {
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
        shown.insert("lastHeartbeat", date(self.answered_millis.unwrap_or(0)));
        shown.insert("lastHeartbeatRecv", date(self.asked_millis.unwrap_or(0)));
        shown.insert("pingMs", self.ping_millis);
        shown.insert("lastHeartbeatMessage", self.message.as_str());
        append_source(&mut shown, self.source.filter(|_| self.is_up));
        shown.insert("infoMessage", "");
        if self.is_up && self.state == MemberState::Primary {
            append_election(&mut shown, self.elected);
        }
        shown.insert("configVersion", int(self.config_version));
        shown.insert("configTerm", int(self.config_term));
        shown
    }
}
