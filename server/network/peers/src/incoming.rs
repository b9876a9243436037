//! Incoming links from other members.
//!
//! Accepts the handshake, then delivers messages to the local member until the link ends. Invalid
//! input can at most close the link.

use crate::callback_verification::PeerTrust;
use crate::dial::{self, DialError, HostResolver};
use crate::frames::Frames;
use crate::handshake::{self, AcceptHandshakeError};
use crate::hello::{Opening, Purpose};
use crate::links::{LinksShared, LocalMember, PeerLinks};
use crate::registry::Peer;
use quire_consensus::Message;
use quire_failpoints::{PeerFault, TrafficDirection};
use quire_protocol::{FrameBuffer, Request};
use quire_transport::socket::Socket;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{fmt, io};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::Notify;
use tokio::time::timeout;

/// The maximum number of times to probe a peer that closed its link, to find out whether it is
/// dead. Linux closes a killed process's connections before its listening socket, so the first
/// probe usually still connects.
const LIVENESS_PROBES_MAX: u32 = 10;

/// A peer counts as alive if a probe connection stays open this long. A dying process resets the
/// connection.
const LIVENESS_PROBE_WAIT: Duration = Duration::from_millis(20);

/// Why an incoming link ended.
enum LinkEndReason {
    /// The peer closed the connection or timed out.
    Broken(io::Error),
    InvalidMessage,
    /// The peer opened a newer link.
    Superseded,
    Closing,
    /// A fail point cut the link.
    Cut,
}

impl fmt::Display for LinkEndReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LinkEndReason::Broken(error) => f.write_str(&dial::describe_error(error)),
            LinkEndReason::InvalidMessage => f.write_str("the member sent an invalid message"),
            LinkEndReason::Superseded => {
                f.write_str("the member opened a newer replication connection")
            }
            LinkEndReason::Closing => f.write_str("this server is shutting down"),
            LinkEndReason::Cut => f.write_str("cut off by a fail point"),
        }
    }
}

/// A link whose opener has completed the handshake.
pub struct AcceptedLink(Opening);

impl PeerLinks {
    /// Performs the handshake with a client that claims to be a member. `first` is its opening request, and
    /// `frames` holds the bytes read after it. `remote` names it in logs. Returns `None` after a probe or a failure.
    pub async fn accept<S: Socket>(
        &self,
        stream: &mut S,
        frames: &mut FrameBuffer,
        first: &Request,
        remote: &str,
    ) -> Option<AcceptedLink> {
        let shared = &self.shared;
        if let Ok(opening) = Opening::parse(first.body()) {
            let peer = shared.registry.get(opening.node);
            let host = peer.as_ref().map_or(&opening.host, |peer| &peer.host);
            if shared.faults.cut(TrafficDirection::In, host) {
                return None;
            }
        }

        let us = (&shared.identity, shared.status());
        let attest = |opening: &Opening| shared.attest(opening);
        let timing = &shared.timing;
        match handshake::respond(stream, frames, first, us, attest, timing).await {
            Ok(opening) if opening.purpose != Purpose::Probe => {
                return Some(AcceptedLink(opening));
            }
            Ok(_) => {}
            Err(AcceptHandshakeError::Rejected(reason, error)) => {
                if shared.notices.is_due(reason, 0) {
                    tracing::warn!(
                        target: "ACCESS",
                        id = 7_100_065,
                        remote,
                        error = error.message(),
                        code = error.code().number(),
                        "Rejected a replica set member handshake"
                    );
                }
            }
            Err(AcceptHandshakeError::Lost(error)) => tracing::debug!(
                target: "NETWORK",
                id = 7_100_066,
                remote,
                error = %error,
                "Connection lost during a replica set member handshake"
            ),
        }
        None
    }

    /// Serves an accepted link until it should be closed.
    pub async fn serve<S: Socket>(
        &self,
        AcceptedLink(opening): AcceptedLink,
        mut stream: S,
        mut frames: FrameBuffer,
        (remote, caller): (&str, Option<IpAddr>),
    ) {
        let shared = &self.shared;
        let frames = Frames::starting_with(std::mem::take(frames.read_buffer()));
        match shared.verify_opener(&opening, caller).await {
            Some(trust) if opening.purpose == Purpose::Heartbeats => {
                shared.serve_heartbeat_link(stream, frames, (opening, trust)).await;
            }
            Some(trust) => {
                let from = (opening.node, &opening.host[..], trust);
                shared.serve_link(&mut stream, frames, from).await;
            }
            None => shared.log_impostor(&opening, remote),
        }
    }
}

