//! Tests for verifying a connecting peer by connecting back to its address, in a replica set
//! without authentication.

use super::harness::{HarnessNode, Setup, eventually, short_pause};
use super::refusals::{link, opening};
use crate::hello::Opening;
use crate::{ConfigurationVersion, PeerStatus, frames};
use quire_consensus::{Consensus, ConsensusKind, Message};
use quire_log::{LogIndex, Term};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

async fn member(id: u64) -> HarnessNode {
    configured(Setup::of(id)).await
}

async fn configured(setup: Setup) -> HarnessNode {
    let node = setup.start().await;
    let configuration = Some(ConfigurationVersion { version: 1, term: 1 });
    *node.received.status.lock() =
        PeerStatus { configuration, empty: false, ..PeerStatus::default() };
    node
}

fn vote(kind: ConsensusKind) -> Message {
    Message::Consensus(Consensus {
        kind,
        from: 7,
        to: 5,
        term: Term(u64::MAX),
        index: LogIndex(9),
        log_term: Term(9),
        commit: LogIndex::ZERO,
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex::ZERO,
        context: Vec::new(),
        entries: Vec::new(),
    })
}

async fn send_messages(stream: &mut TcpStream, messages: &[Message]) {
    let mut out = Vec::new();
    for message in messages {
        frames::append(&mut out, &message.encode());
    }
    // The write may fail if the link was rejected and closed.
    let _ = stream.write_all(&out).await;
}

#[tokio::test]
async fn impostor_is_ignored_and_member_is_accepted() {
    let with_optional_key = Setup { keys: &["secret"], keys_are_optional: true, ..Setup::of(5) };
    for setup in [Setup::of(5), with_optional_key] {
        let (node, other) = (configured(setup).await, member(7).await);
        node.set_peer(&other);
        other.set_peer(&node);
        let mut forged = link(&node).await;
        send_messages(
            &mut forged,
            &[vote(ConsensusKind::Vote), Message::Gossip(b"forged".to_vec())],
        )
        .await;
        other.wait_until_reaches(&node).await;
        short_pause().await;
        assert!(node.gossip_from(7).iter().all(|word| word == "hello"));
        let messages = node.received.messages.lock();
        assert!(messages.iter().all(|(_, message)| matches!(message, Message::Gossip(_))));
    }
}

#[tokio::test]
async fn new_member_is_trusted_when_peer_confirms() {
    let (back, old, new) = (member(5).await, member(6).await, member(7).await);
    back.set_peer(&old);
    old.links.set_peers(vec![(5, back.host.clone()), (7, new.host.clone())]);
    new.links.set_peers(vec![(5, back.host.clone()), (6, old.host.clone())]);
    eventually("the new member's vote arrives", || {
        quire_consensus::Transport::send(new.links.as_ref(), 5, vote(ConsensusKind::Vote));
        back.received.messages.lock().iter().any(|(from, _)| *from == 7)
    })
    .await;
}

#[tokio::test]
async fn node_with_a_later_configuration_of_the_same_history_is_trusted() {
    let configuration = Some(ConfigurationVersion { version: 2, term: 1 });
    let later = PeerStatus { configuration, ..PeerStatus::default() };
    let other_set = PeerStatus { set_id: Some(quire_bson::ObjectId::new()), ..later };
    let forced_copy = PeerStatus { term: Term(1 << 24), ..later };

    for (status, is_trusted) in [(later, true), (other_set, false), (forced_copy, false)] {
        let node = member(5).await;
        let unknown = member(7).await;
        *unknown.received.status.lock() = status;
        unknown.set_peer(&node);

        let count = |kind| {
            node.received
                .messages
                .lock()
                .iter()
                .filter(|(_, message)| *message == vote(kind))
                .count()
        };
        eventually("several pre-votes arrive", || {
            for kind in [ConsensusKind::Vote, ConsensusKind::PreVote] {
                quire_consensus::Transport::send(unknown.links.as_ref(), 5, vote(kind));
            }
            count(ConsensusKind::PreVote) > 2
        })
        .await;
        assert_eq!(count(ConsensusKind::Vote) > 0, is_trusted, "{status:?}");
    }
}

#[tokio::test]
async fn unknown_node_can_only_send_pre_votes() {
    let (node, impostor) = (member(5).await, member(7).await);
    impostor.set_peer(&node);
    eventually("the pre-vote arrives", || {
        for kind in [ConsensusKind::Vote, ConsensusKind::PreVote] {
            quire_consensus::Transport::send(impostor.links.as_ref(), 5, vote(kind));
        }
        !node.received.messages.lock().is_empty()
    })
    .await;
    short_pause().await;
    let messages = node.received.messages.lock();
    assert!(messages.iter().all(|(_, message)| *message == vote(ConsensusKind::PreVote)));
}

#[tokio::test]
async fn callback_goes_only_to_caller_address() {
    let node = member(5).await;
    let other = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let host = other.local_addr().expect("an address").to_string();
    let opening = Opening { host, ..opening(7) };
    for (caller, is_called) in [("10.0.0.9", false), ("127.0.0.1", true)] {
        let caller = Some(caller.parse().expect("an address"));
        let called = tokio::select! {
            _ = other.accept() => true,
            trust = node.links.shared.verify_opener(&opening, caller) => {
                assert_eq!(trust, None);
                false
            }
        };
        assert_eq!(called, is_called, "{caller:?}");
    }
}
