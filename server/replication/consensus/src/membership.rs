//! Replica set membership, as stored in configuration log entries.
//!
//! Each entry holds the complete membership, so no replay is needed to know the voters. Host names
//! and member options belong to the replica set layer and are carried opaquely in `detail`.

use std::collections::BTreeSet;

/// The voters and learners of a Raft group, by node id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// Increases with each forced reconfiguration, which starts a new log history.
    pub incarnation: u64,
    pub voters: BTreeSet<u64>,
    /// The previous voters during joint consensus; otherwise empty.
    pub outgoing: BTreeSet<u64>,
    /// Non-voting members, which only replicate the log.
    pub learners: BTreeSet<u64>,
    /// The replica set configuration, opaque to this crate.
    pub detail: Vec<u8>,
}

const VERSION: u8 = 1;

/// Maximum number of members accepted when decoding a membership. A larger count indicates
/// corruption.
const MEMBERS_MAX: usize = 1_000;

impl Membership {
    pub fn alone(node: u64) -> Membership {
        Membership { voters: BTreeSet::from([node]), ..Membership::default() }
    }

    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    pub fn is_voter(&self, node: u64) -> bool {
        self.voters.contains(&node)
    }

    /// Returns whether `node` is the only voter, so that no other leader can exist.
    pub(crate) fn is_only_voter(&self, node: u64) -> bool {
        self.outgoing.is_empty() && self.voters.iter().eq([&node])
    }

    pub fn contains(&self, node: u64) -> bool {
        self.members().any(|member| member == node)
    }

    pub fn members(&self) -> impl Iterator<Item = u64> {
        let all: BTreeSet<u64> =
            self.voters.iter().chain(&self.outgoing).chain(&self.learners).copied().collect();
        all.into_iter()
    }

    /// Returns the next membership on the way to `target`: `target` itself if at most one node
    /// changes, otherwise a joint configuration.
    #[must_use]
    pub fn step_towards(&self, target: &Membership) -> Membership {
        let changes = target.voters.difference(&self.voters).count()
            + target.learners.difference(&self.learners).count()
            + self.members().filter(|member| !target.contains(*member)).count();
        let outgoing = if changes > 1 { self.voters.clone() } else { BTreeSet::new() };
        Membership { outgoing, ..target.clone() }
    }

    /// Returns this membership after leaving joint consensus.
    #[must_use]
    pub fn leave_joint(&self) -> Membership {
        Membership { outgoing: BTreeSet::new(), ..self.clone() }
    }

