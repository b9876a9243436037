//! A test replica set of real `quired` processes.
//!
//! Members are identified by a zero-based index (`slot`). Members that are down or paused are never
//! queried.

mod metrics;

use crate::HANG_TIMEOUT;
use crate::connection::{Connection, failure};
use crate::daemon::{Daemon, DaemonLaunch, FinishedProcess};
use crate::login::TestLogin;
use quire_bson::{Document, doc};
use rustix::process::Signal;
use rustls::ClientConfig;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const ELECTION_TIMEOUT_MILLIS: i32 = 3_000;

pub const SET_NAME: &str = "rs0";

/// Test server ports. These and the HTTP ports (1000 higher) avoid common services and the
/// ephemeral range.
const PORTS: std::ops::Range<u16> = 20_000..31_700;

struct MemberProcess {
    port: u16,
    data: PathBuf,
    launch: DaemonLaunch,
    /// Extra arguments for the next start.
    extra_args: Vec<String>,
    daemon: Option<Daemon>,
    is_paused: bool,
}

/// A set of server processes that form, or will form, one replica set.
pub struct TestReplicaSet {
    members: Vec<MemberProcess>,
    tls: Option<Arc<ClientConfig>>,
    login: Option<TestLogin>,
    environment: Vec<(&'static str, String)>,
    _directory: TempDir,
}

impl TestReplicaSet {
    pub fn uninitiated(count: usize, args: &[&str]) -> TestReplicaSet {
        let directory = TempDir::with_prefix("quire-set-").expect("a temporary directory");
        let (tls, login, environment) = (None, None, Vec::new());
        let mut set =
            TestReplicaSet { members: Vec::new(), tls, login, environment, _directory: directory };
        for _ in 0..count {
            set.add_started(args);
        }
        set
    }

    pub fn started(count: usize) -> TestReplicaSet {
        TestReplicaSet::started_with(count, &[], |_| ())
    }

    /// Starts and initiates a replica set, with extra command-line arguments and a hook to edit the
    /// configuration.
    pub fn started_with(
        count: usize,
        args: &[&str],
        change: impl FnOnce(&mut Document),
    ) -> TestReplicaSet {
        let set = TestReplicaSet::uninitiated(count, args);
        set.initiate(change);
        // Wait until every member has been promoted to voter; until then the replica set cannot
        // tolerate losing a member.
        set.wait_for_state(0, "PRIMARY");
        set.wait_until_all_vote();
        set
    }

    /// Runs `replSetInitiate` with all processes as members. `change` may edit the configuration
    /// first.
    pub fn initiate(&self, change: impl FnOnce(&mut Document)) {
        let members: Vec<Document> = (0..)
            .zip(self.hosts())
            .map(|(id, host): (i32, String)| doc! { "_id": id, "host": host })
            .collect();
        // A long election timeout avoids spurious elections on a loaded machine. It does not delay
        // failover, since a dead process is detected by its refused connections.
        let settings = doc! { "electionTimeoutMillis": ELECTION_TIMEOUT_MILLIS };
        let mut config = doc! { "_id": SET_NAME, "members": members, "settings": settings };
        change(&mut config);
        self.admin(0, doc! { "replSetInitiate": config });
    }

    /// Starts another process with `--replSet`, without adding it to the configuration.
    pub fn add_started(&mut self, args: &[&str]) -> usize {
        let args: Vec<&str> = [&["--replSet", SET_NAME], args].concat();
        self.add_launched(free_port(), &args)
    }

    pub fn add_launched(&mut self, port: u16, args: &[&str]) -> usize {
        let slot = self.members.len();
        let data = self._directory.path().join(format!("node{slot}"));
        std::fs::create_dir_all(&data).expect("a directory for a member");
        let launch = DaemonLaunch::bare(&[
            "--bind_ip",
            "127.0.0.1",
            "--nounixsocket",
            "--port",
            &port.to_string(),
        ])
        .with(&[Path::new("--dbpath"), &data])
        .with(args)
        .variables(&self.environment);
        let daemon = Some(launch.start());
        let extra_args = Vec::new();
        self.members.push(MemberProcess {
            port,
            data,
            launch,
            extra_args,
            daemon,
            is_paused: false,
        });
        slot
    }

    pub fn count(&self) -> usize {
        self.members.len()
    }

    pub fn host(&self, slot: usize) -> String {
        format!("127.0.0.1:{}", self.members[slot].port)
    }

    pub fn hosts(&self) -> Vec<String> {
        (0..self.count()).map(|slot| self.host(slot)).collect()
    }

