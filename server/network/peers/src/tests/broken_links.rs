//! Tests for broken peer links: reconnection, detection of dead peers, and stalled or slow
//! connections.

use super::harness::{HarnessNode, Setup, eventually, short_pause, short_timing};
use crate::Timing;
use crate::dial::DialError;
use quire_consensus::{Consensus, ConsensusKind, Message, Transport};
use quire_log::{Entry, EntryKind, LogIndex, Term, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Time allowed for detecting a dead peer. Loopback needs under a millisecond, but tests share
/// CPUs.
const DETECTION_TIME_MAX: Duration = Duration::from_millis(200);

#[tokio::test]
async fn links_recover_after_peer_restart() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.set_peer(&b);
    b.set_peer(&a);
    a.wait_until_reaches(&b).await;
    b.wait_until_reaches(&a).await;
    let port = b.port();
    b.die().await;
    let b = Setup { port, ..Setup::of(2) }.start().await;
    b.set_peer(&a);
    b.wait_until_reaches(&a).await;
    a.wait_until_reaches(&b).await;
}

#[tokio::test]
async fn incoming_link_cancels_reconnect_backoff() {
    let patient = Timing { backoff_max: Duration::from_secs(60), ..short_timing() };
    let patient = Timing { backoff_min: Duration::from_secs(60), ..patient };
    let a = Setup { timing: patient, ..Setup::of(1) }.start().await;
    let b = HarnessNode::start(2).await;
    a.set_peer(&b);
    b.set_peer(&a);
    a.wait_until_reaches(&b).await;
    let port = b.port();
    b.die().await;
    short_pause().await;
    let b = Setup { port, ..Setup::of(2) }.start().await;
    b.set_peer(&a);
    a.wait_until_reaches(&b).await;
}

#[tokio::test]
async fn dead_peer_is_reported_promptly_once() {
    let (a, b, c) =
        (HarnessNode::start(1).await, HarnessNode::start(2).await, HarnessNode::start(3).await);
    a.links.set_peers([&b, &c].map(|node| (node.id, node.host.clone())).into());
    for other in [&b, &c] {
        other.set_peer(&a);
        a.wait_until_reaches(other).await;
        other.wait_until_reaches(&a).await;
    }
    for _ in 0..2 {
        tokio::time::sleep(short_timing().backoff_max).await;
    }
    let killed = Instant::now();
    b.die().await;
    eventually("the death is reported", || !a.received.deaths.lock().is_empty()).await;
    short_pause().await;
    let deaths = a.received.deaths.lock().clone();
    assert_eq!(deaths.iter().map(|(node, _)| *node).collect::<Vec<_>>(), [2]);
    assert_eq!(a.links.failure(2), Some(DialError::Refused));
    assert_eq!(a.links.failure(3), None);
    let took = deaths[0].1.saturating_duration_since(killed);
    assert!(took < DETECTION_TIME_MAX, "{took:?}");
    a.wait_until_reaches(&c).await;
}

#[tokio::test]
async fn death_is_detected_in_either_direction() {
    // The surviving member has either an outgoing or an incoming link to the peer that dies, but
    // not both.
    for outgoing in [true, false] {
        let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
        if outgoing {
            a.set_peer(&b);
            a.wait_until_reaches(&b).await;
        } else {
            let nothing = |_| tokio::spawn(async {}).abort_handle();
            a.links.shared.registry.set([(2, b.host.clone())].into(), nothing);
            b.set_peer(&a);
            b.wait_until_reaches(&a).await;
        }
        tokio::time::sleep(2 * short_timing().backoff_max).await;
        b.die().await;
        eventually("the death is reported", || !a.received.deaths.lock().is_empty()).await;
    }
}

#[tokio::test]
async fn repeated_death_is_reported_again() {
    let a = HarnessNode::start(1).await;
    let mut port = 0;
    for round in 1..=3 {
        let b = Setup { port, ..Setup::of(2) }.start().await;
        port = b.port();
        a.set_peer(&b);
        a.wait_until_reaches(&b).await;
        tokio::time::sleep(2 * short_timing().backoff_max).await;
        b.die().await;
        eventually("the death is reported", || a.received.deaths.lock().len() == round).await;
    }
}

#[tokio::test]
async fn never_connected_peer_is_not_reported_dead() {
    let a = HarnessNode::start(1).await;
    let nowhere = HarnessNode::start(2).await.die().await;
    a.links.set_peers(vec![(2, nowhere), (3, "nohost.invalid:1".to_owned())]);
    short_pause().await;
    assert!(a.received.deaths.lock().is_empty());
}

#[tokio::test]
async fn broken_link_to_live_peer_reports_no_death() {
    let b = HarnessNode::start(2).await;
    let proxy = Proxy::start(b.host.clone()).await;
    let a = HarnessNode::start(1).await;
    a.links.set_peers(vec![(2, proxy.host.clone())]);
    a.wait_until_reaches(&b).await;
    for _ in 0..3 {
        proxy.cut();
        a.wait_until_reaches(&b).await;
    }
    assert!(a.received.deaths.lock().is_empty());
}

