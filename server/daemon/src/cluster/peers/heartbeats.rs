//! The link that heartbeats and votes have for themselves.
//!
//! Owns its task, and the thread on which both its ends are served. What keeps a set alive must wait
//! neither behind megabytes of entries, on the way or in a buffer, nor for the threads that serve
//! clients. It stands beside the first link, which looks after the member at the other end; while it is
//! away everything goes by that one.

use super::dial::{DialError, MemberStream, Name};
use super::handshake::{self, HandshakeCall};
use super::hello::Purpose;
use super::links::LinksShared;
use super::outgoing::transmit;
use super::registry::Peer;
use super::vetting::Opened;
use quire_failpoints::TrafficDirection;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::{AbortHandle, JoinHandle};

/// A thread that does nothing else and never waits for a disk.
pub(super) struct HeartbeatThread {
    runtime: Option<Runtime>,
    /// That of the clients, in its place if there is none to be had.
    otherwise: Handle,
}

impl HeartbeatThread {
    pub(super) fn start(otherwise: Handle) -> HeartbeatThread {
        let started =
            Builder::new_multi_thread().worker_threads(1).thread_name("peers").enable_all().build();
        let warn = |error: &io::Error| {
            tracing::warn!(
                target: "REPL",
                id = 7_100_090,
                error = %error,
                "There is no thread for heartbeats; they share those of clients"
            );
        };
        HeartbeatThread { runtime: started.inspect_err(warn).ok(), otherwise }
    }

    fn handle(&self) -> &Handle {
        self.runtime.as_ref().map_or(&self.otherwise, Runtime::handle)
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Guarded<T> {
        let task = self.handle().spawn(work);
        Guarded { abort: task.abort_handle(), task }
    }
}

impl Drop for HeartbeatThread {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Its tasks have ended with the links; whoever drops this may not wait.
            runtime.shutdown_background();
        }
    }
}

/// A task that ends with whoever wanted it.
pub(super) struct Guarded<T> {
    pub(super) task: JoinHandle<T>,
    abort: AbortHandle,
}

impl<T> Drop for Guarded<T> {
    fn drop(&mut self) {
        self.abort.abort();
    }
}

/// Keeps the link until the task is aborted.
pub(super) async fn run(shared: Arc<LinksShared>, peer: Arc<Peer>) {
    let timing = shared.timing;
    let mut backoff = timing.backoff_min;
    let mut name = Name::of(&peer.host);
    loop {
        if let Ok((stream, opened)) = open(&shared, &peer, &mut name).await {
            let since = Instant::now();
            peer.has_heartbeat_link.store(true, Ordering::Relaxed);
            // The first link tells why, if the member is gone.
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
    name: &mut Name,
) -> Result<(MemberStream, Opened), DialError> {
    if shared.faults.cut(TrafficDirection::Out, &peer.host) {
        return Err(DialError::cut());
    }
    let mut stream = shared.reach(name, &shared.timing).await?;
    let us = (&shared.identity, shared.host());
    let call = HandshakeCall::new(Purpose::Heartbeats, Some(peer.node))?;
    let opened = shared.openings.begin(call.nonce);
    handshake::introduce(&mut stream, us, call, &shared.timing).await?;
    Ok((stream, opened))
}
