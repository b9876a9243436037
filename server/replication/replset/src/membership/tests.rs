use super::{BindError, BoundConfig, RaftId};
use crate::config::tests::{parsed, with_members};
use quire_bson::{Document, doc};
use std::collections::BTreeSet;

fn set(nodes: &[RaftId]) -> BTreeSet<RaftId> {
    nodes.iter().copied().collect()
}

fn bound_config(members: &[Document]) -> BoundConfig {
    let config = parsed(with_members(members));
    let nodes = config.members.iter().zip(100..).map(|(m, node)| (m.id, node)).collect();
    BoundConfig::new(config, nodes)
}

#[test]
fn bound_config_round_trips() {
    let mut original =
        bound_config(&[doc! {}, doc! {"tags": {"a": "b"}}, doc! {"votes": 0, "priority": 0}]);
    original.config.members[1].newly_added = true;
    original.nodes.insert(2, u64::MAX - 5);
    original.nodes.remove(&0);
    assert_eq!(BoundConfig::decode(&original.encode()).unwrap(), original);
}

#[test]
fn malformed_bound_config_is_rejected() {
    let good = bound_config(&[doc! {}]).encode();
    assert!(BoundConfig::decode(&good[..good.len() - 1]).is_err());
    for bad in [
        doc! {},
        doc! {"config": {}, "nodes": {}},
        doc! {"config": {"_id": "a", "members": []}},
        doc! {"config": {"_id": "a", "members": []}, "nodes": {"x": 1_i64}},
        doc! {"config": {"_id": "a", "members": []}, "nodes": {"0": 1.5}},
    ] {
        assert!(BoundConfig::decode(quire_bson::DocBuf::from(&bad).as_bytes()).is_err(), "{bad}");
    }
}

#[test]
fn target_voters_include_arbiters_not_newly_added() {
    let mut d = bound_config(&[
        doc! {},
        doc! {"arbiterOnly": true},
        doc! {"votes": 0, "priority": 0},
        doc! {},
    ]);
    d.config.members[3].newly_added = true;
    let sets = d.target_sets();
    assert_eq!((sets.voters, sets.learners), (set(&[100, 101]), set(&[102, 103])));
}

#[test]
fn initial_members_are_promoted_without_version_change() {
    let d = bound_config(&[doc! {}, doc! {}, doc! {"arbiterOnly": true}]);
    let sets = d.initial_sets(100);
    assert_eq!((&sets.voters, &sets.learners), (&set(&[100]), &set(&[101, 102])));
    assert_eq!(d.promotion(&sets.voters, |_| false), None);
    let (next, sets) = d.promotion(&sets.voters, |node| node == 102).unwrap();
    assert_eq!((&sets.voters, &sets.learners), (&set(&[100, 102]), &set(&[101])));
    let (last, sets) = next.promotion(&sets.voters, |_| true).unwrap();
    assert_eq!((&sets.voters, &sets.learners), (&set(&[100, 101, 102]), &set(&[])));
    assert_eq!(last, d);
    assert_eq!(last.promotion(&sets.voters, |_| true), None);
}

#[test]
fn non_voting_member_is_never_promoted() {
    let d = bound_config(&[doc! {}, doc! {"votes": 0, "priority": 0}]);
    assert_eq!(d.promotion(&set(&[100]), |_| true), None);
}

#[test]
fn promoting_newly_added_member_increments_version() {
    let mut d = bound_config(&[doc! {}, doc! {}]);
    d.config.members[1].newly_added = true;
    let (next, sets) = d.promotion(&set(&[100]), |_| true).unwrap();
    assert!(!next.config.members[1].newly_added);
    assert_eq!(next.config.version, 2);
    assert_eq!(sets.voters, set(&[100, 101]));
}

#[test]
fn reconfig_removes_votes_immediately_but_adds_later() {
    let old = bound_config(&[doc! {}, doc! {}, doc! {"votes": 0, "priority": 0}]);
    let config = bound_config(&[doc! {}, doc! {"votes": 0, "priority": 0}, doc! {}]).config;
    let next = old.with_config(config);
    let sets = next.sets_after(&set(&[100, 101]));
    assert_eq!((sets.voters, sets.learners), (set(&[100]), set(&[101, 102])));
}

#[test]
fn removed_member_loses_binding() {
    let old = bound_config(&[doc! {}, doc! {}]);
    let next = old.with_config(bound_config(&[doc! {}]).config);
    assert_eq!(next.nodes.keys().copied().collect::<Vec<_>>(), [0]);
    assert!(next.member_of(101).is_none());
}

#[test]
fn binding_survives_address_change() {
    let old = bound_config(&[doc! {}, doc! {}]);
    let config = bound_config(&[doc! {}, doc! {"host": "elsewhere:1"}]).config;
    assert_eq!(old.with_config(config).node_of(1), Some(101));
}

#[test]
fn first_binding_leaves_config_unchanged() {
    let mut d = bound_config(&[doc! {}, doc! {}]);
    d.nodes.remove(&1);
    let (next, sets) = d.bound(1, 7, &set(&[100])).unwrap().unwrap();
    assert_eq!(next.node_of(1), Some(7));
    assert_eq!(next.config, d.config);
    assert_eq!((sets.voters, sets.learners), (set(&[100]), set(&[7])));
}

#[test]
fn wiped_node_loses_vote() {
    let d = bound_config(&[doc! {}, doc! {}, doc! {}]);
    let (next, sets) = d.bound(1, 7, &set(&[100, 101, 102])).unwrap().unwrap();
    assert_eq!(next.config.version, 2);
    assert_eq!((sets.voters, sets.learners), (set(&[100, 102]), set(&[7])));
    let (last, sets) = next.promotion(&set(&[100, 102]), |node| node == 7).unwrap();
    assert!(!last.config.members[1].newly_added);
    assert_eq!(sets.voters, set(&[100, 102, 7]));
}

#[test]
fn replaced_member_still_counts_towards_the_write_majority() {
    let with_arbiter = bound_config(&[doc! {}, doc! {}, doc! {"arbiterOnly": true}]);
    for voters in [set(&[100]), set(&[100, 101, 102])] {
        let (next, sets) = with_arbiter.bound(1, 7, &voters).unwrap().unwrap();
        assert_eq!(next.config.write_majority_count(), 2);
        assert!(sets.learners.contains(&7));
    }
}

#[test]
fn wiped_arbiter_rejoins_as_learner() {
    let d = bound_config(&[doc! {}, doc! {"arbiterOnly": true}]);
    let (next, sets) = d.bound(1, 7, &set(&[100, 101])).unwrap().unwrap();
    assert_eq!(next.config, d.config);
    assert_eq!((&sets.voters, &sets.learners), (&set(&[100]), &set(&[7])));
    assert_eq!(next.promotion(&sets.voters, |_| true).unwrap().1.voters, set(&[7, 100]));
}

#[test]
fn invalid_bindings_are_rejected() {
    let d = bound_config(&[doc! {}, doc! {}]);
    let voters = set(&[100, 101]);
    assert_eq!(d.bound(1, 101, &voters), Ok(None));
    assert_eq!(d.bound(1, 100, &voters), Err(BindError::BoundElsewhere(0)));
    assert_eq!(d.bound(5, 7, &voters), Err(BindError::NoSuchMember(5)));
    assert_eq!(d.bound(0, 7, &set(&[100])), Err(BindError::LastVoter));
}
