//! A deterministic election order among members of equal priority, for tests.

use crate::config::{MemberConfig, MemberId, ReplicaSetConfig};

/// A permutation of the electable members, selected by a seed. Seeds 0 to 5 cover all orders of
/// three members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CandidateOrder {
    seed: u64,
}

impl CandidateOrder {
    pub fn of(seed: u64) -> CandidateOrder {
        CandidateOrder { seed }
    }

    /// Counts the live members of equal priority that precede this member.
    pub fn rank(
        self,
        config: &ReplicaSetConfig,
        own: &MemberConfig,
        is_up: impl Fn(MemberId) -> bool,
    ) -> u32 {
        let priority = own.effective_priority();
        let is_equal = |member: MemberId| {
            let member = config.member(member);
            member.is_some_and(|member| member.effective_priority().total_cmp(&priority).is_eq())
        };
        let order = self.members(config);
        let before = order.into_iter().take_while(|member| *member != own.id);
        let before = before.filter(|member| is_equal(*member) && is_up(*member));
        u32::try_from(before.count()).unwrap_or(u32::MAX)
    }

    /// Decodes the seed as a permutation, using the factorial number system.
    fn members(self, config: &ReplicaSetConfig) -> Vec<MemberId> {
        let electable = config.members.iter().filter(|member| member.is_electable());
        let mut left: Vec<MemberId> = electable.map(|member| member.id).collect();
        left.sort_unstable();
        let (mut order, mut seed) = (Vec::new(), self.seed);
        while !left.is_empty() {
            let count = left.len() as u64;
            let next = usize::try_from(seed % count).unwrap_or_default();
            order.push(left.remove(next));
            seed /= count;
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::{parsed, with_members};
    use quire_bson::doc;
    use std::collections::BTreeSet;

    fn ranks(config: &ReplicaSetConfig, seed: u64, is_up: fn(MemberId) -> bool) -> Vec<u32> {
        let rank = |own| CandidateOrder::of(seed).rank(config, own, is_up);
        config.members.iter().map(rank).collect()
    }

    #[test]
    fn seeds_cover_all_orders_of_three() {
        let config = parsed(with_members(&[doc! {}, doc! {}, doc! {}]));
        let all: BTreeSet<Vec<u32>> = (0..6).map(|seed| ranks(&config, seed, |_| true)).collect();
        assert_eq!(all.len(), 6);
        for first in 0..3 {
            assert_eq!(ranks(&config, first, |_| true)[first as usize], 0);
        }
        assert_eq!(ranks(&config, u64::MAX, |_| true).iter().sum::<u32>(), 3);
    }

    #[test]
    fn down_members_do_not_affect_rank() {
        let config = parsed(with_members(&[doc! {}, doc! {}, doc! {}]));
        assert_eq!(ranks(&config, 0, |_| true), [0, 1, 2]);
        assert_eq!(ranks(&config, 0, |member| member != 0), [0, 0, 1]);
    }

    #[test]
    fn order_applies_only_within_equal_priority() {
        let config = parsed(with_members(&[
            doc! { "priority": 2 },
            doc! { "priority": 5 },
            doc! { "priority": 2 },
            doc! { "priority": 0 },
            doc! { "arbiterOnly": true },
        ]));
        assert_eq!(ranks(&config, 0, |_| true), [0, 0, 1, 0, 0]);
    }
}
