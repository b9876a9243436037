//! Simulated network with partitions and message delay, loss and duplication.

use crate::options::{Micros, RunOptions};
use crate::random::RunRandom;
use quire_consensus::{ConsensusKind, Message};
use std::collections::BTreeSet;

/// The messages that a link outage affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkTraffic {
    All,
    Entries,
    Heartbeats,
    Votes,
    /// Snapshots, progress reports and Quire's other additions to Raft's messages.
    Other,
}

impl LinkTraffic {
    pub fn of(message: &Message) -> LinkTraffic {
        let Message::Consensus(message) = message else { return LinkTraffic::Other };
        match message.kind {
            ConsensusKind::Append | ConsensusKind::AppendResponse => LinkTraffic::Entries,
            ConsensusKind::Heartbeat | ConsensusKind::HeartbeatResponse => LinkTraffic::Heartbeats,
            ConsensusKind::Vote
            | ConsensusKind::VoteResponse
            | ConsensusKind::PreVote
            | ConsensusKind::PreVoteResponse
            | ConsensusKind::TimeoutNow => LinkTraffic::Votes,
            ConsensusKind::SnapshotOffer => LinkTraffic::Other,
        }
    }
}

/// An interruption of one kind of traffic in one direction of one link, which ends by itself.
#[derive(Clone, Copy, Debug)]
pub struct LinkOutage {
    pub from: usize,
    pub to: usize,
    pub traffic: LinkTraffic,
    pub until: Micros,
    /// Whether the messages are delivered when the outage ends, as by a stalled TCP connection.
    pub buffers: bool,
}

pub struct RunNetwork {
    /// The blocked network links, as pairs of sender and receiver node index.
    cut: BTreeSet<(usize, usize)>,
    outages: Vec<LinkOutage>,
    pub reliable: bool,
}

impl RunNetwork {
    pub fn reliable() -> RunNetwork {
        RunNetwork { cut: BTreeSet::new(), outages: Vec::new(), reliable: true }
    }

    /// Returns how long a link holds back a message that is sent now, or `None` if it drops it.
    pub fn hold_time(
        &self,
        from: usize,
        to: usize,
        traffic: LinkTraffic,
        now: Micros,
    ) -> Option<Micros> {
        if self.reliable {
            return Some(0);
        }
        if self.cut.contains(&(from, to)) {
            return None;
        }

        let outage = self.outages.iter().find(|outage| {
            let affects_traffic = outage.traffic == LinkTraffic::All || outage.traffic == traffic;
            outage.from == from && outage.to == to && affects_traffic && outage.until > now
        });
        match outage {
            Some(outage) => outage.buffers.then_some(outage.until - now),
            None => Some(0),
        }
    }

    pub fn begin_outage(&mut self, outage: LinkOutage, now: Micros) {
        self.outages.retain(|earlier| earlier.until > now);
        self.outages.push(outage);
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Partitions the nodes into two random groups, in one direction or both.
    pub fn split(&mut self, slots: usize, random: &mut RunRandom) -> &'static str {
        let side: Vec<bool> = (0..slots).map(|_| random.chance(500)).collect();
        let (there, back) = match random.below(4) {
            0 => (true, false),
            1 => (false, true),
            _ => (true, true),
        };
        for (from, one) in side.iter().enumerate() {
            for (to, other) in side.iter().enumerate() {
                if (*one && !*other && there) || (!*one && *other && back) {
                    self.cut.insert((from, to));
                }
            }
        }
        if there && back { "network partition" } else { "one-way network partition" }
    }

    /// Blocks a single link, in one direction or both.
    pub fn cut_one(&mut self, slots: usize, random: &mut RunRandom) {
        let random_slot = |random: &mut RunRandom| {
            usize::try_from(random.below(slots as u64)).unwrap_or_default()
        };
        let (one, other) = (random_slot(random), random_slot(random));
        self.cut.insert((one, other));
        if random.chance(500) {
            self.cut.insert((other, one));
        }
    }

    /// Returns one delay per delivery of a message: none if it is lost, two if it is duplicated.
    pub fn delays(&self, options: &RunOptions, random: &mut RunRandom) -> Vec<Micros> {
        let usual = |random: &mut RunRandom| 100 + random.below(options.delay);
        if self.reliable {
            return vec![usual(random)];
        }
        if random.chance(options.lost) {
            return Vec::new();
        }
        let copies = if random.chance(options.doubled) { 2 } else { 1 };
        let mut delay = || match random.chance(options.late) {
            true => random.below(options.delay_when_late),
            false => usual(random),
        };
        (0..copies).map(|_| delay()).collect()
    }
}
