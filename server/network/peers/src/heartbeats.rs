//! The dedicated link for heartbeats and votes, and the thread that serves both of its ends.
//!
//! Liveness messages must not queue behind megabytes of log entries or wait for the threads that
//! serve clients. The main link remains responsible for detecting a dead peer, and carries all
//! messages while the heartbeat link is down.

use crate::dial::{DialError, HostResolver, MemberStream};
use crate::handshake::{self, HandshakeParams};
use crate::hello::Purpose;
use crate::link_nonces::LinkNonceGuard;
use crate::links::LinksShared;
use crate::outgoing::transmit;
use crate::registry::Peer;
use quire_failpoints::TrafficDirection;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::task::AbortOnDropHandle;

/// A thread dedicated to heartbeat links. It never waits for disk I/O.
pub(crate) struct HeartbeatThread {
    runtime: Option<Runtime>,
    /// The runtime that serves client connections. Heartbeats run on it if their dedicated thread
    /// could not be started.
    fallback: Handle,
}

impl HeartbeatThread {
    pub(crate) fn start(fallback: Handle) -> HeartbeatThread {
        let started =
            Builder::new_multi_thread().worker_threads(1).thread_name("peers").enable_all().build();
        let warn = |error: &io::Error| {
            tracing::warn!(
                target: "REPL",
                id = 7_100_090,
                error = %error,
                "Failed to start the heartbeat thread; heartbeats will share the client threads"
            );
        };
        HeartbeatThread { runtime: started.inspect_err(warn).ok(), fallback }
    }

    fn handle(&self) -> &Handle {
        self.runtime.as_ref().map_or(&self.fallback, Runtime::handle)
    }

    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> AbortOnDropHandle<T> {
        AbortOnDropHandle::new(self.handle().spawn(work))
    }
}

impl Drop for HeartbeatThread {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Do not wait for the runtime to stop: its tasks ended with their connections, and the
            // dropping thread may not be allowed to block.
            runtime.shutdown_background();
        }
    }
}

/// Maintains the heartbeat link to `peer`, reconnecting with backoff, until the task is aborted.
pub(crate) async fn run(shared: Arc<LinksShared>, peer: Arc<Peer>) {
    let timing = shared.timing;
    let mut backoff = timing.backoff_min;
    let mut name = HostResolver::of(&peer.host);
    loop {
        if let Ok((stream, opened)) = open(&shared, &peer, &mut name).await {
            let since = Instant::now();
            peer.has_heartbeat_link.store(true, Ordering::Relaxed);
            // Ignore errors on the heartbeat connection: if the peer is down, the main connection
            // reports it.
            let _ = transmit(&shared, &peer, &peer.heartbeats, stream).await;
            peer.has_heartbeat_link.store(false, Ordering::Relaxed);
            drop(opened);
            if since.elapsed() >= timing.backoff_max {
                backoff = timing.backoff_min;
            }
        }
        peer.heartbeats.clear();
        tokio::time::sleep(backoff).await;
        backoff = backoff.saturating_mul(2).min(timing.backoff_max);
    }
}

async fn open(
    shared: &LinksShared,
    peer: &Peer,
    name: &mut HostResolver,
) -> Result<(MemberStream, LinkNonceGuard), DialError> {
    if shared.faults.cut(TrafficDirection::Out, &peer.host) {
        return Err(DialError::cut());
    }
    let mut stream = shared.connect_peer(name, &shared.timing).await?;
    let us = (&shared.identity, shared.host());
    let call = HandshakeParams::new(Purpose::Heartbeats, Some(peer.node))?;
    let opened = shared.openings.register(call.nonce);
    handshake::initiate(&mut stream, us, call, &shared.timing).await?;
    Ok((stream, opened))
}
