//! Clients that write in transactions, interleaved step by step with other clients.

use crate::checks::SeenLists;
use crate::node::RunningNode;
use crate::primary::{Delay, TransferStep};
use crate::world::World;

/// Chance per thousand that a client pauses between steps during fault injection.
const HESITATES: u64 = 400;

impl World {
    /// Advances a client's transaction by one or more steps.
    pub fn ask_to_transfer(&mut self, client: usize, place: usize) {
        loop {
            let now = self.now;
            let Some(wanted) = self.clients[client].wanted() else { return };
            let node = &mut self.nodes[place];
            let seconds = node.seconds(now);
            let Some(RunningNode { member, primary, .. }) = &mut node.running else { return };
            match primary.go_on(member, seconds, wanted) {
                TransferStep::More => {}
                TransferStep::Committing(ticket, seen) => {
                    self.figures.transactions += 1;
                    self.figures.cut += u64::from(self.options.cuts);
                    self.clients[client].wait_for(place, ticket, now, seen);
                    return self.turn(place);
                }
                TransferStep::Done => {
                    // An earlier attempt committed, and its reads are no longer known.
                    self.checks.lock().acknowledged(wanted.0, member.term(), SeenLists::new());
                    return self.clients[client].finish();
                }
                TransferStep::Ended(delay) => {
                    self.figures.overtaken += u64::from(delay == Delay::Overtaken);
                    if primary.set_up(member, seconds).is_some() {
                        self.turn(place);
                    }
                    return;
                }
                TransferStep::Wrong(what) => return self.fail(what),
            }
            if !self.calm && self.random.chance(HESITATES) {
                return;
            }
        }
    }
}
