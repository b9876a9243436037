//! Limits the CPU time used by concurrent TLS handshakes.
//!
//! A handshake costs as much as hundreds of small requests and needs no authentication, so a
//! connection flood could starve established clients. Source addresses take turns, so that a flood
//! from one does not keep the others from connecting. Members have their own permits.

use parking_lot::RwLock;
use quire_memory::{FairSemaphore, PermitDuration, Tenant};
use std::collections::HashSet;
use std::net::IpAddr;
use std::pin::pin;
use std::task::Poll;
use std::thread;
use tokio::task::yield_now;

/// Maximum number of member IP addresses remembered for prioritising TLS handshakes. The set is
/// cleared when full, and refilled as this server reconnects to members.
const MEMBER_ADDRESSES_MAX: usize = 256;

/// Separate handshake limiters for members, identified by IP address, and for all other clients.
#[derive(Default)]
pub(super) struct HandshakeLanes {
    members: HandshakeLimiter,
    others: HandshakeLimiter,
    /// For the HTTP port, whose health checks must not queue behind blocked client threads.
    pub(super) http: HandshakeLimiter,
    member_addresses: RwLock<HashSet<IpAddr>>,
}

impl HandshakeLanes {
    /// Records a member's IP address, so that its TLS handshakes use the limiter reserved for
    /// members.
    pub(super) fn register_member(&self, address: IpAddr) {
        let mut member_addresses = self.member_addresses.write();
        if member_addresses.len() >= MEMBER_ADDRESSES_MAX {
            member_addresses.clear();
        }
        member_addresses.insert(address.to_canonical());
    }

    pub(super) fn limiter_for(&self, caller: Option<IpAddr>) -> &HandshakeLimiter {
        let is_known =
            |caller: IpAddr| self.member_addresses.read().contains(&caller.to_canonical());
        if caller.is_some_and(is_known) { &self.members } else { &self.others }
    }
}

/// A semaphore that limits how many handshakes use the CPU at once.
#[derive(Clone)]
pub(super) struct HandshakeLimiter(FairSemaphore);

impl Default for HandshakeLimiter {
    /// Allows half as many concurrent handshakes as there are CPUs, and at least one.
    fn default() -> HandshakeLimiter {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        HandshakeLimiter::new((processors / 2).max(1))
    }
}

impl HandshakeLimiter {
    fn new(permits: usize) -> HandshakeLimiter {
        HandshakeLimiter(FairSemaphore::new(permits, PermitDuration::TimeSlice))
    }

    /// Runs `work`, holding a permit only while polling it and not while it waits for the peer.
    pub(super) async fn run<T>(&self, caller: Option<IpAddr>, work: impl Future<Output = T>) -> T {
        let queue = caller.map_or(Tenant::CONNECTING, |ip| Tenant::CONNECTING.at_address(ip));
        let mut work = pin!(work);
        loop {
            let permit = self.0.acquire(queue).await;

            // Each handshake wakes the next one on the same worker. A worker that never runs out of tasks
            // polls its sockets, and resumes the tasks that have yielded, only once in 61 steps.
            yield_now().await;

            let step = std::future::poll_fn(|cx| Poll::Ready(work.as_mut().poll(cx))).await;
            drop(permit);
            match step {
                Poll::Ready(done) => return done,
                Poll::Pending => woken().await,
            }
        }
    }
}

/// Returns `Pending` once, without registering a waker. The task resumes through the waker that the
/// handshake future has already registered.
async fn woken() {
    let mut is_asleep = false;
    std::future::poll_fn(|_| {
        if std::mem::replace(&mut is_asleep, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use super::{HandshakeLanes, HandshakeLimiter};
    use quire_memory::Tenant;
    use std::net::{IpAddr, Ipv4Addr};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;
    use tokio::task::yield_now;

    const FLOOD: usize = 200;

    fn address(last: u8) -> IpAddr {
        IpAddr::from(Ipv4Addr::new(10, 0, 0, last))
    }

    /// Queues handshakes from one address, and returns the number of those that have finished.
    async fn flood(limiter: &HandshakeLimiter) -> Arc<AtomicUsize> {
        let _blocking = limiter.0.acquire(Tenant::CONNECTING).await;
        let finished = Arc::new(AtomicUsize::new(0));
        for _ in 0..FLOOD {
            let limiter = limiter.clone();
            let finished = finished.clone();
            let handshake = async move { finished.fetch_add(1, Ordering::Relaxed) };
            tokio::spawn(async move { limiter.run(Some(address(1)), handshake).await });
            yield_now().await;
        }
        finished
    }

    #[tokio::test]
    async fn yielded_task_overtakes_queued_handshakes() {
        let limiter = HandshakeLimiter::new(1);
        let finished = flood(&limiter).await;

        let bystander = tokio::spawn(async move {
            while let before @ ..FLOOD = finished.load(Ordering::Relaxed) {
                yield_now().await;

                // Tokio resumes the tasks that have yielded in reverse order.
                let overtaken_by = finished.load(Ordering::Relaxed) - before;
                assert!(overtaken_by <= 2, "{overtaken_by} handshakes ran first");
            }
        });
        bystander.await.unwrap();
    }

    #[tokio::test]
    async fn addresses_take_turns() {
        let limiter = HandshakeLimiter::new(1);
        let finished = flood(&limiter).await;

        let handshake = async { finished.load(Ordering::Relaxed) };
        assert!(limiter.run(Some(address(2)), handshake).await <= 2);
    }

    #[tokio::test]
    async fn member_handshake_bypasses_client_queue() {
        let lanes = HandshakeLanes::default();
        let [member, client] = [1, 2].map(address);
        lanes.register_member(member);
        lanes.others.0.resize(0);

        assert_eq!(lanes.limiter_for(Some(member)).run(Some(member), async { 7 }).await, 7);
        for caller in [Some(client), None] {
            let waiting = lanes.limiter_for(caller).run(caller, async { 7 });
            assert!(tokio::time::timeout(Duration::from_millis(5), waiting).await.is_err());
        }
    }

    #[tokio::test]
    async fn waiting_handshake_holds_no_permit() {
        let limiter = HandshakeLimiter::new(1);
        let other = limiter.clone();
        let silent =
            tokio::spawn(async move { other.run(None, std::future::pending::<()>()).await });
        yield_now().await;

        limiter.run(None, tokio::time::sleep(Duration::from_millis(5))).await;
        silent.abort();
    }
}
