//! How much of the machine handshakes may take.
//!
//! Owns that whoever opens connection after connection does not keep those waiting that are served: a
//! handshake computes as much as hundreds of small requests, and anybody may ask for one. Members have turns of their
//! own: one that was cut off must get in again, however many strangers wait.

use parking_lot::RwLock;
use std::collections::HashSet;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::thread;
use tokio::sync::Semaphore;

/// More addresses than the members of a set have. Those that are theirs are noted again.
const KNOWN_MAX: usize = 256;

/// Turns for members, who are known by their addresses, and for everybody else.
#[derive(Default)]
pub(super) struct HandshakeLanes {
    members: HandshakePace,
    others: HandshakePace,
    known: RwLock<HashSet<IpAddr>>,
}

impl HandshakeLanes {
    /// A member was reached at this address.
    pub(super) fn note_member(&self, address: IpAddr) {
        let mut known = self.known.write();
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        known.insert(address.to_canonical());
    }

    /// The turns for whoever calls from there.
    pub(super) fn of(&self, caller: Option<IpAddr>) -> &HandshakePace {
        let is_known = |caller: IpAddr| self.known.read().contains(&caller.to_canonical());
        if caller.is_some_and(is_known) { &self.members } else { &self.others }
    }
}

/// Turns for computing.
#[derive(Clone)]
pub(super) struct HandshakePace(Arc<Semaphore>);

impl Default for HandshakePace {
    /// Half of the threads that serve connections, and one at least.
    fn default() -> HandshakePace {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        HandshakePace(Arc::new(Semaphore::new((processors / 2).max(1))))
    }
}

impl HandshakePace {
    /// Does the work in turns, and takes none while it waits for the other end.
    pub(super) async fn keep<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            // Nobody closes it.
            let turn = self.0.acquire().await;
            let step = std::future::poll_fn(|cx| Poll::Ready(work.as_mut().poll(cx))).await;
            drop(turn);
            match step {
                Poll::Ready(done) => return done,
                Poll::Pending => woken().await,
            }
        }
    }
}

/// Completes when the task is woken, by whatever its work has asked to be.
async fn woken() {
    let mut is_asleep = false;
    std::future::poll_fn(|_| {
        if std::mem::replace(&mut is_asleep, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use super::{HandshakeLanes, HandshakePace};
    use std::net::{IpAddr, Ipv4Addr};
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::sync::Semaphore;

    #[tokio::test]
    async fn a_member_does_not_wait_behind_strangers() {
        let lanes = HandshakeLanes::default();
        let [member, stranger] = [1, 2].map(|last| IpAddr::from(Ipv4Addr::new(10, 0, 0, last)));
        lanes.note_member(member);
        let turns = u32::try_from(lanes.others.0.available_permits()).unwrap();
        let _taken = lanes.others.0.acquire_many(turns).await.unwrap();
        assert_eq!(lanes.of(Some(member)).keep(async { 7 }).await, 7);
        for caller in [Some(stranger), None] {
            let waiting = lanes.of(caller).keep(async { 7 });
            assert!(tokio::time::timeout(Duration::from_millis(5), waiting).await.is_err());
        }
    }

    #[tokio::test]
    async fn who_waits_for_the_other_end_keeps_nobody_from_a_turn() {
        let pace = HandshakePace(Arc::new(Semaphore::new(1)));
        let (pace, other) = (pace.clone(), pace);
        let silent = tokio::spawn(async move { other.keep(std::future::pending::<()>()).await });
        tokio::task::yield_now().await;
        let slow = tokio::time::sleep(Duration::from_millis(5));
        assert_eq!(
            pace.keep(async {
                slow.await;
                7
            })
            .await,
            7
        );
        silent.abort();
    }
}
