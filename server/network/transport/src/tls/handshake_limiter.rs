//! Limits the CPU time used by concurrent TLS handshakes.
//!
//! A handshake costs as much as hundreds of small requests and needs no authentication, so a
//! connection flood could starve established clients. Members have their own permits, so that they
//! can reconnect during a flood.

use parking_lot::RwLock;
use std::collections::HashSet;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::thread;
use tokio::sync::Semaphore;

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
pub(super) struct HandshakeLimiter(Arc<Semaphore>);

impl Default for HandshakeLimiter {
    /// Allows half as many concurrent handshakes as there are CPUs, and at least one.
    fn default() -> HandshakeLimiter {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        HandshakeLimiter(Arc::new(Semaphore::new((processors / 2).max(1))))
    }
}

impl HandshakeLimiter {
    /// Runs `work`, holding a permit only while polling it and not while it waits for the peer.
    pub(super) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            let permit = self.0.acquire().await;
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
    use std::net::{IpAddr, Ipv4Addr};
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::sync::Semaphore;

    #[tokio::test]
    async fn member_handshake_bypasses_client_queue() {
        let lanes = HandshakeLanes::default();
        let [member, client] = [1, 2].map(|last| IpAddr::from(Ipv4Addr::new(10, 0, 0, last)));
        lanes.register_member(member);
        let permits = u32::try_from(lanes.others.0.available_permits()).unwrap();
        let _taken = lanes.others.0.acquire_many(permits).await.unwrap();
        assert_eq!(lanes.limiter_for(Some(member)).run(async { 7 }).await, 7);
        for caller in [Some(client), None] {
            let waiting = lanes.limiter_for(caller).run(async { 7 });
            assert!(tokio::time::timeout(Duration::from_millis(5), waiting).await.is_err());
        }
    }

    #[tokio::test]
    async fn waiting_handshake_holds_no_permit() {
        let pace = HandshakeLimiter(Arc::new(Semaphore::new(1)));
        let (pace, other) = (pace.clone(), pace);
        let silent = tokio::spawn(async move { other.run(std::future::pending::<()>()).await });
        tokio::task::yield_now().await;
        let slow = tokio::time::sleep(Duration::from_millis(5));
        assert_eq!(
            pace.run(async {
                slow.await;
                7
            })
            .await,
            7
        );
        silent.abort();
    }
}
