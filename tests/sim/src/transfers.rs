//! Clients that write in transactions, interleaved step by step with other clients.

use crate::checks::SeenLists;
use crate::node::RunningNode;
use crate::primary::{Delay, TransferStep};
use crate::world::World;

/// Chance per thousand that a client pauses between steps during fault injection.
const PAUSE_CHANCE: u64 = 400;

impl World {
    /// Advances a client's transaction by one or more steps.
    pub fn request_transfer(&mut self, client: usize, slot: usize) {
        loop {
            let now = self.now;
            let Some(operation) = self.clients[client].current_operation() else { return };
            let node = &mut self.nodes[slot];
            let seconds = node.seconds(now);
            let Some(RunningNode { member, primary, .. }) = &mut node.running else { return };
            match primary.advance(member, seconds, operation) {
                TransferStep::More => {}
                TransferStep::Committing(ticket, seen) => {
                    self.stats.transactions += 1;
                    self.stats.split_transactions += u64::from(self.options.split_transactions);
                    self.clients[client].wait_for(slot, ticket, now, seen);
                    return self.step_node(slot);
                }
                TransferStep::Done => {
                    // An earlier attempt at this transaction committed. Record it as acknowledged,
                    // but with no reads, because what that attempt read is no longer known.
                    self.checks.lock().acknowledged(operation.0, member.term(), SeenLists::new());
                    return self.clients[client].finish();
                }
                TransferStep::Aborted(delay) => {
                    self.stats.write_conflicts += u64::from(delay == Delay::Conflict);
                    if primary.set_up(member, seconds).is_some() {
                        self.step_node(slot);
                    }
                    return;
                }
                TransferStep::Violation(what) => return self.fail(what),
            }
            if !self.calm && self.random.chance(PAUSE_CHANCE) {
                return;
            }
        }
    }
}
