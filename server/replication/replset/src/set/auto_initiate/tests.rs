use super::super::{MemberStartup, PeerIdentity, ReplicaSetHost};
use super::*;
use crate::RaftId;
use parking_lot::Mutex;
use quire_bson::ObjectId;
use quire_execution::wait::BoxedFuture;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

type Answer = std::result::Result<PeerIdentity, String>;

type Answers = Vec<(&'static str, Answer)>;

/// A fake network with scripted probe results per round. The last round repeats.
struct FakeNetwork {
    own: ObjectId,
    rounds: Vec<Answers>,
    probed: Mutex<Vec<String>>,
    round: Mutex<usize>,
}

impl ReplicaSetHost for FakeNetwork {
    fn probe(&self, host: &HostPort, _: Duration) -> BoxedFuture<'static, Answer> {
        let host = host.to_string();
        let round = (*self.round.lock()).min(self.rounds.len() - 1);
        let known = self.rounds[round].iter().find(|(known, _)| *known == host);
        let answer = known.map_or(Err("refused".to_owned()), |(_, answer)| answer.clone());
        self.probed.lock().push(host);
        Box::pin(async { answer })
    }

    fn set_members(&self, _: Option<&HostPort>, _: Vec<(RaftId, HostPort)>) {}

    fn send_gossip(&self, _: RaftId, _: Vec<u8>) {}

    fn connection_error(&self, _: RaftId) -> Option<String> {
        None
    }

    fn sleep(&self, _: Duration) -> BoxedFuture<'static, ()> {
        *self.round.lock() += 1;
        Box::pin(async {})
    }

    fn now_millis(&self) -> i64 {
        0
    }

    fn random(&self) -> u64 {
        0
    }
}

fn new(node: RaftId, process: ObjectId) -> PeerIdentity {
    let set_name = "rs0".to_owned();
    PeerIdentity {
        node,
        set_name,
        process,
        set_id: None,
        configuration: None,
        is_empty: true,
        waiting_copy: None,
        term: quire_log::Term(0),
    }
}

fn member(own: ObjectId, rounds: Vec<Answers>) -> (ReplicaSet, Arc<FakeNetwork>) {
    let network = FakeNetwork { own, rounds, probed: Mutex::default(), round: Mutex::default() };
    let network = Arc::new(network);
    let founding = MemberStartup {
        name: "rs0".to_owned(),
        seeds: Vec::new(),
        address: HostPort::new("elsewhere", 1),
        node: 1,
        process: network.own,
        restart_from_copy: false,
    };
    (ReplicaSet::new(founding, network.clone()), network)
}

fn hosts() -> Vec<HostPort> {
    ["a", "b", "c"].map(|host| HostPort::new(host, 27017)).to_vec()
}

fn run(set: &ReplicaSet) {
    let hosts = hosts();
    let mut attempt = pin!(set.auto_initiate(&hosts));
    // The fake network never blocks, so one poll completes the future.
    let done = attempt.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(done, Poll::Ready(()));
}

#[test]
fn only_first_host_initiates() {
    let (own, first) = (ObjectId::new(), ObjectId::new());
    let answers = vec![("a:27017", Ok(new(2, first))), ("b:27017", Ok(new(1, own)))];
    let (set, network) = member(own, vec![answers]);
    run(&set);
    assert_eq!(*network.probed.lock(), ["a:27017"]);
}

#[test]
fn first_host_is_probed_until_reachable() {
    let (own, first) = (ObjectId::new(), ObjectId::new());
    let silent = Vec::new();
    let (set, network) =
        member(own, vec![silent.clone(), silent, vec![("a:27017", Ok(new(2, first)))]]);
    run(&set);
    assert_eq!(*network.probed.lock(), ["a:27017"; 3]);
}

#[test]
fn initiation_requires_all_hosts_empty_and_reachable() {
    let (own, other) = (ObjectId::new(), ObjectId::new());
    let me = || ("a:27017", Ok(new(1, own)));
    let with = |change: fn(&mut PeerIdentity)| {
        let mut identity = new(3, ObjectId::new());
        change(&mut identity);
        vec![me(), ("b:27017", Ok(new(2, other))), ("c:27017", Ok(identity))]
    };
    let cases: [(&str, Code, Answers); 4] = [
        ("c does not answer", Code::NodeNotFound, vec![me(), ("b:27017", Ok(new(2, other)))]),
        (
            "c has a configuration",
            Code::NewReplicaSetConfigurationIncompatible,
            with(|c| c.configuration = Some((4, 7))),
        ),
        ("c has data", Code::CannotInitializeNodeWithData, with(|c| c.is_empty = false)),
        (
            "c is of another set",
            Code::NewReplicaSetConfigurationIncompatible,
            with(|c| c.set_name = "rs1".to_owned()),
        ),
    ];
    for (case, code, answers) in cases {
        let (set, _) = member(own, vec![answers.clone()]);
        let document = DocBuf::from(&default_document("rs0", &hosts()[0], &hosts(), &|_| false));
        let mut once = pin!(set.initiate(Some(document.as_raw())));
        let result = once.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(Err(error)) = result else { panic!("{case}: {result:?}") };
        assert_eq!(error.code(), code, "{case}: {error}");

        // The first host keeps retrying for as long as it has no configuration.
        let moved = vec![("a:27017", Ok(new(2, other)))];
        let (set, network) = member(own, vec![answers.clone(), answers, moved]);
        run(&set);
        let probed = network.probed.lock().iter().filter(|host| *host == "c:27017").count();
        assert_eq!(probed, 2, "{case}");
    }
}
