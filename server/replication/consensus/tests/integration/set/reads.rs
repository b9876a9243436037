//! Tests for linearizable reads.

use super::fixture::{RaftTestCluster, has_succeeded, is_kind};
use quire_consensus::{Consensus, ConsensusKind, Message};

#[test]
fn new_leader_serves_no_read_before_its_first_commit() {
    let mut set = RaftTestCluster::of_voters(3);
    set.broadcasts_commits = false;
    set.commit(1);

    set.connect_only(&[2, 3]);
    set.also_drop(|message| is_kind(message, ConsensusKind::Append));
    assert!(set.campaign(2));
    assert!(set.applied(2) < set.applied(1));

    assert!(set.node(2).member.read_barrier().is_err());
}

#[test]
fn keepalive_response_confirms_no_read() {
    let mut set = RaftTestCluster::of_voters(3);
    let outdated_view = set.node(2).member.view().clone();
    set.connect_only(&[2, 3]);
    assert!(set.campaign(3));
    set.commit(3);

    let mut read = set.node(1).member.read_barrier().unwrap();
    let first_read_token = 1_u64.to_be_bytes().to_vec();
    let heartbeat = Consensus {
        context: first_read_token,
        ..Consensus::bare(ConsensusKind::Heartbeat, (1, 2), outdated_view.term)
    };
    let response = outdated_view.keepalive_response(1, &Message::Consensus(heartbeat)).unwrap();
    set.deliver(2, 1, response);
    set.run();

    assert!(!has_succeeded(&mut read));
}
