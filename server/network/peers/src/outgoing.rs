//! The outgoing link to one peer: connects, writes the outbox, detects disconnects and reconnects.
//!
//! Fast failure detection: if the peer closes the link and its host then refuses connections, the
//! peer is reported dead to the local member immediately.

use crate::dial::{self, DialError, HostResolver, MemberStream};
use crate::faults::SendAction;
use crate::handshake::{self, HandshakeParams};
use crate::hello::Purpose;
use crate::link_nonces::LinkNonceGuard;
use crate::links::LinksShared;
use crate::outbox::Outbox;
use crate::registry::Peer;
use crate::{frames, heartbeats};
use quire_consensus::Message;
use quire_failpoints::TrafficDirection;
use quire_tasks::run_essential;
use quire_transport::tls::MaybeTlsStream;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Maximum capacity of the write buffer that is retained between writes.
const RETAINED_BUFFER_BYTES_MAX: usize = 1 << 20;

/// Maximum quick reconnects to a possibly dead peer after connection resets. Linux closes a killed
/// process's connections before its listening socket, so the first attempt is usually reset rather
/// than refused.
const QUICK_RETRIES_MAX: u32 = 10;
const QUICK_RETRY_DELAY: Duration = Duration::from_millis(1);

/// Maintains the link to `peer` until the task is aborted or the peer is no longer needed.
pub(crate) async fn run(shared: Arc<LinksShared>, peer: Arc<Peer>) {
    let timing = shared.timing;
    let mut backoff = timing.backoff_min;
    // Fast reconnect attempts left. If one is refused, the peer is reported dead.
    let mut quick_retries = 0;
    let mut name = HostResolver::of(&peer.host);
    let _heartbeat_task =
        shared.heartbeat_thread.spawn(run_essential(heartbeats::run(shared.clone(), peer.clone())));
    while peer.is_needed(timing.unneeded_max) {
        match open_with_fallback(&shared, &peer, (&mut name, quick_retries > 0)).await {
            Ok((stream, opened)) => {
                let since = Instant::now();
                let ended = run_link(&shared, &peer, stream).await;
                drop(opened);
                quick_retries = if dial::closed_by_peer(&ended) { QUICK_RETRIES_MAX } else { 0 };
                if since.elapsed() >= timing.backoff_max {
                    // The link was stable, so this is a new failure: reconnect immediately.
                    backoff = timing.backoff_min;
                    continue;
                }
            }
            Err(failure) => {
                if failure == DialError::Refused && quick_retries > 0 {
                    shared.report_death(&peer);
                }
                let broken = matches!(failure, DialError::Broken(_));
                quick_retries = if broken { quick_retries.saturating_sub(1) } else { 0 };
                log_dial_failure(&shared, &peer, &failure);
                *peer.failure.lock() = Some(failure);
                if quick_retries > 0 {
                    tokio::time::sleep(QUICK_RETRY_DELAY).await;
                    continue;
                }
            }
        }
        peer.outbox.clear();
        tokio::select! {
            () = tokio::time::sleep(backoff) => {
                backoff = backoff.saturating_mul(2).min(timing.backoff_max);
            }
            () = peer.retry_now.notified() => backoff = timing.backoff_min,
        }
    }
    shared.registry.remove_guest(&peer);
}

/// Connects to a peer's configured address, or else to the address that it announced. Without this
/// fallback, a member could never receive the configuration that holds a peer's new address.
async fn open_with_fallback(
    shared: &LinksShared,
    peer: &Peer,
    configured: (&mut HostResolver, bool),
) -> Result<(MemberStream, LinkNonceGuard), DialError> {
    if shared.faults.cut(TrafficDirection::Out, &peer.host) {
        return Err(DialError::cut());
    }
    let failure = match open(shared, peer, &peer.host, configured).await {
        Ok(link) => return Ok(link),
        Err(failure) => failure,
    };
    let Some(host) = shared.registry.other_address(peer) else { return Err(failure) };
    open(shared, peer, &host, (&mut HostResolver::of(&host), false)).await.map_err(|_| failure)
}

/// Connects and performs the handshake. A peer suspected dead is dialled at its last IP address,
/// because its DNS name may have disappeared with its container.
async fn open(
    shared: &LinksShared,
    peer: &Peer,
    host: &str,
    (name, suspect): (&mut HostResolver, bool),
) -> Result<(MemberStream, LinkNonceGuard), DialError> {
    let timing = &shared.timing;
    let last = if suspect { *peer.last_address.lock() } else { None };
    let stream = match last {
        Some(address) => dial::connect_address(address, timing.connect_max, timing).await?,
        None => dial::connect(name, timing).await?,
    };
    let address = stream.peer_addr().ok();
    let tls = shared.identity.tls.as_deref();
    let mut stream = dial::encrypt(tls, host, stream, timing).await?;
    let us = (&shared.identity, shared.host());
    let call = HandshakeParams::new(Purpose::Link, Some(peer.node))?;
    let opened = shared.openings.register(call.nonce);
    handshake::initiate(&mut stream, us, call, timing).await?;
    *peer.last_address.lock() = address;
    *peer.failure.lock() = None;
    peer.mark_alive();
    Ok((stream, opened))
}

