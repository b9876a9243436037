//! Who is heard as a member where nobody has to prove anything.

use super::harness::{HarnessNode, Setup, a_while, eventually};
use super::refusals::{link, opening};
use crate::cluster::peers::hello::Opening;
use crate::cluster::peers::{ConfigurationAge, PeerStatus, frames};
use quire_consensus::{Consensus, ConsensusKind, Message};
use quire_log::{LogIndex, Term};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

/// A member of a set, which has a configuration.
async fn member(id: u64) -> HarnessNode {
    configured(Setup::of(id)).await
}

async fn configured(setup: Setup) -> HarnessNode {
    let node = setup.start().await;
    let configuration = Some(ConfigurationAge { version: 1, term: 1 });
    *node.heard.status.lock() = PeerStatus { configuration, empty: false };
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

async fn say(stream: &mut TcpStream, messages: &[Message]) {
    let mut out = Vec::new();
    for message in messages {
        frames::append(&mut out, &message.encode());
    }
    // Who is not let in may find the connection closed.
    let _ = stream.write_all(&out).await;
}

#[tokio::test]
async fn who_speaks_in_a_members_name_is_not_heard_and_the_member_is() {
    let with_optional_key = Setup { keys: &["secret"], keys_are_optional: true, ..Setup::of(5) };
    for setup in [Setup::of(5), with_optional_key] {
        let (node, other) = (configured(setup).await, member(7).await);
        node.knows(&other);
        other.knows(&node);
        let mut forged = link(&node).await;
        say(&mut forged, &[vote(ConsensusKind::Vote), Message::Gossip(b"forged".to_vec())]).await;
        other.reaches(&node).await;
        a_while().await;
        assert!(node.words_from(7).iter().all(|word| word == "hello"));
        let messages = node.heard.messages.lock();
        assert!(messages.iter().all(|(_, message)| matches!(message, Message::Gossip(_))));
    }
}

#[tokio::test]
async fn a_member_that_came_meanwhile_is_heard_when_another_one_names_it() {
    let (back, old, new) = (member(5).await, member(6).await, member(7).await);
    // One of them was away when the new one came.
    back.knows(&old);
    old.links.set_peers(vec![(5, back.host.clone()), (7, new.host.clone())]);
    new.links.set_peers(vec![(5, back.host.clone()), (6, old.host.clone())]);
    eventually("its votes are heard", || {
        quire_consensus::Transport::send(new.links.as_ref(), 5, vote(ConsensusKind::Vote));
        back.heard.messages.lock().iter().any(|(from, _)| *from == 7)
    })
    .await;
}

#[tokio::test]
async fn a_stranger_may_ask_and_no_more() {
    let (node, stranger) = (member(5).await, member(7).await);
    stranger.knows(&node);
    eventually("it may ask", || {
        for kind in [ConsensusKind::Vote, ConsensusKind::PreVote] {
            quire_consensus::Transport::send(stranger.links.as_ref(), 5, vote(kind));
        }
        !node.heard.messages.lock().is_empty()
    })
    .await;
    a_while().await;
    let messages = node.heard.messages.lock();
    assert!(messages.iter().all(|(_, message)| *message == vote(ConsensusKind::PreVote)));
}

#[tokio::test]
async fn a_stranger_cannot_have_another_host_called() {
    let node = member(5).await;
    let other = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let host = other.local_addr().expect("an address").to_string();
    let opening = Opening { host, ..opening(7) };
    for (caller, is_called) in [("10.0.0.9", false), ("127.0.0.1", true)] {
        let caller = Some(caller.parse().expect("an address"));
        let called = tokio::select! {
            _ = other.accept() => true,
            trust = node.links.shared.vet(&opening, caller) => {
                assert_eq!(trust, None);
                false
            }
        };
        assert_eq!(called, is_called, "{caller:?}");
    }
}
