//! Tests for forced reconfiguration.

use crate::fixture::{RaftTestCluster, members};
use quire_consensus::{Membership, Message};
use quire_log::{LogIndex, LogStore};
use std::collections::BTreeSet;

/// Forces a new configuration on node 2, which has the shortest log, and then adds the learners.
fn force(set: &mut RaftTestCluster, learners: &[u64]) {
    set.node(2).member.force().unwrap();
    assert!(set.within(2, |set| set.nodes[&2].member.view().writable));
    let alone = set.nodes[&2].member.view().membership.clone();
    let learners = learners.iter().copied().collect::<BTreeSet<u64>>();
    let target = Membership { learners, ..Membership::clone(&alone) };
    set.change(2, &alone.step_towards(&target));
}

#[test]
fn forced_history_replaces_log_during_install() {
    let mut set = RaftTestCluster::new(5);
    set.change(1, &members(&[1, 2, 3, 4, 5], &[1], &[]));
    set.change(1, &members(&[1, 2, 3, 4, 5], &[], &[]));
    set.drops = Box::new(|from, to, _| [from, to].contains(&2));
    for _ in 0..9 {
        set.write(1);
    }
    set.compact(3);
    set.drops = Box::new(|from, to, _| [from, to].iter().any(|id| [2, 3].contains(id)));
    for _ in 0..3 {
        set.write(1);
    }
    set.compact(1);
    set.drops = Box::new(|from, to, message| {
        [from, to].contains(&2) || matches!(message, Message::SnapshotChunk { .. })
    });
    assert!(set.within(9, |set| set.nodes[&3].member.view().partial));
    let promised = set.nodes[&3].log.hard_state().commit;
    assert!(promised > LogIndex(set.applied(2) + 5));

    set.drops = Box::new(|from, to, _| ![from, to].iter().all(|id| [2, 3].contains(id)));
    force(&mut set, &[3]);
    assert!(set.within(20, |set| set.is_in_sync(3, 2)));
    assert!(set.nodes[&3].log.last_index() < promised);
    set.write(2);
    assert!(set.within(5, |set| set.is_in_sync(3, 2)));
}