    /// Returns whether this membership may directly follow the given one. One log entry may change
    /// one node, enter or leave joint consensus, or change only the replica set configuration.
    pub fn follows(&self, before: &Membership) -> bool {
        let same = self.voters == before.voters && self.learners == before.learners;
        if self.voters.is_empty() || self.voters.intersection(&self.learners).next().is_some() {
            return false;
        }
        if before.is_joint() {
            return same && (self.outgoing.is_empty() || self.outgoing == before.outgoing);
        }
        if self.is_joint() {
            return self.outgoing == before.voters;
        }
        let role_of =
            |set: &Membership, node: &u64| (set.voters.contains(node), set.learners.contains(node));
        let members: BTreeSet<u64> = self.members().chain(before.members()).collect();
        members.iter().filter(|node| role_of(self, node) != role_of(before, node)).count() <= 1
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&self.incarnation.to_be_bytes());
        for ids in [&self.voters, &self.outgoing, &self.learners] {
            bytes.extend_from_slice(&u32::try_from(ids.len()).unwrap_or(u32::MAX).to_be_bytes());
            for id in ids {
                bytes.extend_from_slice(&id.to_be_bytes());
            }
        }
        bytes.extend_from_slice(&self.detail);
        bytes
    }

    /// Decodes a membership. Returns `None` if it is malformed or has an unsupported format
    /// version.
    pub fn decode(bytes: &[u8]) -> Option<Membership> {
        let (&version, rest) = bytes.split_first()?;
        if version != VERSION {
            return None;
        }
        let (incarnation, mut rest) = rest.split_first_chunk::<8>()?;
        let mut sets: [BTreeSet<u64>; 3] = Default::default();
        for ids in &mut sets {
            let (count, after) = rest.split_first_chunk::<4>()?;
            rest = after;
            let count = usize::try_from(u32::from_be_bytes(*count)).ok()?;
            if count > MEMBERS_MAX {
                return None;
            }
            for _ in 0..count {
                let (id, after) = rest.split_first_chunk::<8>()?;
                rest = after;
                ids.insert(u64::from_be_bytes(*id));
            }
        }
        let [voters, outgoing, learners] = sets;
        let incarnation = u64::from_be_bytes(*incarnation);
        let read = Membership { incarnation, voters, outgoing, learners, detail: rest.to_vec() };
        read.is_valid().then_some(read)
    }

    /// Returns whether the membership is valid. The `raft` crate panics on invalid ones.
    fn is_valid(&self) -> bool {
        let has_voters = !self.voters.is_empty() || self.members().next().is_none();
        has_voters && !self.contains(0) && self.voters.is_disjoint(&self.learners)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Membership {
        Membership {
            incarnation: 3,
            voters: BTreeSet::from([1, u64::MAX]),
            outgoing: BTreeSet::from([7]),
            learners: BTreeSet::from([9, 10]),
            detail: b"anything".to_vec(),
        }
    }

    #[test]
    fn invalid_membership_is_not_decoded() {
        let voters = BTreeSet::from([1, 2]);
        let alone = Membership { voters, ..Membership::default() };
        for other in [
            Membership { voters: BTreeSet::from([0, 1]), ..alone.clone() },
            Membership { outgoing: BTreeSet::from([0]), ..alone.clone() },
            Membership { learners: BTreeSet::from([2]), ..alone.clone() },
            Membership { voters: BTreeSet::new(), outgoing: BTreeSet::from([1]), ..alone.clone() },
        ] {
            assert_eq!(Membership::decode(&other.encode()), None, "{other:?}");
        }
        assert_eq!(Membership::decode(&alone.encode()), Some(alone));
    }

    #[test]
    fn membership_round_trips() {
        assert_eq!(Membership::decode(&sample().encode()), Some(sample()));
        let empty = Membership::default();
        assert_eq!(Membership::decode(&empty.encode()), Some(empty));
    }

    #[test]
    fn only_single_step_changes_are_allowed() {
        let set = |voters: &[u64], outgoing: &[u64], learners: &[u64]| Membership {
            voters: voters.iter().copied().collect(),
            outgoing: outgoing.iter().copied().collect(),
            learners: learners.iter().copied().collect(),
            ..Membership::default()
        };
        let cases = [
            (set(&[1, 2], &[], &[]), set(&[1, 2], &[], &[3]), true),
            (set(&[1, 2], &[], &[3]), set(&[1, 2, 3], &[], &[]), true),
            (set(&[1, 2], &[], &[]), set(&[1], &[], &[]), true),
            (set(&[1, 2], &[], &[]), set(&[1], &[], &[2]), true),
            (set(&[1, 2], &[], &[]), set(&[1, 2], &[], &[]), true),
            (set(&[1, 2], &[], &[]), set(&[1, 2, 3, 4], &[], &[]), false),
            (set(&[1, 2], &[], &[]), set(&[1, 3], &[], &[]), false),
            (set(&[1, 2], &[], &[]), set(&[1, 3, 4], &[1, 2], &[2]), true),
            (set(&[1, 2], &[], &[]), set(&[1, 3, 4], &[1], &[]), false),
            (set(&[1, 3], &[1, 2], &[2]), set(&[1, 3], &[], &[2]), true),
            (set(&[1, 3], &[1, 2], &[]), set(&[1, 3], &[1, 2], &[]), true),
            (set(&[1, 3], &[1, 2], &[]), set(&[1, 3, 4], &[], &[]), false),
            (set(&[1, 2], &[], &[]), set(&[1, 2], &[], &[2]), false),
            (set(&[1], &[], &[]), set(&[], &[], &[]), false),
            (set(&[], &[], &[]), set(&[1], &[], &[]), true),
            (set(&[], &[], &[]), set(&[1, 2], &[1], &[]), false),
        ];
        for (before, after, expected) in cases {
            assert_eq!(after.follows(&before), expected, "{before:?} {after:?}");
        }
    }

    #[test]
    fn truncated_or_unknown_encoding_is_rejected() {
        let bytes = sample().encode();
        for cut in 0..bytes.len() - b"anything".len() {
            assert_eq!(Membership::decode(&bytes[..cut]), None, "{cut}");
        }
        let mut other = bytes.clone();
        other[0] = 9;
        assert_eq!(Membership::decode(&other), None);
        let mut huge = bytes;
        huge[9..13].copy_from_slice(&u32::MAX.to_be_bytes());
        assert_eq!(Membership::decode(&huge), None);
    }
}
