//! Reads metrics and data hashes from replica set members.
//!
//! Metrics require the members to be started with an admin port.

use super::TestReplicaSet;
use crate::http::get;
use quire_bson::doc;
use std::net::SocketAddr;
use std::time::Duration;

/// The id of the server log message that reports the admin port's address.
const SERVING_ADMIN: i64 = 7_100_041;

/// How long the log must stay unchanged to count as quiescent.
const QUIET_PERIOD: Duration = Duration::from_millis(300);

impl TestReplicaSet {
    pub fn admin_address(&self, slot: usize) -> SocketAddr {
        let line = self.daemon(slot).logged(SERVING_ADMIN);
        let text = line.pointer("/attr/address").and_then(|a| a.as_str()).expect("an address");
        text.parse().expect("an address")
    }

    pub fn metric(&self, slot: usize, name: &str) -> i64 {
        let page = get(self.admin_address(slot), "GET", "/metrics").body;
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("no {name} in {page}"))
    }

    pub fn positions(&self, slot: usize) -> [i64; 3] {
        ["quire_log_last_index", "quire_log_committed_index", "quire_log_applied_index"]
            .map(|name| self.metric(slot, name))
    }

    /// Waits until all running members have applied the same log and it has stopped growing.
    /// Returns its last index.
    pub fn wait_until_quiescent(&self) -> i64 {
        let common = |set: &TestReplicaSet| {
            let running = set.running();
            let [last, ..] = set.positions(*running.first()?);
            running.iter().all(|slot| set.positions(*slot) == [last; 3]).then_some(last)
        };
        self.wait_for("the same log on all members", |set| {
            let before = common(set)?;
            std::thread::sleep(QUIET_PERIOD);
            common(set).filter(|after| *after == before)
        })
    }

    pub fn hash(&self, slot: usize) -> String {
        let reply = self.connect(slot).ok("test", doc! { "dbHash": 1 });
        reply.get_str("md5").expect("a hash").to_owned()
    }

    /// Waits until all running members have the same data.
    pub fn wait_until_equal(&self) {
        self.wait_until("equal hashes", |set| {
            let mut hashes: Vec<String> =
                set.running().into_iter().map(|slot| set.hash(slot)).collect();
            hashes.dedup();
            hashes.len() == 1
        });
    }
}
