//! Fault injection: crashes, partitions, disk errors, clock skew, pauses and administrative
//! commands.

use crate::network::{LinkOutage, LinkTraffic};
use crate::node::RunNode;
use crate::options::{MILLI, Micros, RunOptions, TICK};
use crate::world::{Event, World};
use quire_consensus::{Candidacy, Member, Role};
use std::sync::atomic::Ordering;

type Kind = fn(&mut World, usize);
type Weight = fn(&RunOptions) -> u64;

/// Fault types and their weights.
const KINDS: [(Kind, Weight); 18] = [
    (World::lose_power, |options| options.crashes),
    (World::kill_process, |options| options.crashes / 2),
    (World::split, |options| options.partitions),
    (World::cut_one, |options| options.partitions / 2),
    (World::heal_network, |options| options.partitions),
    (World::interrupt_traffic, |options| options.link_outages),
    (World::fail_disk, |options| options.disks),
    (World::heal_disk, |options| options.disks),
    (World::change_clock, |options| options.clocks),
    (World::random_admin_command, |options| options.orders),
    (World::wipe, |options| options.wipes),
    (World::pause, |options| options.pauses),
    (World::lose_majority, |options| options.forces),
    (World::damage_log, |options| options.damages),
    (World::restore_copy, |options| options.restored_copies),
    (World::roll_back_machine, |options| options.restored_copies / 4),
    (World::forge, |options| options.forgeries),
    (World::begin_bucket_outage, |options| options.backup.map_or(0, |backup| backup.outages)),
];

impl World {
    pub fn inject_fault(&mut self) {
        if self.calm {
            return;
        }
        let pause = self.options.fault_interval;
        let pause = pause / 2 + self.random.below(pause);
        // Faults come in bursts, so that one strikes while another is being handled.
        let pause = if self.random.chance(300) { pause / 5 } else { pause };
        self.after(pause, Event::Fault);

        let weights = KINDS.map(|(_, weight)| weight(&self.options));
        let mut drawn = self.random.below(weights.iter().sum());
        let slot = self.choose_victim();
        for ((kind, _), weight) in KINDS.iter().zip(weights) {
            if drawn < weight {
                return kind(self, slot);
            }
            drawn -= weight;
        }
    }

    /// Chooses any node, or often a follower that has acknowledged entries that are not committed.
    fn choose_victim(&mut self) -> usize {
        let has_pending_promise = |node: &&RunNode| {
            let member = node.running.as_ref().map(|running| &running.member);
            member.is_some_and(|member| {
                member.view().role != Role::Leader && member.last() > member.committed()
            })
        };
        let slots: Vec<usize> =
            self.nodes.iter().filter(has_pending_promise).map(|node| node.slot).collect();

        match self.random.pick(&slots) {
            Some(&slot) if self.random.chance(500) => slot,
            _ => self.random_slot(),
        }
    }

    fn random_slot(&mut self) -> usize {
        usize::try_from(self.random.below(self.nodes.len() as u64)).unwrap_or_default()
    }

    fn lose_power(&mut self, slot: usize) {
        let power = self.random.next();
        if self.random.chance(100) {
            // Power failure on all nodes.
            for slot in 0..self.nodes.len() {
                self.crash(slot, Some(power ^ slot as u64));
            }
        } else {
            self.crash(slot, Some(power));
        }
    }

    fn kill_process(&mut self, slot: usize) {
        self.crash(slot, None);
    }

    fn split(&mut self, _: usize) {
        let what = self.network.split(self.nodes.len(), &mut self.random);
        self.log_event(|_| what.to_owned());
    }

    fn cut_one(&mut self, _: usize) {
        self.network.cut_one(self.nodes.len(), &mut self.random);
        self.log_event(|_| "a link is cut".to_owned());
    }

    /// Interrupts one kind of message on some of the incoming or outgoing links of one node.
    fn interrupt_traffic(&mut self, _: usize) {
        use LinkTraffic::{All, Entries, Heartbeats, Other, Votes};
        let kinds = [All, Entries, Entries, Entries, Heartbeats, Votes, Other];
        let traffic = *self.random.pick(&kinds).unwrap_or(&All);
        let slot = self.often_leader();
        let is_outgoing = self.random.chance(700);

        let mut others: Vec<usize> = (0..self.nodes.len()).filter(|other| *other != slot).collect();
        others.sort_by_cached_key(|_| self.random.next());
        let spared = *self.random.pick(&[0, 1, 1, 2, others.len() - 1]).unwrap_or(&0);

        let shortest = self.random.below(1_500 * MILLI);
        for other in others.into_iter().skip(spared) {
            let duration = shortest + self.random.below(1_000 * MILLI);
            match is_outgoing {
                true => self.interrupt_link(slot, other, traffic, duration),
                false => self.interrupt_link(other, slot, traffic, duration),
            }
        }
    }

