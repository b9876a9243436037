//! Tests for message delivery, ordering, probes and shutdown of peer links.

use super::harness::{HarnessNode, Setup, TEST_TIMEOUT, eventually, short_pause, short_timing};
use crate::dial::DialError;
use crate::{ConfigurationVersion, PeerStatus};
use quire_config::ClusterAuth;
use quire_consensus::{Message, Transport};
use quire_log::LogIndex;
use quire_request::tls::TlsHost;
use quire_transport::tls::TlsContext;
use quire_x509::authority::TestAuthority;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;

#[tokio::test]
async fn messages_arrive_in_order_both_ways() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.set_peer(&b);
    b.set_peer(&a);
    for number in 0..500 {
        a.send_gossip(&b, &format!("a{number}"));
        b.send_gossip(&a, &format!("b{number}"));
    }
    eventually("all messages arrive", || {
        b.gossip_from(1).len() == 500 && a.gossip_from(2).len() == 500
    })
    .await;
    let expected: Vec<String> = (0..500).map(|number| format!("a{number}")).collect();
    assert_eq!(b.gossip_from(1), expected);
    assert_eq!(a.received.messages.lock().len(), 500);
}

#[tokio::test]
async fn large_snapshot_chunk_arrives_intact() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.set_peer(&b);
    let chunk: Vec<u8> = (0..4 << 20).map(|n: u32| n as u8).collect();
    let message = Message::SnapshotChunk { token: 3, sequence: 4, last: true, chunk };
    a.links.send(2, message.clone());
    a.links.send(2, Message::Progress { applied: LogIndex(9) });
    eventually("both arrive", || b.received.messages.lock().len() == 2).await;
    assert!(b.received.messages.lock().iter().any(|(from, heard)| *from == 1 && *heard == message));
}

#[tokio::test]
async fn unconfigured_sender_can_receive_replies() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.set_peer(&b);
    a.wait_until_reaches(&b).await;
    b.wait_until_reaches(&a).await;
    // Links close once neither node has the other in its configuration.
    a.links.set_peers(Vec::new());
    eventually("both links end", || {
        let [a, b] = [(&a, 2), (&b, 1)].map(|(node, other)| {
            let registry = &node.links.shared.registry;
            registry.get(other).is_none() && registry.incoming_link(other).is_none()
        });
        a && b
    })
    .await;
}

#[tokio::test]
async fn members_with_rotated_keys_authenticate() {
    let a = Setup { keys: &["secret", "older"], ..Setup::of(1) }.start().await;
    let b = Setup { keys: &["older", "secret"], ..Setup::of(2) }.start().await;
    a.set_peer(&b);
    b.set_peer(&a);
    a.wait_until_reaches(&b).await;
    b.wait_until_reaches(&a).await;
}

#[tokio::test]
async fn tls_covers_main_and_heartbeat_links() {
    let authority = TestAuthority::new("authority");
    let tls = certified_by(&authority);
    let start = |id| Setup { tls: Some(tls.clone()), ..Setup::of(id) }.start();
    let (a, b) = (start(1).await, start(2).await);
    a.set_peer(&b);
    b.set_peer(&a);
    a.wait_until_reaches(&b).await;
    b.wait_until_reaches(&a).await;
    let own = a.links.shared.registry.get(2).expect("known");
    let has_link = || own.has_heartbeat_link.load(Ordering::Relaxed);
    eventually("the heartbeat link is up", has_link).await;
    let encrypted = || tls.status().connections.iter().sum::<u64>();
    eventually("there are two links each way", || encrypted() >= 4).await;
    let long = "x".repeat(1 << 20);
    a.send_gossip(&b, &long);
    eventually("the large message arrives", || b.gossip_from(1).contains(&long)).await;
}

#[tokio::test]
async fn tls_member_cannot_reach_plaintext_member() {
    let authority = TestAuthority::new("authority");
    let a = HarnessNode::start(1).await;
    let b = Setup { tls: Some(certified_by(&authority)), ..Setup::of(2) }.start().await;
    let failure =
        b.links.probe(&a.host, TEST_TIMEOUT).await.expect_err("the peer does not use TLS");
    assert!(!matches!(failure, DialError::Refused), "{failure:?}");
}

#[tokio::test]
async fn messages_to_unknown_peers_are_dropped() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.send_gossip(&b, "lost");
    a.set_peer(&b);
    a.wait_until_reaches(&b).await;
    assert!(!b.gossip_from(1).contains(&"lost".to_owned()));
    a.links.send(99, Message::Gossip(Vec::new()));
}