impl LinksShared {
    async fn serve_link<S: AsyncRead + Unpin>(
        &self,
        stream: &mut S,
        frames: Frames,
        (node, host, trust): (u64, &str, PeerTrust),
    ) {
        let superseded = self.registry.register_incoming(node, host);
        if let Some(peer) = self.registry.get(node) {
            peer.mark_alive();
            if !peer.connected.load(Ordering::Relaxed) {
                peer.retry_now.notify_one();
            }
        }
        let from = (node, host, trust);
        let attend = |member: &dyn LocalMember| member.process_received();
        let ended = self.receive(stream, frames, from, (&superseded, attend)).await;
        tracing::info!(
            target: "REPL",
            id = 7_100_067,
            host,
            reason = %ended,
            "Incoming replication connection from a member ended"
        );
        let suspect = match &ended {
            LinkEndReason::Broken(error) if dial::closed_by_peer(error) => self.registry.get(node),
            _ => None,
        };
        self.registry.unregister_incoming(node, &superseded);
        if let Some(peer) = suspect {
            self.probe_liveness(&peer).await;
        }
    }

    /// Serves a peer's connection for heartbeats and votes on the heartbeat thread. Losing this
    /// connection does not mark the peer as dead.
    async fn serve_heartbeat_link<S: Socket>(
        self: &Arc<Self>,
        mut stream: S,
        frames: Frames,
        (Opening { node, host, .. }, trust): (Opening, PeerTrust),
    ) {
        let shared = self.clone();
        let served = self.heartbeat_thread.spawn(async move {
            let _before = stream.move_to_current_runtime()?;
            let (from, superseded) = ((node, &host[..], trust), Notify::new());
            let attend = |member: &dyn LocalMember| member.schedule_processing();
            shared.receive(&mut stream, frames, from, (&superseded, attend)).await;
            Ok::<(), io::Error>(())
        });
        if let Ok(Err(error)) = served.await {
            tracing::warn!(
                target: "NETWORK",
                id = 7_100_091,
                error = %error,
                "Failed to serve an incoming heartbeat connection from a member"
            );
        }
    }

    /// Delivers messages to the local member until the link ends.
    async fn receive<S: AsyncRead + Unpin>(
        &self,
        stream: &mut S,
        mut frames: Frames,
        (node, host, mut trust): (u64, &str, PeerTrust),
        (superseded, attend): (&Notify, fn(&dyn LocalMember)),
    ) -> LinkEndReason {
        let mut closing = self.closing.subscribe();
        loop {
            let Some(member) = self.member() else { return LinkEndReason::Closing };
            // Fail points use the configured name, which the peer may not have known when it
            // connected.
            let peer = self.faults.is_on().then(|| self.registry.get(node)).flatten();
            let host = peer.as_ref().map_or(host, |peer| &peer.host);
            let mut has_waited = false;
            loop {
                match frames.next() {
                    Ok(None) => break,
                    Ok(Some([])) => {}
                    Ok(Some(bytes)) => match Message::decode(bytes) {
                        Some(message) => {
                            if trust == PeerTrust::NonMember && self.registry.is_configured(node) {
                                trust = PeerTrust::Member;
                            }
                            if !trust.allows(&message) {
                                continue;
                            }
                            match self.faults.fault(TrafficDirection::In, host, &message) {
                                None => {}
                                Some(PeerFault::Drop) => continue,
                                Some(PeerFault::Cut) => return LinkEndReason::Cut,
                                // Apply the fail point's delay only once for all messages that
                                // arrived in the same read.
                                Some(PeerFault::Delay(_)) if has_waited => {}
                                Some(PeerFault::Delay(delay)) => {
                                    has_waited = true;
                                    tokio::time::sleep(delay).await;
                                }
                            }
                            member.receive(node, message);
                        }
                        None => return LinkEndReason::InvalidMessage,
                    },
                    Err(_) => return LinkEndReason::InvalidMessage,
                }
            }
            attend(member.as_ref());
            drop(member);
            let reading = timeout(self.timing.silence_max, stream.read_buf(frames.read_buffer()));
            tokio::select! {
                _ = closing.wait_for(|closing| *closing) => return LinkEndReason::Closing,
                () = superseded.notified() => return LinkEndReason::Superseded,
                read = reading => match read {
                    Ok(Ok(0)) => return LinkEndReason::Broken(io::ErrorKind::UnexpectedEof.into()),
                    Ok(Ok(_)) => {}
                    Ok(Err(error)) => return LinkEndReason::Broken(error),
                    Err(_) => return LinkEndReason::Broken(io::ErrorKind::TimedOut.into()),
                },
            }
        }
    }

    /// Probes a peer that closed its link, and reports it dead if its host refuses connections.
    async fn probe_liveness(&self, peer: &Peer) {
        let mut name = HostResolver::of(&peer.host);
        for _ in 0..LIVENESS_PROBES_MAX {
            let last = *peer.last_address.lock();
            let reached = match last {
                Some(address) => {
                    dial::connect_address(address, self.timing.connect_max, &self.timing).await
                }
                None => dial::connect(&mut name, &self.timing).await,
            };
            let mut stream = match reached {
                Ok(stream) => stream,
                Err(DialError::Refused) => return self.report_death(peer),
                Err(_) => return,
            };
            if timeout(LIVENESS_PROBE_WAIT, stream.read(&mut [0])).await.is_err() {
                return;
            }
        }
    }
}
