//! Keeps unfinished TLS handshakes from filling the connection limit.
//!
//! An address can send handshakes faster than the server computes them, and close its sockets at once, so that no
//! firewall counts them. At the limit, a new connection therefore takes the place of the oldest handshake in the longest
//! queue (longest queue drop). That must leave the queues more equal than before. Otherwise connections could keep
//! displacing each other, and none would finish.

use parking_lot::Mutex;
use quire_memory::Tenant;
use quire_transport::tls::address_queue;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use tokio::sync::oneshot;

/// The handshakes that other connections may displace.
#[derive(Default)]
pub struct PendingHandshakes(Mutex<Queues>);

#[derive(Default)]
struct Queues {
    next_number: u64,
    /// Each queue's handshakes in order of arrival. Dropping a sender displaces its handshake.
    by_address: HashMap<Tenant, BTreeMap<u64, oneshot::Sender<()>>>,
}

/// An entry of [`PendingHandshakes`], which is removed on drop.
struct Registration<'a> {
    handshakes: &'a PendingHandshakes,
    queue: Tenant,
    number: u64,
}

impl PendingHandshakes {
    /// Runs `handshake`. Returns `None` if the connection has lost its place, and must be closed.
    pub(crate) async fn run<T>(
        &self,
        address: IpAddr,
        handshake: impl Future<Output = T>,
    ) -> Option<T> {
        let (sender, displaced) = oneshot::channel();
        let registration = self.register(address, sender);

        let outcome = tokio::select! {
            outcome = handshake => outcome,
            _ = displaced => return None,
        };
        let keeps_place = registration.remove();
        keeps_place.then_some(outcome)
    }

    fn register(&self, address: IpAddr, sender: oneshot::Sender<()>) -> Registration<'_> {
        let queue = address_queue(Some(address));
        let mut queues = self.0.lock();
        let number = queues.next_number;
        queues.next_number += 1;
        queues.by_address.entry(queue).or_default().insert(number, sender);
        Registration { handshakes: self, queue, number }
    }

    /// Ends a handshake in favour of a new connection from `address`. Returns false unless another queue is longer than
    /// its own by at least two.
    pub(crate) fn displace_for(&self, address: IpAddr) -> bool {
        let mut queues = self.0.lock();
        let own_queue = queues.by_address.get(&address_queue(Some(address)));
        let own_length = own_queue.map_or(0, BTreeMap::len);

        match queues.by_address.values_mut().max_by_key(|queue| queue.len()) {
            Some(longest) if longest.len() >= own_length + 2 => {
                longest.pop_first();
                true
            }
            _ => false,
        }
    }
}

impl Registration<'_> {
    /// Returns false if the entry had already been removed.
    fn remove(&self) -> bool {
        let mut queues = self.handshakes.0.lock();
        let queue = queues.by_address.get_mut(&self.queue);
        queue.and_then(|queue| queue.remove(&self.number)).is_some()
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.remove();
    }
}

#[cfg(test)]
mod tests {
    use super::PendingHandshakes;
    use std::future::pending;
    use std::net::IpAddr;
    use std::task::{Context, Poll, Waker};

    #[test]
    fn oldest_handshake_of_the_longest_queue_is_displaced() {
        let [flooder, bystander, newcomer] = [1, 2, 3].map(|host| IpAddr::from([10, 0, 0, host]));
        let handshakes = PendingHandshakes::default();
        let mut running = [bystander, flooder, flooder]
            .map(|address| Box::pin(handshakes.run(address, pending::<()>())));
        let mut context = Context::from_waker(Waker::noop());
        let mut poll_all =
            || running.each_mut().map(|handshake| handshake.as_mut().poll(&mut context));
        assert_eq!(poll_all(), [Poll::Pending; 3]);

        assert!(!handshakes.displace_for(flooder));
        assert!(!handshakes.displace_for(bystander));
        assert!(handshakes.displace_for(newcomer));
        assert!(!handshakes.displace_for(newcomer), "an address's only handshake keeps its place");
        assert_eq!(poll_all(), [Poll::Pending, Poll::Ready(None), Poll::Pending]);

        drop(running);
        assert!(handshakes.0.lock().by_address.values().all(|queue| queue.is_empty()));
    }
}
