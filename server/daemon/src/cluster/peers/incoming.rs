//! Incoming links from other members.
//!
//! Accepts the handshake, then delivers messages to the local member until the link ends. Invalid
//! input can at most close the link.

use super::dial::{self, DialError, Name};
use super::frames::Frames;
use super::handshake::{self, Unwelcome};
use super::hello::{Opening, Purpose};
use super::links::{LinksShared, LocalMember, PeerLinks};
use super::registry::Peer;
use super::vetting::Trust;
use crate::transport::socket::Socket;
use quire_consensus::Message;
use quire_failpoints::{PeerFault, TrafficDirection};
use quire_protocol::{FrameBuffer, Request};
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::Notify;
use tokio::time::timeout;

/// How often to probe a peer that closed its link. Linux closes a killed process's connections
/// before its listening socket, so the first probe usually still connects.
const LOOKS: u32 = 10;

/// How long a probe connection must stay open to show that the peer is alive. A live process keeps
/// it open while waiting for a request; a dying one resets it.
const SUSPENSE: Duration = Duration::from_millis(20);

/// Why an incoming link ended.
enum Ended {
    /// The peer closed the connection or timed out.
    Broken(io::Error),
    /// The peer sent an invalid frame or message.
    Nonsense,
    /// The peer opened a newer link.
    Superseded,
    Closing,
    /// A fail point cut the link.
    Cut,
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ended::Broken(error) => f.write_str(&dial::in_words(error)),
            Ended::Nonsense => f.write_str("the member sent an invalid message"),
            Ended::Superseded => f.write_str("the member opened a newer link"),
            Ended::Closing => f.write_str("this server is shutting down"),
            Ended::Cut => f.write_str("cut off by a fail point"),
        }
    }
}

impl PeerLinks {
    /// Serves a connection whose first request, `first`, satisfies [`super::opens_link`]. `frames`
    /// holds the bytes read after that request. `caller` is the peer's IP address and `remote` its
    /// name in logs. Returns when the connection should be closed.
    pub(crate) async fn accept<S: Socket>(
        &self,
        mut stream: S,
        mut frames: FrameBuffer,
        first: &Request,
        (remote, caller): (&str, Option<IpAddr>),
    ) {
        let shared = &self.shared;
        let opener = Opening::parse(first.body()).map(|opening| opening.host);
        if opener.is_ok_and(|host| shared.faults.cut(TrafficDirection::In, &host)) {
            return;
        }
        let us = (&shared.identity, shared.status());
        let testify = |opening: &Opening| shared.testify(opening);
        let timing = &shared.timing;
        match handshake::welcome(&mut stream, &mut frames, first, us, testify, timing).await {
            Ok(opening) if opening.purpose != Purpose::Probe => {
                let frames = Frames::starting_with(std::mem::take(frames.room()));
                match shared.vet(&opening, caller).await {
                    Some(trust) if opening.purpose == Purpose::Heartbeats => {
                        shared.carry_heartbeats(stream, frames, (opening, trust)).await;
                    }
                    Some(trust) => {
                        let from = (opening.node, &opening.host[..], trust);
                        shared.carry(&mut stream, frames, from).await;
                    }
                    None => shared.note_impostor(&opening, remote),
                }
            }
            Ok(_) => {}
            Err(Unwelcome::Refused(reason, error)) => {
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
            Err(Unwelcome::Lost(error)) => tracing::debug!(
                target: "NETWORK",
                id = 7_100_066,
                remote,
                error = %error,
                "Connection lost during a replica set member handshake"
            ),
        }
    }
}

impl LinksShared {
    async fn carry<S: AsyncRead + Unpin>(
        &self,
        stream: &mut S,
        frames: Frames,
        (node, host, trust): (u64, &str, Trust),
    ) {
        let arrival = self.registry.arrived(node, host);
        if let Some(peer) = self.registry.get(node) {
            peer.found_alive();
            if !peer.connected.load(Ordering::Relaxed) {
                peer.hurry.notify_one();
            }
        }
        let from = (node, host, trust);
        let attend = |member: &dyn LocalMember| member.attend();
        let ended = self.receive(stream, frames, from, (&arrival, attend)).await;
        tracing::info!(
            target: "REPL",
            id = 7_100_067,
            host,
            reason = %ended,
            "Incoming link from a member ended"
        );
        let suspect = match &ended {
            Ended::Broken(error) if dial::closed_by_peer(error) => self.registry.get(node),
            _ => None,
        };
        self.registry.left(node, &arrival);
        if let Some(peer) = suspect {
            self.look_after(&peer).await;
        }
    }

