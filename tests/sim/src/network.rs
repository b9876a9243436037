//! Simulated network with partitions and message delay, loss and duplication.

use crate::options::{Micros, RunOptions};
use crate::random::RunRandom;
use std::collections::BTreeSet;

pub struct RunNetwork {
    /// The blocked network links, as pairs of sender and receiver node index.
    cut: BTreeSet<(usize, usize)>,
    pub reliable: bool,
}

impl RunNetwork {
    pub fn reliable() -> RunNetwork {
        RunNetwork { cut: BTreeSet::new(), reliable: true }
    }

    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.contains(&(from, to))
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Partitions the nodes into two random groups, in one direction or both.
    pub fn split(&mut self, slots: usize, random: &mut RunRandom) -> &'static str {
        let side: Vec<bool> = (0..slots).map(|_| random.chance(500)).collect();
        let (there, back) = match random.below(4) {
            0 => (true, false),
            1 => (false, true),
            _ => (true, true),
        };
        for (from, one) in side.iter().enumerate() {
            for (to, other) in side.iter().enumerate() {
                if (*one && !*other && there) || (!*one && *other && back) {
                    self.cut.insert((from, to));
                }
            }
        }
        if there && back { "network partition" } else { "one-way network partition" }
    }

    /// Blocks a single link, in one direction or both.
    pub fn cut_one(&mut self, slots: usize, random: &mut RunRandom) {
        let random_slot = |random: &mut RunRandom| {
            usize::try_from(random.below(slots as u64)).unwrap_or_default()
        };
        let (one, other) = (random_slot(random), random_slot(random));
        self.cut.insert((one, other));
        if random.chance(500) {
            self.cut.insert((other, one));
        }
    }

    /// Returns one delay per delivery of a message: none if it is lost, two if it is duplicated.
    pub fn delays(&self, options: &RunOptions, random: &mut RunRandom) -> Vec<Micros> {
        let usual = |random: &mut RunRandom| 100 + random.below(options.delay);
        if self.reliable {
            return vec![usual(random)];
        }
        if random.chance(options.lost) {
            return Vec::new();
        }
        let copies = if random.chance(options.doubled) { 2 } else { 1 };
        let mut delay = || match random.chance(options.late) {
            true => random.below(options.delay_when_late),
            false => usual(random),
        };
        (0..copies).map(|_| delay()).collect()
    }
}
