//! The threads that perform the TLS handshakes of incoming connections.
//!
//! A handshake costs as much as hundreds of small requests, needs no authentication, and cannot be interrupted. It
//! therefore runs on none of the threads that serve requests, and the kernel shares the CPUs between the two kinds.
//!
//! Each step of a handshake needs a permit of its [`HandshakeLane`], for which source addresses take turns. The pool has
//! more threads than permits, so a new handshake joins its queue at once, whatever the others are computing.

use quire_memory::{FairSemaphore, MemoryAccount, PermitDuration, Tenant};
use quire_request::client::RemoteEnd;
use quire_tasks::cpu_stalls;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};
use std::{io, thread};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::task::AbortOnDropHandle;

/// After waiting this long for a permit, a handshake ends if its client has left. Without a wait, it reads what the
/// client sent last, which may be an alert that explains the failure.
const LONG_WAIT: Duration = Duration::from_millis(100);

/// A class of connections whose handshakes never wait for those of another class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeLane {
    Client,
    /// Connections from the address of a replica set member.
    Member,
    /// The HTTP port, which serves the health checks.
    Http,
}

/// The client's side of a handshake.
pub struct HandshakePeer {
    pub lane: HandshakeLane,
    /// `None` for a Unix socket.
    pub address: Option<IpAddr>,
    pub remote_end: Arc<dyn RemoteEnd>,
    /// The connection's account, which is charged what the TLS library allocates.
    pub memory: MemoryAccount,
}

pub(super) struct HandshakePool {
    /// `None` only while the pool is being dropped.
    runtime: Option<Runtime>,
    handle: Handle,
    client_permits: FairSemaphore,
    member_permits: FairSemaphore,
    http_permits: FairSemaphore,
}

impl HandshakePool {
    /// Starts a pool in which clients may use half of the CPUs, and each other lane may use one.
    pub(super) fn start() -> io::Result<HandshakePool> {
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        HandshakePool::with_client_permits(cpus.div_ceil(2))
    }

    fn with_client_permits(client_permits: usize) -> io::Result<HandshakePool> {
        // One thread for each of the two other lanes, and one that is free to queue new handshakes.
        let threads = client_permits + 3;
        let runtime =
            Builder::new_multi_thread().thread_name("tls").worker_threads(threads).build()?;

        let permits = |count| FairSemaphore::new(count, PermitDuration::TimeSlice);
        Ok(HandshakePool {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
            client_permits: permits(client_permits),
            member_permits: permits(1),
            http_permits: permits(1),
        })
    }

    /// Runs `handshake` on the pool's threads, which have no timers. Dropping the returned future cancels it.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        peer: HandshakePeer,
        handshake: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        let permits = match peer.lane {
            HandshakeLane::Client => self.client_permits.clone(),
            HandshakeLane::Member => self.member_permits.clone(),
            HandshakeLane::Http => self.http_permits.clone(),
        };

        let steps = Box::pin(run_steps(permits, peer, handshake));
        let task = match cpu_stalls::current_activity() {
            Some(activity) => self.handle.spawn(cpu_stalls::watch_task(activity, steps)),
            None => self.handle.spawn(steps),
        };
        AbortOnDropHandle::new(task).await?
    }
}

impl Drop for HandshakePool {
    fn drop(&mut self) {
        // The dropping thread may not be allowed to block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Polls `handshake` with a permit each time that it is woken. It holds none while it waits for the client.
async fn run_steps<T>(
    permits: FairSemaphore,
    peer: HandshakePeer,
    handshake: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let queue = address_queue(peer.address);
    let mut handshake = pin!(handshake);
    let mut waiting = Some((permits.acquire(queue), Instant::now()));

    poll_fn(|cx| {
        // Later steps overtake the address's new handshakes. Otherwise an overload would start many and finish none.
        let (pending, since) =
            waiting.get_or_insert_with(|| (permits.acquire_first(queue), Instant::now()));
        let _permit = ready!(Pin::new(pending).poll(cx));
        let has_waited_long = since.elapsed() >= LONG_WAIT;
        waiting = None;

        if has_waited_long && peer.remote_end.has_hung_up() {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        peer.memory.enter(|| handshake.as_mut().poll(cx))
    })
    .await
}

/// Returns the queue in which the handshakes from an address wait.
pub fn address_queue(address: Option<IpAddr>) -> Tenant {
    address.map_or(Tenant::CONNECTING, |address| Tenant::CONNECTING.at_address(address))
}

#[cfg(test)]
pub(super) mod tests;