    /// Schedules the start of a stopped node, to which one peer may be slow to reconnect.
    pub fn restart_after(&mut self, slot: usize, pause: Micros) {
        self.after(pause, Event::Start(slot));

        if self.options.link_outages > 0 && !self.calm && self.random.chance(700) {
            let peer = self.often_leader();
            let duration = pause + self.random.below(3_000 * MILLI);
            self.interrupt_link(peer, slot, LinkTraffic::All, duration);
        }
    }

    fn often_leader(&mut self) -> usize {
        let any = self.random_slot();
        self.leader().filter(|_| self.random.chance(600)).unwrap_or(any)
    }

    fn interrupt_link(&mut self, from: usize, to: usize, traffic: LinkTraffic, duration: Micros) {
        let buffers = self.random.chance(300);
        let outage = LinkOutage { from, to, traffic, until: self.now + duration, buffers };
        self.network.begin_outage(outage, self.now);

        self.log_event(|world| {
            let link = format!("{} to {}", world.nodes[from].id, world.nodes[to].id);
            format!("{link}: {traffic:?} interrupted for {} ms", duration / MILLI)
        });
    }

    fn heal_network(&mut self, _: usize) {
        self.network.heal();
        self.log_event(|_| "the network heals".to_owned());
    }

    fn fail_disk(&mut self, slot: usize) {
        let Some(running) = &self.nodes[slot].running else { return };
        if self.random.chance(150) {
            let nth = self.random.between(1, 40);
            running.log.failing_read.store(nth, Ordering::Relaxed);
            self.log_event(|world| format!("{}: a log read will fail", world.nodes[slot].id));
            return;
        }
        let what = self.nodes[slot].disk.fail(&mut self.random);
        self.log_event(|world| format!("{}: {what}", world.nodes[slot].id));
    }

    fn heal_disk(&mut self, slot: usize) {
        self.nodes[slot].disk.heal();
        if let Some(running) = &self.nodes[slot].running {
            running.log.failing_read.store(0, Ordering::Relaxed);
        }
        self.log_event(|world| format!("{}: disk faults cleared", world.nodes[slot].id));
    }

    fn change_clock(&mut self, slot: usize) {
        let jump = i64::try_from(self.random.below(7_200)).unwrap_or_default() - 3_600;
        let tick = TICK / 2 + self.random.below(2 * TICK);
        let node = &mut self.nodes[slot];
        node.clock_seconds = jump;
        node.tick = tick;
        self.log_event(|world| format!("{}: clock skewed by {jump} s", world.nodes[slot].id));
    }

    fn pause(&mut self, slot: usize) {
        let pause = self.random.below(4_000 * MILLI);
        let until = self.now + pause;
        let node = &mut self.nodes[slot];
        node.busy_until = node.busy_until.max(until);
        // The whole process pauses, including its heartbeat thread.
        node.stalled_view = None;
        self.log_event(|world| format!("{}: pauses", world.nodes[slot].id));
    }

    fn admin_command(&mut self, slot: usize, what: &str, admin_command: impl FnOnce(&mut Member)) {
        self.log_event(|world| format!("{}: {what}", world.nodes[slot].id));
        if self.run_or_crash(slot, |running| admin_command(&mut running.member)).is_some() {
            self.step_node(slot);
        }
    }

    fn random_admin_command(&mut self, slot: usize) {
        let other = self.random_slot();
        let to = self.nodes[other].id;
        match self.random.below(7) {
            0 => {
                let Some(leader) = self.leader() else { return };
                self.admin_command(leader, "transfers leadership", |member| member.transfer(to));
            }
            1 => {
                let Some(leader) = self.leader() else { return };
                self.admin_command(leader, "steps down", Member::resign);
            }
            2 => self.admin_command(slot, "starts an election", Member::campaign),
            // Start elections on several members at once, to provoke a split vote.
            3 => (0..self.nodes.len()).filter(|at| at % 2 == slot % 2).for_each(|at| {
                self.admin_command(at, "starts an election", Member::campaign);
            }),
            4 => self.admin_command(slot, "suspects that a peer is dead", |member| {
                member.peer_is_dead(to);
            }),
            5 => {
                let delay = u32::try_from(self.random.below(10)).unwrap_or_default();
                self.nodes[slot].delay_seconds = delay;
                self.admin_command(slot, "changes its apply delay", |member| {
                    member.set_delay(delay);
                });
            }
            _ => {
                let is_electable = self.random.chance(800);
                let delay_ticks = u32::try_from(self.random.below(30)).unwrap_or_default();
                let candidacy = Candidacy { is_electable, delay_ticks };
                self.nodes[slot].candidacy = candidacy;
                self.admin_command(slot, "changes its election priority", |member| {
                    member.set_candidacy(candidacy);
                });
            }
        }
    }
}