#[tokio::test]
async fn stalled_link_reconnects_without_reporting_death() {
    let b = HarnessNode::start(2).await;
    let proxy = Proxy::start(b.host.clone()).await;
    let a = HarnessNode::start(1).await;
    a.links.set_peers(vec![(2, proxy.host.clone())]);
    a.wait_until_reaches(&b).await;
    proxy.stall(true);
    let peer = a.links.shared.registry.get(2).expect("known");
    eventually("the receiver gives up", || b.links.shared.registry.incoming_link(1).is_none())
        .await;
    // Send more than the socket buffers can hold.
    eventually("the sender gives up", || {
        a.links.send(2, Message::Gossip(vec![0; 1 << 20]));
        !peer.connected.load(std::sync::atomic::Ordering::Relaxed)
    })
    .await;
    assert!(a.received.deaths.lock().is_empty() && b.received.deaths.lock().is_empty());
    proxy.stall(false);
    a.wait_until_reaches(&b).await;
}

#[tokio::test]
async fn idle_link_stays_open() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.set_peer(&b);
    a.wait_until_reaches(&b).await;
    let before = b.links.shared.registry.incoming_link(1).expect("a link");
    tokio::time::sleep(2 * short_timing().silence_max).await;
    let after = b.links.shared.registry.incoming_link(1).expect("a link");
    assert!(Arc::ptr_eq(&before, &after), "it is the same link");
}

#[tokio::test]
async fn sending_to_unreachable_peer_never_blocks() {
    let a = HarnessNode::start(1).await;
    let nowhere = HarnessNode::start(2).await.die().await;
    a.links.set_peers(vec![(2, nowhere)]);
    let since = Instant::now();
    for _ in 0..200_000 {
        a.links.send(2, Message::Gossip(vec![0; 100]));
    }
    assert!(since.elapsed() < Duration::from_secs(5), "sending never waits");
}

#[tokio::test]
async fn heartbeats_overtake_entries_on_slow_link() {
    let b = HarnessNode::start(2).await;
    let proxy = Proxy::start(b.host.clone()).await;
    let a = HarnessNode::start(1).await;
    a.links.set_peers(vec![(2, proxy.host.clone())]);
    a.wait_until_reaches(&b).await;
    let peer = a.links.shared.registry.get(2).expect("known");
    let has_own_link = || peer.has_heartbeat_link.load(std::sync::atomic::Ordering::Relaxed);
    eventually("heartbeats have a link", has_own_link).await;

    proxy.pace.send_replace(Duration::from_millis(2));
    let bare = |kind| Consensus::bare(kind, (1, 2), Term(1));
    let (index, payload) = (LogIndex(1), vec![7; 2 << 20].into());
    let (kind, timestamp) = (EntryKind::Effects, Timestamp(1));
    let entries = vec![Entry { index, term: Term(1), timestamp, kind, payload }];
    let append = Message::Consensus(Consensus { entries, ..bare(ConsensusKind::Append) });
    let heartbeat = Message::Consensus(bare(ConsensusKind::Heartbeat));
    a.links.send(2, append.clone());
    a.links.send(2, heartbeat.clone());
    a.links.send(2, Message::Consensus(bare(ConsensusKind::Vote)));
    let heard = || {
        let mut messages = b.received.messages.lock().clone();
        messages.retain(|(_, message)| matches!(message, Message::Consensus(_)));
        messages
    };
    eventually("all arrives", || heard().len() == 3).await;
    assert!(heard()[0].1 == heartbeat && heard()[2].1 == append, "the entries came last");
}

struct Proxy {
    host: String,
    cut: Arc<watch::Sender<u64>>,
    stalled: Arc<watch::Sender<bool>>,
    /// The delay that the test proxy adds for every 4 KiB that it forwards on a connection.
    pace: Arc<watch::Sender<Duration>>,
}

impl Proxy {
    async fn start(to: String) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let host = listener.local_addr().expect("an address").to_string();
        let cut = Arc::new(watch::Sender::new(0));
        let stalled = Arc::new(watch::Sender::new(false));
        let pace = Arc::new(watch::Sender::new(Duration::ZERO));
        let switches = (cut.clone(), (stalled.clone(), pace.clone()));
        tokio::spawn(async move {
            loop {
                let (client, _) = listener.accept().await.expect("a connection");
                let server = TcpStream::connect(&to).await.expect("connected");
                let mut cut = switches.0.subscribe();
                let switches = switches.1.clone();
                let (from_client, to_client) = client.into_split();
                let (from_server, to_server) = server.into_split();
                tokio::spawn(async move {
                    tokio::select! {
                        _ = cut.changed() => {}
                        () = forward(from_client, to_server, switches.clone()) => {}
                        () = forward(from_server, to_client, switches) => {}
                    }
                });
            }
        });
        Proxy { host, cut, stalled, pace }
    }

    fn cut(&self) {
        self.cut.send_modify(|count| *count += 1);
    }

    fn stall(&self, stalled: bool) {
        self.stalled.send_replace(stalled);
    }
}

async fn forward(
    mut from: impl AsyncReadExt + Unpin,
    mut to: impl AsyncWriteExt + Unpin,
    (stalled, pace): (Arc<watch::Sender<bool>>, Arc<watch::Sender<Duration>>),
) {
    let mut stalled = stalled.subscribe();
    let mut bytes = vec![0; 4096];
    loop {
        stalled.wait_for(|stalled| !stalled).await.expect("a switch");
        let read = match from.read(&mut bytes).await {
            Ok(read) if read > 0 => read,
            // A partitioned host sends nothing, not even a FIN.
            _ if *stalled.borrow() => return std::future::pending().await,
            _ => return,
        };
        stalled.wait_for(|stalled| !stalled).await.expect("a switch");
        let pace = *pace.borrow();
        if !pace.is_zero() {
            tokio::time::sleep(pace).await;
        }
        if to.write_all(&bytes[..read]).await.is_err() {
            return;
        }
    }
}
