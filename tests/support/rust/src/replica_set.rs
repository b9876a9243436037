//! A test replica set of real `quired` processes.
//!
//! Members are identified by a zero-based index (`slot`). Members that are down or paused are never
//! queried.

mod metrics;

use crate::connection::{Connection, failure};
use crate::daemon::{Daemon, DaemonLaunch, FinishedProcess};
use crate::login::TestLogin;
use crate::{HANG_TIMEOUT, ReservedPort, RestartableServer, binary, eventually, scratch_directory};
use quire_bson::{Document, doc};
use rustls::ClientConfig;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const ELECTION_TIMEOUT_MILLIS: i32 = 3_000;

pub const SET_NAME: &str = "rs0";

/// A set of server processes that form, or will form, one replica set.
pub struct TestReplicaSet {
    members: Vec<RestartableServer>,
    tls: Option<Arc<ClientConfig>>,
    login: Option<TestLogin>,
    /// The program, arguments and environment that new members have in common.
    launch: DaemonLaunch,
    /// Declared last, so that it is removed after the members are killed.
    directory: TempDir,
}

impl TestReplicaSet {
    /// Creates a set without members. They will run `launch`, with their data under `parent`.
    pub fn empty(launch: DaemonLaunch, parent: &Path) -> TestReplicaSet {
        let directory = scratch_directory(parent, "set").expect("a temporary directory");
        TestReplicaSet { members: Vec::new(), tls: None, login: None, launch, directory }
    }

    /// Starts `count` processes of the server under test with `--replSet`.
    pub fn uninitiated(count: usize, args: &[&str]) -> TestReplicaSet {
        let mut set = TestReplicaSet::empty(DaemonLaunch::of(&binary()), &std::env::temp_dir());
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
        self.add_launched(ReservedPort::any(), &args)
    }

    /// Starts another process with only the given arguments, and returns its slot.
    pub fn add_launched(&mut self, port: ReservedPort, args: &[&str]) -> usize {
        let slot = self.members.len();
        let data = self.directory.path().join(format!("node{slot}"));
        let launch = self.launch.clone().with(args);

        self.members.push(RestartableServer::new(&launch, port, data));
        self.start(slot);
        slot
    }

    pub fn member(&self, slot: usize) -> &RestartableServer {
        &self.members[slot]
    }

    pub fn member_mut(&mut self, slot: usize) -> &mut RestartableServer {
        &mut self.members[slot]
    }

    pub fn count(&self) -> usize {
        self.members.len()
    }

    pub fn host(&self, slot: usize) -> String {
        self.members[slot].address().to_string()
    }

    pub fn hosts(&self) -> Vec<String> {
        (0..self.count()).map(|slot| self.host(slot)).collect()
    }

    pub fn data(&self, slot: usize) -> &Path {
        self.members[slot].data()
    }

    pub fn launch(&self, slot: usize) -> DaemonLaunch {
        self.members[slot].launch()
    }

    pub fn daemon(&self, slot: usize) -> &Daemon {
        self.members[slot].daemon()
    }

    pub fn connect(&self, slot: usize) -> Connection {
        let opened = Connection::open_with(self.members[slot].address().port(), self.tls.as_ref());
        let mut connection = opened.expect("the server accepts");

        // A new user may not have replicated to this secondary yet.
        if let Some(login) = self.login {
            eventually(&format!("a login to {}", self.host(slot)), || {
                connection.log_in(login).map_err(|rejection| format!("{rejection:?}"))
            });
        }
        connection
    }

    /// Authenticates all later connections with `login`.
    pub fn log_in(&mut self, login: TestLogin) {
        self.login = Some(login);
    }

    /// Sets environment variables for the members that are added later.
    pub fn set_environment(&mut self, environment: Vec<(&'static str, String)>) {
        self.launch = self.launch.clone().variables(&environment);
    }

    /// Uses TLS for all later connections.
    pub fn encrypt(&mut self, tls: Arc<ClientConfig>) {
        self.tls = Some(tls);
    }

    /// Replaces a member's extra arguments, effective from its next start.
    pub fn set_extra_args(&mut self, slot: usize, args: &[String]) {
        self.members[slot].set_extra_args(args);
    }

    pub fn admin(&self, slot: usize, command: Document) -> Document {
        self.connect(slot).ok("admin", command)
    }

    pub fn running(&self) -> Vec<usize> {
        let is_running = |member: &RestartableServer| member.is_started() && !member.is_paused();
        (0..self.count()).filter(|slot| is_running(&self.members[*slot])).collect()
    }

    pub fn kill(&mut self, slot: usize) {
        self.members[slot].kill();
    }

    /// Shuts a member down cleanly.
    pub fn stop(&mut self, slot: usize) -> FinishedProcess {
        self.members[slot].stop()
    }

    pub fn start(&mut self, slot: usize) {
        self.members[slot].start().unwrap_or_else(|failure| panic!("{failure}"));
    }

    pub fn wipe(&mut self, slot: usize) {
        self.members[slot].wipe();
    }

    pub fn pause(&mut self, slot: usize) {
        self.members[slot].pause();
    }

    pub fn resume(&mut self, slot: usize) {
        self.members[slot].resume();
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
                if failure(&status).is_none() && !status.contains_key("quire") {
                    // The member is a `mongod`, whose initial members vote from the start.
                    return true;
                }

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
