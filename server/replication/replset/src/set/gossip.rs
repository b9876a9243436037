//! Gossip: best-effort state exchange between members, outside the Raft log.
//!
//! It provides the data for `replSetGetStatus` and for choosing the next primary at a step-down;
//! safety does not depend on it. A member in initial sync also learns the replica set configuration
//! from it, for status reporting.

use super::{PeerGossip, PeerNotice, ReplicaSet};
use crate::{BoundConfig, MemberId, MemberState, OpTime, RaftId};
use quire_bson::{Binary, BinarySubtype, DocBuf, DocumentLimits, RawValue, Timestamp, doc};
use quire_documents::FormatVersion;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A member's report of its own state.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Gossip {
    pub(super) set_name: String,
    pub(super) state: MemberState,
    pub(super) term: i64,
    pub(super) config_version: i64,
    pub(super) config_term: i64,
    pub(super) applied: OpTime,
    pub(super) applied_index: i64,
    /// The format version of the sender's data, and the newest one that its release supports.
    pub(super) formats: (FormatVersion, FormatVersion),
    pub(super) frozen: bool,
    /// Whether the sender's compaction backlog leaves no room for writes.
    pub(super) is_backlog_full: bool,
    pub(super) elected_millis: i64,
    /// Whether the sender requests the receiver's state in reply.
    pub(super) wants_reply: bool,
    /// The encoded replica set configuration if the receiver has none; otherwise empty.
    pub(super) detail: Vec<u8>,
}

impl Gossip {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut message = doc! {
            "set": &self.set_name,
            "state": self.state.number(),
            "term": self.term,
            "v": self.config_version,
            "ct": self.config_term,
            "ts": self.applied.ts,
            "t": self.applied.t,
            "i": self.applied_index,
            "format": i32::from(self.formats.0.0),
            "newest": i32::from(self.formats.1.0),
            "frozen": self.frozen,
            "backlogFull": self.is_backlog_full,
            "elected": self.elected_millis,
            "asks": self.wants_reply,
        };
        if !self.detail.is_empty() {
            let bytes = self.detail.clone();
            message.insert("detail", Binary { subtype: BinarySubtype::Generic, bytes });
        }
        DocBuf::from(&message).into_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Gossip> {
        let doc = quire_bson::validate(bytes, DocumentLimits::default()).ok()?;
        let long = |name: &str| match doc.get(name) {
            Some(RawValue::Int64(n)) => Some(n),
            Some(RawValue::Int32(n)) => Some(i64::from(n)),
            _ => None,
        };
        let format = |name| u8::try_from(long(name)?).ok().map(FormatVersion);
        let flag = |name: &str| doc.get(name).and_then(RawValue::as_bool);
        let Some(RawValue::Timestamp { time, increment }) = doc.get("ts") else { return None };
        let ts = Timestamp { time, increment };
        Some(Gossip {
            set_name: doc.get("set")?.as_str()?.to_owned(),
            state: MemberState::from_number(i32::try_from(long("state")?).ok()?)?,
            term: long("term")?,
            config_version: long("v")?,
            config_term: long("ct")?,
            applied: OpTime { ts, t: long("t")? },
            applied_index: long("i")?,
            formats: (format("format")?, format("newest")?),
            frozen: flag("frozen")?,
            is_backlog_full: flag("backlogFull") == Some(true),
            elected_millis: long("elected")?,
            wants_reply: flag("asks")?,
            detail: match doc.get("detail") {
                Some(RawValue::Binary { bytes, .. }) => bytes.to_vec(),
                _ => Vec::new(),
            },
        })
    }
}

impl super::Inner {
    /// Returns whether a member has sent gossip within the last 2.5 heartbeat intervals.
    pub(super) fn is_up(&self, member: MemberId) -> bool {
        let Some(detail) = &self.bound_config else { return false };
        let silence = detail.config.settings.heartbeat_interval_millis.max(1) * 5 / 2;
        let silence = Duration::from_millis(u64::try_from(silence).unwrap_or(5_000));
        let node = detail.node_of(member);
        node.and_then(|node| self.peer_gossip.get(&node))
            .is_some_and(|heard| heard.at.elapsed() < silence)
    }
}

impl ReplicaSet {
    /// Returns whether this member would decline a leadership transfer.
    fn is_ineligible(&self, inner: &super::Inner) -> bool {
        self.is_barred_from_election(inner) || inner.maintenance > 0
    }

    fn gossip_of(&self, wants_reply: bool) -> Option<Gossip> {
        let parts = self.parts.get()?;
        let applied = parts.replica.applied();
        let formats = (parts.sequencer.documents().format_version(), FormatVersion::newest());
        let backlog = parts.sequencer.documents().compaction_backlog();
        let inner = self.inner.lock();
        let local_status = inner.local_status(self.startup.node);
        let config = local_status.bound_config.as_ref().map(|detail| &detail.config);
        Some(Gossip {
            set_name: self.startup.name.clone(),
            state: local_status.state,
            term: local_status.term,
            config_version: config.map_or(-1, |config| config.version),
            config_term: config.map_or(-1, |config| config.term),
            applied: super::cluster_time::op_time(applied),
            applied_index: i64::try_from(applied.index.0).unwrap_or(i64::MAX),
            formats,
            frozen: self.is_ineligible(&inner),
            is_backlog_full: backlog.is_some_and(|backlog| backlog.free_files() == 0),
            elected_millis: inner.elected.map_or(0, |elected| elected.at_millis),
            wants_reply,
            detail: Vec::new(),
        })
    }

