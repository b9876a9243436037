//! The `quirePeerTraffic` fail point: drops or delays messages between this node and other members,
//! or partitions the network. Specific to Quire.
//!
//! | field of `data` | meaning |
//! |---|---|
//! | `action` | `drop`: lose messages but keep connections; `delay`: deliver `delayMS` later, in order; `cut`: close connections and reject new ones |
//! | `direction` | `in`, `out` or `both` (the default) |
//! | `peers` | the affected members, by their `host:port` in the configuration; all by default |
//! | `kinds` | the affected message kinds: `entries`, `heartbeat`, `vote`, `handover`, `copy` (snapshots), `progress`, `gossip` |
//!
//! Entered once per message and once per rejected connection.

use crate::direction::{TrafficDirection, TrafficDirections};
use crate::fields::PointFields;
use crate::point::FailPointData;
use quire_errors::{CommandError, Result};
use std::time::Duration;

pub const NAME: &str = "quirePeerTraffic";

#[derive(Debug)]
pub struct PeerTraffic {
    pub fault: PeerFault,
    directions: TrafficDirections,
    peers: Option<Vec<String>>,
    kinds: Option<Vec<PeerMessage>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerFault {
    Drop,
    Delay(Duration),
    Cut,
}

/// The kinds of peer message that the fail point can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// Log entries and their acknowledgements.
    Entries,
    Heartbeat,
    Vote,
    /// Leadership transfer: the request to start an election immediately.
    Handover,
    /// Snapshot chunks and snapshot control messages.
    Copy,
    /// Reports of a member's applied index.
    Progress,
    /// Member status that is exchanged outside the log.
    Gossip,
}

const KINDS: &[(&str, PeerMessage)] = &[
    ("entries", PeerMessage::Entries),
    ("heartbeat", PeerMessage::Heartbeat),
    ("vote", PeerMessage::Vote),
    ("handover", PeerMessage::Handover),
    ("copy", PeerMessage::Copy),
    ("progress", PeerMessage::Progress),
    ("gossip", PeerMessage::Gossip),
];

#[derive(Clone, Copy)]
enum Action {
    Drop,
    Delay,
    Cut,
}

const ACTIONS: &[(&str, Action)] =
    &[("drop", Action::Drop), ("delay", Action::Delay), ("cut", Action::Cut)];

impl FailPointData for PeerTraffic {
    fn read(fields: &mut PointFields<'_>) -> Result<PeerTraffic> {
        let delay = fields.millis("delayMS")?;
        let fault = match (fields.required_choice("action", ACTIONS)?, delay) {
            (Action::Drop, None) => PeerFault::Drop,
            (Action::Cut, None) => PeerFault::Cut,
            (Action::Delay, Some(delay)) => PeerFault::Delay(delay),
            (Action::Delay, None) | (_, Some(_)) => {
                return Err(CommandError::bad_value(
                    "'delayMS' is required for the action 'delay' and not allowed for other \
                     actions",
                ));
            }
        };
        Ok(PeerTraffic {
            fault,
            directions: TrafficDirections::read(fields)?,
            peers: fields.strings("peers")?,
            kinds: fields.choices("kinds", KINDS)?,
        })
    }
}

impl PeerTraffic {
    /// Returns whether the fail point applies to a message from or to the member at `host`.
    pub fn applies_to(&self, direction: TrafficDirection, host: &str, kind: PeerMessage) -> bool {
        let is_kind = self.kinds.as_ref().is_none_or(|kinds| kinds.contains(&kind));
        is_kind && self.matches_peer(direction, host)
    }

    /// Returns whether connections with the member at `host` are blocked.
    pub fn cuts(&self, direction: TrafficDirection, host: &str) -> bool {
        self.fault == PeerFault::Cut && self.kinds.is_none() && self.matches_peer(direction, host)
    }

    fn matches_peer(&self, direction: TrafficDirection, host: &str) -> bool {
        let is_peer = self.peers.as_ref().is_none_or(|peers| peers.iter().any(|peer| peer == host));
        is_peer && self.directions.include(direction)
    }
}

#[cfg(test)]
mod tests {
    use super::{PeerFault, PeerMessage, PeerTraffic};
    use crate::direction::TrafficDirection;
    use crate::fields::PointFields;
    use crate::point::FailPointData;
    use quire_bson::{DocBuf, Document, doc};
    use std::time::Duration;

    fn read(data: Document) -> Result<PeerTraffic, i32> {
        let data = DocBuf::from(&data);
        let read = PeerTraffic::read(&mut PointFields::new(data.as_raw()));
        read.map_err(|error| error.code().number())
    }

    #[test]
    fn action_and_delay_are_validated() {
        let delay = PeerFault::Delay(Duration::from_millis(7));
        let table = [
            (doc! { "action": "drop" }, Ok(PeerFault::Drop)),
            (doc! { "action": "cut" }, Ok(PeerFault::Cut)),
            (doc! { "action": "delay", "delayMS": 7 }, Ok(delay)),
            (doc! { "action": "delay" }, Err(2)),
            (doc! { "action": "delay", "delayMS": -7 }, Err(2)),
            (doc! { "action": "cut", "delayMS": 7 }, Err(2)),
            (doc! { "action": "lose" }, Err(2)),
            (doc! {}, Err(2)),
            (doc! { "action": "drop", "kinds": ["entry"] }, Err(2)),
            (doc! { "action": "drop", "direction": "up" }, Err(2)),
        ];
        for (data, wanted) in table {
            assert_eq!(read(data.clone()).map(|read| read.fault), wanted, "{data}");
        }
    }

    #[test]
    fn filters_by_direction_peer_and_kind() {
        use TrafficDirection::{In, Out};
        let only = read(doc! {
            "action": "drop", "direction": "in", "peers": ["a:1"], "kinds": ["vote", "entries"],
        });
        let only = only.unwrap();
        assert!(only.applies_to(In, "a:1", PeerMessage::Vote));
        assert!(!only.applies_to(Out, "a:1", PeerMessage::Vote));
        assert!(!only.applies_to(In, "b:1", PeerMessage::Vote));
        assert!(!only.applies_to(In, "a:1", PeerMessage::Gossip));
        assert!(!only.cuts(In, "a:1"));
        let all = read(doc! { "action": "cut" }).unwrap();
        assert!(all.applies_to(Out, "b:1", PeerMessage::Gossip) && all.cuts(In, "b:1"));
    }
}
