//! A stub member for tests: peer links with a listener, and a record of received messages.

use crate::key_file::SecretKey;
use crate::{Identity, Keys, LocalMember, PeerLinks, PeerStatus, Timing, opens_link};
use parking_lot::Mutex;
use quire_bson::ObjectId;
use quire_consensus::{Message, Transport};
use quire_failpoints::FailPoints;
use quire_protocol::{DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, decode};
use quire_transport::socket::SharedSocket;
use quire_transport::tls::{FirstBytes, HandshakeLane, HandshakePeer, MaybeTlsStream, TlsContext};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;

pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct ReceivedMessages {
    pub(super) messages: Mutex<Vec<(u64, Message)>>,
    pub(super) deaths: Mutex<Vec<(u64, Instant)>>,
    pub(super) status: Mutex<PeerStatus>,
}

impl LocalMember for ReceivedMessages {
    fn receive(&self, from: u64, message: Message) {
        self.messages.lock().push((from, message));
    }

    fn process_received(&self) {}

    fn schedule_processing(&self) {}

    fn peer_is_dead(&self, node: u64) {
        self.deaths.lock().push((node, Instant::now()));
    }

    fn status(&self) -> PeerStatus {
        *self.status.lock()
    }
}

pub(super) struct HarnessNode {
    pub(super) links: Arc<PeerLinks>,
    pub(super) received: Arc<ReceivedMessages>,
    pub(super) host: String,
    pub(super) id: u64,
    dying: Arc<Notify>,
    accepting: tokio::task::JoinHandle<()>,
}

pub(super) struct Setup {
    pub(super) id: u64,
    pub(super) set_name: &'static str,
    pub(super) keys: &'static [&'static str],
    pub(super) keys_are_optional: bool,
    pub(super) timing: Timing,
    pub(super) port: u16,
    pub(super) points: Option<Arc<FailPoints>>,
    pub(super) tls: Option<Arc<TlsContext>>,
}

pub(super) fn short_timing() -> Timing {
    Timing {
        connect_max: Duration::from_millis(500),
        answer_max: Duration::from_millis(1000),
        incoming_handshake_max: Duration::from_millis(3000),
        backoff_min: Duration::from_millis(5),
        backoff_max: Duration::from_millis(40),
        idle_max: Duration::from_millis(100),
        silence_max: Duration::from_millis(600),
        unneeded_max: Duration::from_millis(400),
        drain_max: Duration::from_millis(500),
    }
}

impl Setup {
    pub(super) fn of(id: u64) -> Setup {
        let (timing, points, tls) = (short_timing(), None, None);
        let keys_are_optional = false;
        Setup { id, set_name: "rs", keys: &[], keys_are_optional, timing, port: 0, points, tls }
    }

    pub(super) async fn start(self) -> HarnessNode {
        let listener = TcpListener::bind(("127.0.0.1", self.port)).await.expect("a port");
        let host = listener.local_addr().expect("an address").to_string();
        let keys = self.keys.iter().map(|key| (*key).to_owned().into());
        let keys: Vec<SecretKey> = keys.collect();
        let identity = Identity {
            node: self.id,
            set_name: self.set_name.to_owned(),
            process: ObjectId::new(),
            keys: if self.keys_are_optional { Keys::optional(&keys) } else { Keys::new(&keys) },
            tls: self.tls,
        };
        let tls = identity.tls.clone();
        let runtime = tokio::runtime::Handle::current();
        let links =
            PeerLinks::with_timing(identity, host.clone(), runtime, self.points, self.timing);
        let links = Arc::new(links);
        let received = Arc::new(ReceivedMessages::default());
        links.attach(received.clone());
        let dying = Arc::new(Notify::new());
        let accepting = tokio::spawn(accept(listener, links.clone(), tls, dying.clone()));
        HarnessNode { links, received, host, id: self.id, dying, accepting }
    }
}

async fn accept(
    listener: TcpListener,
    links: Arc<PeerLinks>,
    tls: Option<Arc<TlsContext>>,
    dying: Arc<Notify>,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = dying.notified() => break,
            accepted = listener.accept() => {
                let stream = accepted.expect("a connection").0;
                connections.spawn(serve(stream, links.clone(), tls.clone()));
            }
        }
    }
    // Close the listening socket last, as Linux does for a killed process.
    connections.shutdown().await;
    tokio::time::sleep(Duration::from_millis(3)).await;
}

async fn serve(stream: TcpStream, links: Arc<PeerLinks>, tls: Option<Arc<TlsContext>>) {
    let caller = stream.peer_addr().ok().map(|remote| remote.ip());
    let mut socket = SharedSocket::from(stream);
    let remote_end = socket.remote_end();
    let peer = HandshakePeer {
        lane: HandshakeLane::Member,
        address: caller,
        remote_end,
        memory: Default::default(),
    };
    let Ok(first) = FirstBytes::read(&mut socket).await else { return };
    let (mut stream, first) = match &tls {
        None => (MaybeTlsStream::Plain(socket), first),
        Some(tls) => match tls.accept(socket, first, peer).await {
            Ok(greeted) => (greeted.stream, greeted.first),
            Err(_) => return,
        },
    };
    let mut frames = FrameBuffer::new();
    frames.read_buffer().extend_from_slice(first.bytes());
    let message = loop {
        match frames.next_message(MESSAGE_BYTES_MAX) {
            Ok(Some(message)) => break message,
            Ok(None) => {}
            Err(_) => return,
        }
        match stream.read_buf(frames.read_buffer()).await {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
    };
    let Ok(request) = decode(message, DecodeLimits::default()) else { return };
    if opens_link(&request)
        && let Some(link) = links.accept(&mut stream, &mut frames, &request, "test").await
    {
        links.serve(link, stream, frames, ("test", caller)).await;
    }
}

impl HarnessNode {
    pub(super) async fn start(id: u64) -> HarnessNode {
        Setup::of(id).start().await
    }

    pub(super) fn set_peer(&self, other: &HarnessNode) {
        self.links.set_peers(vec![(other.id, other.host.clone())]);
    }

    pub(super) fn send_gossip(&self, to: &HarnessNode, text: &str) {
        self.links.send(to.id, Message::Gossip(text.as_bytes().to_vec()));
    }

    pub(super) fn port(&self) -> u16 {
        self.host.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port")
    }

    pub(super) fn gossip_from(&self, node: u64) -> Vec<String> {
        let messages = self.received.messages.lock();
        let words = messages.iter().filter_map(|(from, message)| match message {
            Message::Gossip(text) if *from == node => Some(String::from_utf8_lossy(text).into()),
            _ => None,
        });
        words.collect()
    }

    /// Sends messages until one arrives. The first few may be lost while the link is being
    /// established.
    pub(super) async fn wait_until_reaches(&self, other: &HarnessNode) {
        let before = other.gossip_from(self.id).len();
        eventually("a message arrives", || {
            self.send_gossip(other, "hello");
            other.gossip_from(self.id).len() > before
        })
        .await;
    }

    /// Simulates a killed process: closes every socket without sending anything.
    pub(super) async fn die(self) -> String {
        self.links.shared.registry.close();
        self.dying.notify_one();
        self.accepting.await.expect("the accept task ends");
        self.host
    }
}

pub(super) async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let since = Instant::now();
    while !holds() {
        assert!(since.elapsed() < TEST_TIMEOUT, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

pub(super) async fn short_pause() {
    tokio::time::sleep(Duration::from_millis(250)).await;
}
