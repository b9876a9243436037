//! Tests for propagation of the commit index to followers.

use super::fixture::{RaftTestCluster, members};

fn three() -> RaftTestCluster {
    let mut set = RaftTestCluster::new(3);
    set.change(1, &members(&[1, 2, 3], &[1], &[]));
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    set.tick(1);
    assert!([2, 3].into_iter().all(|id| set.is_in_sync(id, 1)));
    set.broadcasts_commits = false;
    set
}

#[test]
fn commit_index_follows_next_append_or_tick() {
    let mut set = three();
    let before = set.applied(1);
    assert!(set.write(1).outcome().unwrap().is_ok(), "the write must commit on a majority");
    assert_eq!([1, 2, 3].map(|id| set.applied(id) - before), [1, 0, 0]);
    assert!(set.write(1).outcome().unwrap().is_ok());
    assert_eq!([1, 2, 3].map(|id| set.applied(id) - before), [2, 1, 1]);
    assert!(set.node(1).member.has_unsent_commit());
    set.tick(1);
    assert_eq!([1, 2, 3].map(|id| set.applied(id) - before), [2, 2, 2]);
    assert!(!set.node(1).member.has_unsent_commit());
}

#[test]
fn explicit_broadcast_sends_commit_index() {
    let mut set = three();
    let before = set.applied(1);
    assert!(set.write(1).outcome().unwrap().is_ok());
    set.node(1).member.broadcast_commit();
    set.run();
    assert_eq!([1, 2, 3].map(|id| set.applied(id) - before), [1, 1, 1]);
}