    /// Serves a heartbeat link on the dedicated heartbeat thread. Detecting a dead peer is left to
    /// the main link.
    async fn carry_heartbeats<S: Socket>(
        self: &Arc<Self>,
        mut stream: S,
        frames: Frames,
        (Opening { node, host, .. }, trust): (Opening, Trust),
    ) {
        let shared = self.clone();
        let mut served = self.heartbeat_thread.spawn(async move {
            let _before = stream.settle_here()?;
            let (from, arrival) = ((node, &host[..], trust), Notify::new());
            let attend = |member: &dyn LocalMember| member.attend_soon();
            shared.receive(&mut stream, frames, from, (&arrival, attend)).await;
            Ok::<(), io::Error>(())
        });
        if let Ok(Err(error)) = (&mut served.task).await {
            tracing::warn!(
                target: "NETWORK",
                id = 7_100_091,
                error = %error,
                "Failed to serve an incoming heartbeat link"
            );
        }
    }

    /// Delivers messages to the local member until the link ends.
    async fn receive<S: AsyncRead + Unpin>(
        &self,
        stream: &mut S,
        mut frames: Frames,
        (node, host, mut trust): (u64, &str, Trust),
        (arrival, attend): (&Notify, fn(&dyn LocalMember)),
    ) -> Ended {
        let mut closing = self.closing.subscribe();
        loop {
            let Some(member) = self.member() else { return Ended::Closing };
            let mut has_waited = false;
            loop {
                match frames.next() {
                    Ok(None) => break,
                    Ok(Some([])) => {}
                    Ok(Some(bytes)) => match Message::decode(bytes) {
                        Some(message) => {
                            if trust == Trust::Stranger && self.registry.names(node) {
                                trust = Trust::Member;
                            }
                            if !trust.allows(&message) {
                                continue;
                            }
                            match self.faults.fault(TrafficDirection::In, host, &message) {
                                None => {}
                                Some(PeerFault::Drop) => continue,
                                Some(PeerFault::Cut) => return Ended::Cut,
                                // Delay only once for messages that arrived in the same read.
                                Some(PeerFault::Delay(_)) if has_waited => {}
                                Some(PeerFault::Delay(delay)) => {
                                    has_waited = true;
                                    tokio::time::sleep(delay).await;
                                }
                            }
                            member.receive(node, message);
                        }
                        None => return Ended::Nonsense,
                    },
                    Err(_) => return Ended::Nonsense,
                }
            }
            attend(member.as_ref());
            drop(member);
            let reading = timeout(self.timing.silence_max, stream.read_buf(frames.room()));
            tokio::select! {
                _ = closing.wait_for(|closing| *closing) => return Ended::Closing,
                () = arrival.notified() => return Ended::Superseded,
                read = reading => match read {
                    Ok(Ok(0)) => return Ended::Broken(io::ErrorKind::UnexpectedEof.into()),
                    Ok(Ok(_)) => {}
                    Ok(Err(error)) => return Ended::Broken(error),
                    Err(_) => return Ended::Broken(io::ErrorKind::TimedOut.into()),
                },
            }
        }
    }

    /// Probes a peer that closed its link, and reports it dead if its host refuses connections.
    async fn look_after(&self, peer: &Peer) {
        let mut name = Name::of(&peer.host);
        for _ in 0..LOOKS {
            let last = *peer.last_address.lock();
            let reached = match last {
                Some(address) => {
                    dial::reach_address(address, self.timing.connect_max, &self.timing).await
                }
                None => dial::reach(&mut name, &self.timing).await,
            };
            let mut stream = match reached {
                Ok(stream) => stream,
                Err(DialError::Refused) => return self.report_death(peer),
                Err(_) => return,
            };
            if timeout(SUSPENSE, stream.read(&mut [0])).await.is_err() {
                return;
            }
        }
    }
}