    /// Sends gossip to all peers if the heartbeat interval has elapsed or the state has changed.
    pub(super) fn broadcast_gossip(&self) {
        let (nodes, was_regular) = {
            let mut inner = self.inner.lock();
            let Some(detail) = inner.bound_config.clone() else { return };
            let interval = detail.config.settings.heartbeat_interval_millis.max(1);
            let interval = Duration::from_millis(u64::try_from(interval).unwrap_or(2_000));
            let regular = inner.last_gossip.is_none_or(|at| at.elapsed() >= interval);
            // Gossip changes in election eligibility immediately: a primary that steps down needs
            // them to choose a successor.
            let is_ineligible = self.is_ineligible(&inner);
            inner.gossip_is_due |= is_ineligible != inner.gossiped_ineligible;
            inner.gossiped_ineligible = is_ineligible;
            if !regular && !std::mem::take(&mut inner.gossip_is_due) {
                return;
            }
            inner.gossip_is_due = false;
            inner.last_gossip = Some(Instant::now());
            (inner.other_nodes(self.startup.node), regular)
        };
        let Some(gossip) = self.gossip_of(was_regular) else { return };
        let bytes = gossip.encode();
        for node in nodes {
            self.host_env.send_gossip(node, bytes.clone());
        }
    }

    pub(super) fn receive_gossip(&self, from: RaftId, bytes: &[u8]) {
        if let Some(notice) = PeerNotice::decode(bytes, &self.startup.name) {
            if let Some(listener) = self.listener.get() {
                listener.notice_received(notice);
            }
            return;
        }
        let Some(gossip) = Gossip::decode(bytes) else { return };
        if gossip.set_name != self.startup.name {
            return;
        }
        let wants_reply = gossip.wants_reply;
        let lacks_configuration = gossip.config_version < 0;
        self.adopt_gossiped_config(&gossip.detail);
        {
            let mut inner = self.inner.lock();
            let known =
                inner.bound_config.as_ref().is_none_or(|detail| detail.member_of(from).is_some());
            if !known {
                return;
            }
            let now = Instant::now();
            let since = inner
                .peer_gossip
                .get(&from)
                .filter(|heard| heard.at.elapsed() < Duration::from_secs(10))
                .map_or(now, |heard| heard.since);
            let at_millis = self.host_env.now_millis();
            inner.peer_gossip.insert(from, PeerGossip { gossip, at: now, at_millis, since });
        }
        if wants_reply && let Some(answer) = self.gossip_of(false) {
            self.host_env.send_gossip(from, answer.encode());
        }
        if lacks_configuration {
            self.send_configuration(from);
        }
        self.progressed.notify();
    }

    /// Asks the leader for the replica set configuration, by gossiping that this member has none.
    pub(super) fn request_configuration(&self, leader: RaftId) {
        if let Some(gossip) = self.gossip_of(false) {
            self.host_env.send_gossip(leader, gossip.encode());
        }
    }

    /// Sends the configuration to a member that has none.
    fn send_configuration(&self, to: RaftId) {
        let detail = self.inner.lock().logged_config().map(|detail| detail.encode());
        if let (Some(detail), Some(gossip)) = (detail, self.gossip_of(false)) {
            self.host_env.send_gossip(to, Gossip { detail, ..gossip }.encode());
        }
    }

    /// Adopts a gossiped configuration for status reporting, until one arrives through the log.
    fn adopt_gossiped_config(&self, detail: &[u8]) {
        if detail.is_empty() {
            return;
        }
        let Ok(detail) = BoundConfig::decode(detail) else { return };
        let node = self.startup.node;
        let (before, now) = {
            let mut inner = self.inner.lock();
            let is_about_us = detail.member_of(node).is_some();
            if inner.logged_config().is_some() || !is_about_us {
                return;
            }
            let before = inner.local_status(node);
            inner.bound_config = Some(Arc::new(detail));
            (before, inner.local_status(node))
        };
        self.apply_member_config(&now);
        self.announce(&before, &now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_round_trips() {
        let gossip = Gossip {
            set_name: "rs".to_owned(),
            state: MemberState::Secondary,
            term: 3,
            config_version: 4,
            config_term: 5,
            applied: OpTime::new(6, 7, 8),
            applied_index: 9,
            formats: (super::FormatVersion(4), super::FormatVersion(5)),
            frozen: true,
            is_backlog_full: true,
            elected_millis: 10,
            wants_reply: false,
            detail: vec![1, 2],
        };
        assert_eq!(Gossip::decode(&gossip.encode()), Some(gossip));
        assert_eq!(Gossip::decode(b"nothing"), None);
    }
}