/// Sends messages to a peer until the connection breaks. Logs when the connection is established
/// and when it is lost.
async fn run_link(shared: &LinksShared, peer: &Peer, stream: MemberStream) -> io::Error {
    tracing::info!(
        target: "REPL",
        id = 7_100_060,
        host = peer.host,
        "Established a replication connection to a member"
    );
    peer.connected.store(true, Ordering::Relaxed);
    let ended = transmit(shared, peer, &peer.outbox, stream).await;
    peer.connected.store(false, Ordering::Relaxed);
    tracing::info!(
        target: "REPL",
        id = 7_100_061,
        host = peer.host,
        reason = dial::describe_error(&ended),
        "Lost the replication connection to a member"
    );
    ended
}

/// Sends the outbox's messages until the connection breaks.
pub(crate) async fn transmit(
    shared: &LinksShared,
    peer: &Peer,
    outbox: &Outbox,
    stream: MemberStream,
) -> io::Error {
    match stream {
        MaybeTlsStream::Plain(stream) => {
            let (mut reader, mut writer) = stream.into_split();
            tokio::select! {
                ended = wait_for_close(&mut reader) => ended,
                ended = write(shared, peer, outbox, &mut writer) => ended,
            }
        }
        MaybeTlsStream::Tls(stream) => {
            let (mut reader, mut writer) = tokio::io::split(stream);
            tokio::select! {
                ended = wait_for_close(&mut reader) => ended,
                ended = write(shared, peer, outbox, &mut writer) => ended,
            }
        }
    }
}

/// Waits for an outgoing link to close. The peer never writes on this connection, so receiving any
/// data is an error.
async fn wait_for_close(reader: &mut (impl AsyncRead + Unpin)) -> io::Error {
    match reader.read(&mut [0]).await {
        Ok(0) => io::ErrorKind::UnexpectedEof.into(),
        Ok(_) => io::Error::new(
            io::ErrorKind::InvalidData,
            "received unexpected data on a send-only replication connection",
        ),
        Err(error) => error,
    }
}

async fn write(
    shared: &LinksShared,
    peer: &Peer,
    outbox: &Outbox,
    writer: &mut (impl AsyncWrite + Unpin),
) -> io::Error {
    let timing = &shared.timing;
    let mut batch = Vec::new();
    let mut out = Vec::new();
    loop {
        if timeout(timing.idle_max, outbox.filled()).await.is_ok() {
            outbox.take(&mut batch);
            match shared.faults.filter_outgoing(&peer.host, &mut batch) {
                SendAction::Now => {}
                SendAction::After(delay) => tokio::time::sleep(delay).await,
                SendAction::Cut => return io::Error::other("cut off by a fail point"),
            }
            if batch.is_empty() {
                // The fail point dropped the whole batch; send a keepalive so that the link stays
                // open.
                frames::append(&mut out, &[]);
            }
            encode(&mut batch, &mut out, &peer.host);
        } else if !peer.is_needed(timing.unneeded_max) {
            return io::Error::other("the replication connection is no longer needed");
        } else {
            // Idle: send an empty frame as a keepalive.
            frames::append(&mut out, &[]);
        }
        if let Err(error) = write_out(writer, &out, timing.silence_max).await {
            return error;
        }
        outbox.sent();
        out.clear();
        if out.capacity() > RETAINED_BUFFER_BYTES_MAX {
            out = Vec::new();
        }
    }
}

fn encode(batch: &mut Vec<Message>, out: &mut Vec<u8>, host: &str) {
    for message in batch.drain(..) {
        let bytes = message.encode();
        if !frames::append(out, &bytes) {
            tracing::error!(
                target: "REPL",
                id = 7_100_062,
                host,
                bytes = bytes.len(),
                "Dropped a message to a member because it exceeds the maximum frame size"
            );
        }
    }
}

/// Writes all of `out`. The timeout applies to each partial write, so a slow transfer succeeds as
/// long as it makes progress.
async fn write_out(
    writer: &mut (impl AsyncWrite + Unpin),
    mut out: &[u8],
    silence_max: Duration,
) -> io::Result<()> {
    while !out.is_empty() {
        let written = match timeout(silence_max, writer.write(out)).await {
            Ok(written) => written?,
            Err(_) => {
                return Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    "a write to the replication connection timed out",
                ));
            }
        };
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        out = out.get(written..).unwrap_or_default();
    }
    match timeout(silence_max, writer.flush()).await {
        Ok(flushed) => flushed,
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "flush timed out")),
    }
}

fn log_dial_failure(shared: &LinksShared, peer: &Peer, failure: &DialError) {
    if shared.notices.is_due(failure.kind(), peer.node) {
        tracing::warn!(
            target: "REPL",
            id = 7_100_064,
            host = peer.host,
            reason = %failure,
            "Failed to connect to a member"
        );
    }
}