#[tokio::test]
async fn optional_keys_interoperate_during_rollout() {
    let between = Setup { keys: &["secret"], keys_are_optional: true, ..Setup::of(1) };
    let between = between.start().await;
    let without = HarnessNode::start(2).await;
    let with = Setup { keys: &["secret"], ..Setup::of(3) }.start().await;
    for other in [&without, &with] {
        between.set_peer(other);
        between.wait_until_reaches(other).await;
        other.set_peer(&between);
        other.wait_until_reaches(&between).await;
    }
}

#[tokio::test]
async fn moved_member_is_reached_at_new_address() {
    let a = HarnessNode::start(1).await;
    let (here, there) = (HarnessNode::start(2).await, HarnessNode::start(2).await);
    a.set_peer(&here);
    a.wait_until_reaches(&here).await;
    a.set_peer(&there);
    a.wait_until_reaches(&there).await;
}

#[tokio::test]
async fn probe_identifies_peer_or_self() {
    let a = Setup { keys: &["secret"], ..Setup::of(1) }.start().await;
    let b = Setup { keys: &["secret"], set_name: "other", ..Setup::of(2) }.start().await;
    let configuration = Some(ConfigurationVersion { version: 4, term: 2 });
    *b.received.status.lock() = PeerStatus { configuration, empty: true, ..PeerStatus::default() };
    let hello = a.links.probe(&b.host, TEST_TIMEOUT).await.expect("an answer");
    assert_eq!((hello.node, hello.set_name.as_str()), (2, "other"));
    assert_eq!(hello.status, PeerStatus { configuration, empty: true, ..PeerStatus::default() });
    assert_eq!(hello.process, b.links.shared.identity.process);
    let own = a.links.probe(&a.host, TEST_TIMEOUT).await.expect("an answer");
    assert_eq!((own.node, own.process), (1, a.links.shared.identity.process));
    short_pause().await;
    assert!(b.links.shared.registry.incoming_link(1).is_none(), "a probe must not register a link");
}

#[tokio::test]
async fn probe_of_unreachable_host_fails_fast() {
    let a = HarnessNode::start(1).await;
    let gone = HarnessNode::start(2).await.die().await;
    assert_eq!(a.links.probe(&gone, TEST_TIMEOUT).await, Err(DialError::Refused));
    for unknown in ["no such host:1", "nohost.invalid:27017", "noport", ""] {
        let failure = a.links.probe(unknown, TEST_TIMEOUT).await.expect_err(unknown);
        assert!(matches!(failure, DialError::Unreachable(_)), "{unknown}: {failure:?}");
    }
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let host = silent.local_addr().expect("an address").to_string();
    let since = Instant::now();
    let failure =
        a.links.probe(&host, short_timing().answer_max).await.expect_err("the host never replies");
    assert!(matches!(failure, DialError::Unreachable(_)), "{failure:?}");
    assert!(since.elapsed() < Duration::from_secs(3));
}

#[tokio::test]
async fn close_drains_queue_then_stops_delivery() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.set_peer(&b);
    b.set_peer(&a);
    a.wait_until_reaches(&b).await;
    b.wait_until_reaches(&a).await;
    a.send_gossip(&b, "goodbye");
    a.links.close().await;
    eventually("the last message arrives", || {
        b.gossip_from(1).last().is_some_and(|w| w == "goodbye")
    })
    .await;
    a.set_peer(&b);
    a.send_gossip(&b, "too late");
    let heard = a.received.messages.lock().len();
    b.send_gossip(&a, "too late");
    short_pause().await;
    assert_eq!(b.gossip_from(1).last().map(String::as_str), Some("goodbye"));
    assert_eq!(a.received.messages.lock().len(), heard);
    let failure = b.links.probe(&a.host, TEST_TIMEOUT).await.expect_err("closing");
    assert!(matches!(failure, DialError::Rejected { code: 91, .. }), "{failure:?}");
}

fn certified_by(authority: &TestAuthority) -> Arc<TlsContext> {
    let directory = tempfile::tempdir().unwrap();
    let settings = quire_harness::tls_settings(directory.path(), authority, &Default::default());
    TlsContext::open(Some(&settings), &Default::default(), ClusterAuth::KeyFile).unwrap().unwrap()
}
