//! Liveness checks for the recovery phase after fault injection stops.
//!
//! The replica set must elect one leader, serve reads and writes, and converge on one state, each
//! within a deadline.

use crate::lists::read_lists;
use crate::node::RunningNode;
use crate::node_ids::slot_of;
use crate::options::{ELECTION_TIMEOUT, TICK};
use crate::world::World;
use quire_consensus::{Candidacy, Role};
use quire_log::{LogStore, StateMachine};

/// Deadlines for serving all clients and for converging, in multiples of the election timeout.
const SERVED_WITHIN: u64 = 20;
const CONVERGED_WITHIN: u64 = 40;

impl World {
    pub fn recover(&mut self) {
        self.log_event(|_| "fault injection stopped".to_owned());
        self.calm = true;
        self.network.heal();
        self.network.reliable = true;
        for index in 0..self.nodes.len() {
            let node = &mut self.nodes[index];
            node.disk.heal();
            node.candidacy = Candidacy::default();
            node.delay_seconds = 0;
            node.tick = TICK;
            if let Some(running) = &mut node.running {
                running.member.set_candidacy(Candidacy::default());
                running.member.set_delay(0);
                running.log.failing_read.store(0, std::sync::atomic::Ordering::Relaxed);
            }
            self.start(index);
        }
        let finished: Vec<u64> = self.clients.iter().map(|client| client.finished).collect();
        let end = self.now + SERVED_WITHIN * ELECTION_TIMEOUT;
        let served = self.until(end, |world| {
            let more = world.clients.iter().zip(&finished).all(|(now, then)| now.finished > *then);
            more && world.has_one_leader()
        });
        if !served {
            return self
                .fail(format!("clients were not served after recovery: {}", self.describe()));
        }
        self.closing = true;
        let end = self.now + CONVERGED_WITHIN * ELECTION_TIMEOUT;
        let equal = self.until(end, |world| {
            world.clients.iter().all(crate::clients::RunClient::is_idle) && world.has_converged()
        });
        if !equal {
            return self.fail(format!(
                "members did not converge (some have not applied everything): {}",
                self.describe()
            ));
        }
        self.log_event(|_| "all members converged".to_owned());
        self.final_checks();
        if self.options.has_tiering {
            let verdict = self.tiering.check_no_leaks(&self.nodes);
            self.checks.lock().note(verdict);
        }
        if self.options.backup.is_some() {
            self.check_backup_heals();
        }
    }

    fn has_one_leader(&self) -> bool {
        let running = self.nodes.iter().filter_map(|node| node.running.as_ref());
        let leaders = running.filter(|running| running.member.view().role == Role::Leader);
        let settled = self.leader().and_then(|index| self.membership(index));
        leaders.count() == 1
            && settled.is_some_and(|members| {
                // An old majority can elect a leader before it hears of a forced reconfiguration.
                members.incarnation >= self.stats.forced
                    && !members.is_joint()
                    && !members.members().any(|id| self.is_retired(id))
            })
    }

    fn has_converged(&self) -> bool {
        let Some(leader) = self.leader() else { return false };
        let Some(members) = self.membership(leader) else { return false };
        let Some(last) = self.nodes[leader].running.as_ref().map(|r| r.log.last_index()) else {
            return false;
        };
        let leads = |running: &RunningNode| {
            let peers = running.member.view().peers.clone();
            peers.iter().all(|peer| peer.applied == last && peer.durable == last)
        };
        let has_rejoined = |id: &u64| !self.rejoining.contains(&slot_of(*id));
        self.has_one_leader()
            && members.learners.iter().all(has_rejoined)
            && self.nodes[leader].running.as_ref().is_some_and(leads)
            && self.nodes.iter().filter(|node| members.contains(node.id)).all(|node| {
                node.running.as_ref().is_some_and(|running| {
                    running.documents.applied().index == last && !running.member.view().partial
                })
            })
    }

    fn final_checks(&mut self) {
        let Some(leader) = self.leader() else { return };
        let Some(members) = self.membership(leader) else { return };
        let mut checks = self.checks.lock();
        for node in self.nodes.iter().filter(|node| members.contains(node.id)) {
            if let Some(running) = &node.running {
                checks.state(node.id, &running.documents);
                checks.audit(node.id, running.log.as_ref());
            }
        }
        if let Some(running) = &self.nodes[leader].running {
            let verdict = checks.history.check(&read_lists(&running.documents));
            checks.note(verdict);
        }
    }

    fn describe(&self) -> String {
        let mut lines = Vec::new();
        for node in &self.nodes {
            let Some(running) = &node.running else {
                lines.push(format!("{} is down", node.id));
                continue;
            };
            let view = running.member.view();
            lines.push(format!(
                "{} {:?} of {:?} in term {}, log {}..={}, committed {}, applied {}, partial {}, \
                 arriving {:?}, members {:?} {:?} {:?}, peers {:?}",
                node.id,
                view.role,
                view.leader,
                view.term,
                running.log.first_index(),
                running.log.last_index(),
                running.member.committed(),
                running.documents.applied().index,
                view.partial,
                view.installing,
                view.membership.voters,
                view.membership.outgoing,
                view.membership.learners,
                view.peers,
            ));
        }
        lines.join("\n  ")
    }
}