    pub fn data(&self, slot: usize) -> &Path {
        &self.members[slot].data
    }

    pub fn launch(&self, slot: usize) -> DaemonLaunch {
        self.members[slot].launch.clone()
    }

    pub fn daemon(&self, slot: usize) -> &Daemon {
        self.members[slot].daemon.as_ref().expect("the member is running")
    }

    pub fn connect(&self, slot: usize) -> Connection {
        let deadline = Instant::now() + HANG_TIMEOUT;
        let opened = Connection::open_with(self.members[slot].port, self.tls.as_ref());
        let mut connection = opened.expect("the server accepts");
        while let Some(Err(rejection)) = self.login.map(|login| connection.log_in(login)) {
            // A new user may not have replicated to this secondary yet.
            assert!(
                Instant::now() < deadline,
                "failed to authenticate to {}: {rejection:?}",
                self.host(slot)
            );
            std::thread::sleep(Duration::from_millis(100));
        }
        connection
    }

    /// Authenticates all later connections with `login`.
    pub fn log_in(&mut self, login: TestLogin) {
        self.login = Some(login);
    }

    /// Sets environment variables for the members that are added later.
    pub fn set_environment(&mut self, environment: Vec<(&'static str, String)>) {
        self.environment = environment;
    }

    /// Uses TLS for all later connections.
    pub fn encrypt(&mut self, tls: Arc<ClientConfig>) {
        self.tls = Some(tls);
    }

    /// Replaces a member's extra arguments, effective from its next start.
    pub fn set_extra_args(&mut self, slot: usize, args: &[String]) {
        self.members[slot].extra_args = args.to_vec();
    }

    pub fn admin(&self, slot: usize, command: Document) -> Document {
        self.connect(slot).ok("admin", command)
    }

    pub fn running(&self) -> Vec<usize> {
        let is_running = |slot: &MemberProcess| slot.daemon.is_some() && !slot.is_paused;
        (0..self.count()).filter(|slot| is_running(&self.members[*slot])).collect()
    }

    pub fn kill(&mut self, slot: usize) {
        if let Some(daemon) = self.members[slot].daemon.take() {
            daemon.kill();
        }
    }

    /// Shuts a member down cleanly.
    pub fn stop(&mut self, slot: usize) -> FinishedProcess {
        let daemon = self.members[slot].daemon.take().expect("the member is running");
        daemon.signal(Signal::TERM);
        daemon.finish()
    }

    pub fn start(&mut self, slot: usize) {
        let slot = &mut self.members[slot];
        assert!(slot.daemon.is_none(), "the member is already running");
        slot.daemon = Some(slot.launch.clone().with(&slot.extra_args).start());
    }

    pub fn wipe(&mut self, slot: usize) {
        assert!(self.members[slot].daemon.is_none(), "the member is still running");
        std::fs::remove_dir_all(self.data(slot)).expect("the data directory is removed");
        std::fs::create_dir(self.data(slot)).expect("an empty directory");
    }

    pub fn pause(&mut self, slot: usize) {
        self.daemon(slot).pause();
        self.members[slot].is_paused = true;
    }

    pub fn resume(&mut self, slot: usize) {
        self.daemon(slot).signal(Signal::CONT);
        self.members[slot].is_paused = false;
    }

    pub fn hello(&self, slot: usize) -> Document {
        self.admin(slot, doc! { "hello": 1 })
    }

    pub fn state(&self, slot: usize) -> String {
        let reply = self.connect(slot).reply("admin", doc! { "replSetGetStatus": 1 });
        let members = reply.get_array("members").ok();
        let own = members.and_then(|members| {
            let members = members.iter().filter_map(quire_bson::Bson::as_document);
            members.into_iter().find(|member| member.get_bool("self").unwrap_or(false)).cloned()
        });
        match own {
            Some(own) => own.get_str("stateStr").unwrap_or("no state").to_owned(),
            None => match failure(&reply) {
                Some((code, _)) => format!("error {code}"),
                None => "not a member".to_owned(),
            },
        }
    }

    /// Polls until the closure returns a value. Panics on timeout.
    pub fn wait_for<T>(&self, what: &str, mut ask: impl FnMut(&TestReplicaSet) -> Option<T>) -> T {
        let deadline = Instant::now() + HANG_TIMEOUT;
        loop {
            if let Some(answer) = ask(self) {
                return answer;
            }
            if Instant::now() > deadline {
                let states = self.running().into_iter().map(|slot| self.state(slot));
                panic!(
                    "timed out waiting for: {what}; member states {:?}",
                    states.collect::<Vec<_>>()
                );
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Polls until the condition holds. Panics on timeout.
    pub fn wait_until(&self, what: &str, mut holds: impl FnMut(&TestReplicaSet) -> bool) {
        self.wait_for(what, |set| holds(set).then_some(()));
    }

    pub fn wait_for_state(&self, slot: usize, state: &str) {
        self.wait_until(&format!("{} is {state}", self.host(slot)), |set| set.state(slot) == state);
    }

    /// Waits for a writable primary and returns its member index.
    pub fn primary(&self) -> usize {
        let leads = |set: &TestReplicaSet, slot: usize| {
            set.hello(slot).get_bool("isWritablePrimary").unwrap_or(false)
        };
        self.wait_for("a primary", |set| set.running().into_iter().find(|slot| leads(set, *slot)))
    }

    pub fn secondaries(&self) -> Vec<usize> {
        let primary = self.primary();
        self.running().into_iter().filter(|slot| *slot != primary).collect()
    }

    /// Waits until there is a primary and all other running members are voting secondaries.
    pub fn wait_until_healthy(&self) -> usize {
        let primary = self.primary();
        self.wait_until("all others are secondaries", |set| {
            set.running().into_iter().all(|slot| {
                slot == primary || set.hello(slot).get_bool("secondary").unwrap_or(false)
            })
        });
        self.wait_until_all_vote();
        self.primary()
    }

    /// Waits until every running member sees as many Raft voters as the configuration has voting
    /// members, so that all agree on the size of a majority.
    pub fn wait_until_all_vote(&self) {
        let ask = |set: &TestReplicaSet, slot: usize, command: &str| {
            let command = doc! { command: 1 };
            set.connect(slot).reply("admin", command)
        };
        let configured_voters = |reply: &Document| {
            let members = reply.get_document("config").ok()?.get_array("members").ok()?;
            let members = members.iter().filter_map(quire_bson::Bson::as_document);
            Some(members.filter(|member| member.get_i32("votes").ok() == Some(1)).count())
        };
        self.wait_until("all members count all configured voters", |set| {
            set.running().into_iter().all(|slot| {
                let status = ask(set, slot, "replSetGetStatus");
                let voters = status.get_document("quire").and_then(|own| own.get_array("voters"));
                let counted = voters.map(Vec::len).ok();
                counted.is_some()
                    && counted == configured_voters(&ask(set, slot, "replSetGetConfig"))
            })
        });
    }

    pub fn config(&self, slot: usize) -> Document {
        let reply = self.admin(slot, doc! { "replSetGetConfig": 1 });
        reply.get_document("config").expect("a configuration").clone()
    }

    pub fn reconfigure(&self, slot: usize, change: impl FnOnce(&mut Document)) -> Document {
        let mut config = self.config(slot);
        let version = config.get_i32("version").expect("a version");
        config.insert("version", version + 1);
        change(&mut config);
        self.connect(slot).reply("admin", doc! { "replSetReconfig": config })
    }

    pub fn insert(&self, slot: usize, ids: std::ops::Range<i32>, w: i32) {
        let documents: Vec<Document> = ids.map(|id| doc! { "_id": id }).collect();
        let concern = doc! { "w": w, "wtimeout": 60_000 };
        let command = doc! { "insert": "kept", "documents": documents, "writeConcern": concern };
        self.connect(slot).ok("test", command);
    }

    pub fn count_on(&self, slot: usize) -> i32 {
        let command = doc! {
            "count": "kept", "$readPreference": { "mode": "secondaryPreferred" },
        };
        let reply = self.connect(slot).reply("test", command);
        reply.get_i32("n").unwrap_or(-1)
    }

    pub fn wait_for_count(&self, slot: usize, count: i32) {
        self.wait_until(&format!("{} has {count} documents", self.host(slot)), |set| {
            set.count_on(slot) == count
        });
    }
}

pub fn members_of(config: &Document) -> Vec<Document> {
    let members = config.get_array("members").expect("members");
    members.iter().map(|member| member.as_document().expect("a member").clone()).collect()
}

/// Returns an unused port that no other test in this process has been given.
pub fn free_port() -> u16 {
    use std::sync::atomic::{AtomicU16, Ordering};
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let span = PORTS.end - PORTS.start;
    // Start the port search at a process-specific offset, to avoid colliding with other test
    // processes.
    let first = u16::try_from(std::process::id() * 97 % u32::from(span)).unwrap_or(0);
    for _ in 0..span {
        let slot = first.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % span;
        let port = PORTS.start + slot;
        if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return port;
        }
    }
    panic!("no free port")
}
