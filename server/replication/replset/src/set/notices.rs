//! Best-effort notices between members about snapshot reads, session activity and secrets.
//!
//! Correctness never depends on a notice; each only spares clients an error or a wait.

use super::ReplicaSet;
use crate::RaftId;
use quire_bson::{Binary, BinarySubtype, DocBuf, DocumentLimits, RawDoc, RawValue, Timestamp, doc};
use quire_documents::SessionKey;
use std::time::{Duration, Instant};

/// Minimum interval between the messages that tell other members that this member is serving
/// snapshot reads.
const SNAPSHOT_NOTICE_INTERVAL: Duration = Duration::from_secs(1);

/// How long a `SnapshotReads` notice makes other members retain snapshots.
const SNAPSHOT_NOTICE_LIFETIME: Duration = Duration::from_secs(5);

/// Time allowed for the announcement of snapshot reads to reach the other members.
const SNAPSHOT_NOTICE_DELAY: Duration = Duration::from_millis(25);

#[derive(Clone, Debug, PartialEq)]
pub enum PeerNotice {
    /// A client is doing snapshot reads on the sending member and may switch to another member.
    SnapshotReads,
    /// A client has read the snapshot at this timestamp, and its session may continue on another
    /// member.
    SnapshotPinned(Timestamp),
    /// Session activity, sent to the primary, which persists it for all members.
    Sessions(SessionUses),
    /// The encryption key of a stored secret. It bypasses the log, so that no backup contains it.
    SecretKey([u8; 32]),
    /// The sender lacks the encryption key with this id. It repeats the request until it has it.
    SecretKeyRequest([u8; 32]),
}

/// Sessions used or ended since the previous report.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SessionUses {
    pub used: Vec<SessionUse>,
    pub ended: Vec<SessionKey>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionUse {
    pub session: SessionKey,
    pub at_millis: i64,
}

/// Maximum number of sessions per message.
const SESSIONS_MAX: usize = 1000;

const SNAPSHOT_READS: &str = "readsOfMoments";
const SNAPSHOT_PINNED: &str = "snapshotPinned";
const SESSIONS: &str = "sessions";
const SECRET_KEY: &str = "secretKey";
const SECRET_KEY_REQUEST: &str = "secretKeyRequest";

/// A session is encoded as its id and its user digest. In the list of used sessions, the time of
/// last use follows.
const ID_BYTES: usize = 16;
const KEY_BYTES: usize = ID_BYTES + 32;
const USE_BYTES: usize = KEY_BYTES + 8;

impl SessionUses {
    fn encode(&self, set_name: &str) -> quire_bson::Document {
        let mut used = Vec::with_capacity(self.used.len().saturating_mul(USE_BYTES));
        for SessionUse { session, at_millis } in &self.used {
            append_key(&mut used, session);
            used.extend_from_slice(&at_millis.to_le_bytes());
        }
        let mut ended = Vec::with_capacity(self.ended.len().saturating_mul(KEY_BYTES));
        for session in &self.ended {
            append_key(&mut ended, session);
        }
        doc! {
            "set": set_name, "notice": SESSIONS, "used": binary(used), "ended": binary(ended),
        }
    }

    fn decode(doc: RawDoc<'_>) -> Option<SessionUses> {
        let used = bytes_in(doc, "used")?.chunks(USE_BYTES).map(|bytes| {
            let (session, at) = bytes.split_at_checked(KEY_BYTES)?;
            let at_millis = i64::from_le_bytes(at.try_into().ok()?);
            Some(SessionUse { session: key_of(session)?, at_millis })
        });
        let ended = bytes_in(doc, "ended")?.chunks(KEY_BYTES).map(key_of);
        Some(SessionUses {
            used: used.collect::<Option<_>>()?,
            ended: ended.collect::<Option<_>>()?,
        })
    }
}

fn binary(bytes: Vec<u8>) -> Binary {
    Binary { subtype: BinarySubtype::Generic, bytes }
}

fn bytes_in<'a>(doc: RawDoc<'a>, name: &str) -> Option<&'a [u8]> {
    match doc.get(name)? {
        RawValue::Binary { bytes, .. } => Some(bytes),
        _ => None,
    }
}

fn append_key(bytes: &mut Vec<u8>, session: &SessionKey) {
    bytes.extend_from_slice(&session.id);
    bytes.extend_from_slice(&session.user);
}

fn key_of(bytes: &[u8]) -> Option<SessionKey> {
    let (id, user) = bytes.split_at_checked(ID_BYTES)?;
    Some(SessionKey { id: id.try_into().ok()?, user: user.try_into().ok()? })
}

impl PeerNotice {
    fn encode(&self, set_name: &str) -> Vec<u8> {
        let body = match self {
            PeerNotice::SnapshotReads => doc! { "set": set_name, "notice": SNAPSHOT_READS },
            PeerNotice::SnapshotPinned(at) => {
                doc! { "set": set_name, "notice": SNAPSHOT_PINNED, "at": *at }
            }
            PeerNotice::Sessions(uses) => uses.encode(set_name),
            PeerNotice::SecretKey(key) => {
                doc! { "set": set_name, "notice": SECRET_KEY, "key": binary(key.to_vec()) }
            }
            PeerNotice::SecretKeyRequest(id) => {
                doc! { "set": set_name, "notice": SECRET_KEY_REQUEST, "id": binary(id.to_vec()) }
            }
        };
        DocBuf::from(&body).into_bytes()
    }

