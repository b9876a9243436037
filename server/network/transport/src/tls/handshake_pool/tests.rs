use super::HandshakeLane::{Client, Http, Member};
use super::{HandshakeLane, HandshakePeer, HandshakePool, LONG_WAIT, address_queue};
use futures_util::FutureExt;
use parking_lot::Mutex;
use quire_request::client::RemoteEnd;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, mpsc};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

const FLOODER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
const BYSTANDER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

#[derive(Debug)]
struct FixedEnd {
    has_hung_up: bool,
}

impl RemoteEnd for FixedEnd {
    fn has_hung_up(&self) -> bool {
        self.has_hung_up
    }
}

pub(in crate::tls) fn peer(lane: HandshakeLane, address: Option<IpAddr>) -> HandshakePeer {
    HandshakePeer {
        lane,
        address,
        remote_end: Arc::new(FixedEnd { has_hung_up: false }),
        memory: Default::default(),
    }
}

/// A pool with one permit for clients, and the order in which its steps have run.
struct Fixture {
    pool: Arc<HandshakePool>,
    steps: Arc<Mutex<Vec<&'static str>>>,
    handshakes: JoinSet<io::Result<()>>,
}

impl Fixture {
    fn new() -> Fixture {
        let pool = Arc::new(HandshakePool::with_client_permits(1).unwrap());
        Fixture { pool, steps: Arc::default(), handshakes: JoinSet::new() }
    }

    fn spawn(&mut self, peer: HandshakePeer, work: impl Future<Output = ()> + Send + 'static) {
        let pool = self.pool.clone();
        self.handshakes.spawn(async move { pool.run(peer, work.map(Ok)).await });
    }

    fn step(&self, name: &'static str) -> impl Future<Output = ()> + use<> {
        let steps = self.steps.clone();
        async move { steps.lock().push(name) }
    }

    /// Starts a step that keeps its thread until the returned sender is dropped.
    async fn occupy(&mut self, lane: HandshakeLane) -> mpsc::Sender<()> {
        let (release, released) = mpsc::channel();
        let (start, started) = oneshot::channel();
        self.spawn(peer(lane, Some(FLOODER)), async move {
            start.send(()).unwrap();
            let _ = released.recv();
        });
        started.await.unwrap();
        release
    }

    async fn wait_for_queued_clients(&self, count: usize) {
        while self.pool.client_permits.waiting_count() != count {
            tokio::task::yield_now().await;
        }
    }

    async fn finish(self) -> Vec<&'static str> {
        self.handshakes.join_all().await;
        self.steps.lock().clone()
    }
}

#[tokio::test]
async fn lanes_do_not_wait_for_each_other() {
    let mut fixture = Fixture::new();
    let _occupied =
        [fixture.occupy(Client).await, fixture.occupy(Member).await, fixture.occupy(Http).await];

    fixture.spawn(peer(Client, None), fixture.step("queued"));
    fixture.wait_for_queued_clients(1).await;
    assert!(fixture.steps.lock().is_empty());
}

#[tokio::test]
async fn addresses_take_turns() {
    assert_ne!(address_queue(Some(FLOODER)), address_queue(Some(BYSTANDER)));
    let mut fixture = Fixture::new();
    let occupied = fixture.occupy(Client).await;
    for _ in 0..100 {
        fixture.spawn(peer(Client, Some(FLOODER)), fixture.step("flood"));
    }
    fixture.wait_for_queued_clients(100).await;
    fixture.spawn(peer(Client, Some(BYSTANDER)), fixture.step("bystander"));
    fixture.wait_for_queued_clients(101).await;

    drop(occupied);
    assert!(fixture.finish().await[..2].contains(&"bystander"));
}

#[tokio::test]
async fn started_handshake_holds_no_permit_and_overtakes_new_ones() {
    let mut fixture = Fixture::new();
    let (start, started) = oneshot::channel();
    let (answer, answered) = oneshot::channel();
    let last_step = fixture.step("last step");
    fixture.spawn(peer(Client, Some(FLOODER)), async {
        start.send(()).unwrap();
        answered.await.unwrap();
        last_step.await;
    });
    started.await.unwrap();

    let occupied = fixture.occupy(Client).await;
    fixture.spawn(peer(Client, Some(FLOODER)), fixture.step("new"));
    fixture.wait_for_queued_clients(1).await;
    answer.send(()).unwrap();
    fixture.wait_for_queued_clients(2).await;

    drop(occupied);
    assert_eq!(fixture.finish().await, ["last step", "new"]);
}

#[tokio::test]
async fn abandoned_handshake_is_skipped_after_a_long_wait() {
    let mut fixture = Fixture::new();
    let occupied = fixture.occupy(Client).await;
    let remote_end = Arc::new(FixedEnd { has_hung_up: true });
    fixture.spawn(HandshakePeer { remote_end, ..peer(Client, None) }, fixture.step("abandoned"));
    fixture.spawn(peer(Client, None), fixture.step("connected"));
    fixture.wait_for_queued_clients(2).await;
    tokio::time::sleep(LONG_WAIT).await;

    drop(occupied);
    assert_eq!(fixture.finish().await, ["connected"]);
}

#[tokio::test]
async fn cancelled_handshake_leaves_the_queue() {
    let mut fixture = Fixture::new();
    let _occupied = fixture.occupy(Client).await;
    fixture.spawn(peer(Client, None), fixture.step("cancelled"));
    fixture.wait_for_queued_clients(1).await;

    fixture.handshakes.abort_all();
    fixture.wait_for_queued_clients(0).await;
}