    /// Decodes a notice. Returns `None` if it is malformed or from another replica set.
    pub(super) fn decode(bytes: &[u8], set_name: &str) -> Option<PeerNotice> {
        let doc = quire_bson::validate(bytes, DocumentLimits::default()).ok()?;
        if doc.get("set").and_then(RawValue::as_str) != Some(set_name) {
            return None;
        }
        match doc.get("notice").and_then(RawValue::as_str)? {
            SNAPSHOT_READS => Some(PeerNotice::SnapshotReads),
            SNAPSHOT_PINNED => match doc.get("at")? {
                RawValue::Timestamp { time, increment } => {
                    Some(PeerNotice::SnapshotPinned(Timestamp { time, increment }))
                }
                _ => None,
            },
            SESSIONS => SessionUses::decode(doc).map(PeerNotice::Sessions),
            SECRET_KEY => bytes_in(doc, "key")?.try_into().ok().map(PeerNotice::SecretKey),
            SECRET_KEY_REQUEST => {
                bytes_in(doc, "id")?.try_into().ok().map(PeerNotice::SecretKeyRequest)
            }
            _ => None,
        }
    }
}

impl ReplicaSet {
    /// Asks the other members to retain their recent snapshots. The first request after an idle
    /// period waits briefly for delivery.
    pub async fn announce_snapshot_reads(&self) {
        let previous = {
            let mut inner = self.inner.lock();
            if inner.last_snapshot_notice.is_some_and(|at| at.elapsed() < SNAPSHOT_NOTICE_INTERVAL)
            {
                return;
            }
            inner.last_snapshot_notice.replace(Instant::now())
        };
        let has_others = self.broadcast(&PeerNotice::SnapshotReads);
        if has_others && previous.is_none_or(|at| at.elapsed() > SNAPSHOT_NOTICE_LIFETIME) {
            self.host_env.sleep(SNAPSHOT_NOTICE_DELAY).await;
        }
    }

    /// Sends a notice to all other members. Returns false if there are none.
    pub fn broadcast(&self, notice: &PeerNotice) -> bool {
        let nodes = self.inner.lock().other_nodes(self.startup.node);
        let bytes = notice.encode(&self.startup.name);
        for node in &nodes {
            self.host_env.send_gossip(*node, bytes.clone());
        }
        !nodes.is_empty()
    }

    /// Reports local session activity to the primary. Returns false if no other member is known to
    /// be primary.
    pub fn report_sessions(&self, uses: &SessionUses) -> bool {
        let local_status = self.local_status();
        let member = local_status.primary.and_then(|position| {
            let detail = local_status.bound_config.as_ref()?;
            detail.node_of(detail.config.members.get(position)?.id)
        });
        let Some(node) = member.filter(|node| *node != self.startup.node) else { return false };
        let used = uses.used.chunks(SESSIONS_MAX);
        let used = used.map(|used| SessionUses { used: used.to_vec(), ended: Vec::new() });
        let ended = uses.ended.chunks(SESSIONS_MAX);
        let ended = ended.map(|ended| SessionUses { used: Vec::new(), ended: ended.to_vec() });
        for part in used.chain(ended) {
            self.host_env.send_gossip(node, PeerNotice::Sessions(part).encode(&self.startup.name));
        }
        true
    }
}

impl super::Inner {
    pub(super) fn other_nodes(&self, own: RaftId) -> Vec<RaftId> {
        let Some(detail) = &self.bound_config else { return Vec::new() };
        detail.nodes.values().copied().filter(|node| *node != own).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{PeerNotice, SessionUse, SessionUses};
    use quire_documents::SessionKey;

    #[test]
    fn notices_round_trip_within_same_set() {
        let key = |n: u8| SessionKey { id: [n; 16], user: [n + 1; 32] };
        let uses = SessionUses {
            used: vec![
                SessionUse { session: key(1), at_millis: 7 },
                SessionUse { session: key(2), at_millis: -7 },
            ],
            ended: vec![key(3)],
        };
        let pinned = PeerNotice::SnapshotPinned(quire_bson::Timestamp { time: 3, increment: 4 });
        for notice in [
            PeerNotice::SnapshotReads,
            pinned,
            PeerNotice::Sessions(uses),
            PeerNotice::SecretKey([1; 32]),
            PeerNotice::SecretKeyRequest([2; 32]),
        ] {
            let bytes = notice.encode("rs");
            assert_eq!(PeerNotice::decode(&bytes, "rs"), Some(notice));
            assert_eq!(PeerNotice::decode(&bytes, "other"), None);
        }
        assert_eq!(PeerNotice::decode(b"nothing", "rs"), None);
    }
}
