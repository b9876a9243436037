//! The HTTP(S) port: the console at `/` and `/wire`, health checks at `/healthz`,
//! `/livez` and `/readyz`, and Prometheus metrics at `/metrics`. It has its own runtime, so that it
//! responds while the client threads are blocked.
//!
//! Connection count, request size and connection lifetime are limited, so that a misbehaving
//! scraper cannot exhaust memory. A connection that upgrades at `/wire` becomes a database client,
//! and the database port's limits apply to it instead.

mod browser;
mod respond;

use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use quire_request::client::RemoteEnd;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time;

use crate::console::ConsoleAccess;
use crate::health::HealthFault;
use quire_execution::wait::BoxedFuture;
use quire_transport::socket::SharedSocket;
use quire_transport::tls::{HandshakeLane, HandshakePeer, TlsContext};
use quire_transport::websocket::WebSocketTunnel;
use respond::{check_access, is_protected_path, respond};

/// The server state that the HTTP port exposes.
pub trait HttpSource: Send + Sync + 'static {
    /// Returns the fault that prevents the server from working, if any. Must not block.
    fn fault(&self) -> Option<HealthFault>;

    /// Checks whether the server is ready for clients. The error gives a short reason if it is not.
    fn ready(&self) -> Result<(), String>;

    /// Returns whether a client may see the metrics. Waits while logins are throttled.
    fn admit<'a>(
        &'a self,
        remote: Option<SocketAddr>,
        authorization: Option<&'a str>,
    ) -> BoxedFuture<'a, quire_errors::Result<bool>>;

    /// Returns whether a host name is this member's in the replica set.
    fn is_own_name(&self, name: &str) -> bool;

    /// Returns `None` if the console is disabled.
    fn console(&self) -> Option<&ConsoleAccess>;

    /// Appends the metrics in Prometheus's text format.
    fn metrics(&self, out: &mut String);
}

#[derive(Debug, Clone, Copy)]
pub struct HttpLimits {
    /// Maximum number of connections. At the limit a new connection evicts an old one, so idle
    /// clients cannot lock out a health check.
    pub(crate) connections_max: usize,
    /// Timeout for the TLS handshake, for receiving a request, and for idle connections.
    pub(crate) request_timeout: Duration,
    /// Maximum lifetime of an HTTP connection. Metrics scrapers reconnect when it is closed.
    pub(crate) connection_timeout: Duration,
}

impl Default for HttpLimits {
    fn default() -> Self {
        Self {
            connections_max: 64,
            request_timeout: Duration::from_secs(5),
            connection_timeout: Duration::from_secs(300),
        }
    }
}

/// Maximum size of the request line and headers. This is the smallest value that hyper allows.
const REQUEST_BYTES_MAX: usize = 8192;
const HEADERS_MAX: usize = 64;

/// Maximum number of threads that render metrics. Health checks do not wait for them.
const WORKERS_MAX: usize = 2;

#[derive(Clone)]
struct Responder {
    source: Arc<dyn HttpSource>,
    workers: Arc<Semaphore>,
}

#[derive(Clone, Copy)]
struct HttpEnds {
    remote: SocketAddr,
    reached: SocketAddr,
    is_encrypted: bool,
}

pub struct HttpServer {
    listener: TcpListener,
    /// The runtime on which the listener was bound.
    pub runtime: Handle,
    limits: HttpLimits,
    tls: Option<Arc<TlsContext>>,
}

impl HttpServer {
    /// Binds the HTTP listener. Fails if the address is in use or not local.
    pub async fn bind(
        address: SocketAddr,
        limits: HttpLimits,
        tls: Option<Arc<TlsContext>>,
    ) -> io::Result<Self> {
        Ok(Self {
            listener: TcpListener::bind(address).await?,
            runtime: Handle::current(),
            limits,
            tls,
        })
    }

    /// Returns the bound address, including a port that the system chose.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Accepts connections until `stop` completes. Connections already accepted stay open.
    pub async fn serve(self, source: Arc<dyn HttpSource>, stop: impl Future<Output = ()>) {
        let source = Responder { source, workers: Arc::new(Semaphore::new(WORKERS_MAX)) };
        let mut open: Vec<(IpAddr, JoinHandle<()>)> = Vec::new();
        tokio::pin!(stop);
        loop {
            let accepted = tokio::select! {
                () = &mut stop => return,
                accepted = self.listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, remote)) => {
                    open.retain(|(_, task)| !task.is_finished());
                    if open.len() >= self.limits.connections_max {
                        let addresses: Vec<IpAddr> = open.iter().map(|(from, _)| *from).collect();
                        if let Some(victim) = victim(&addresses) {
                            let (_, task) = open.remove(victim);
                            task.abort();
                            // Wait until the evicted connection's socket is closed before accepting
                            // another connection.
                            let _ = task.await;
                        }
                    }
                    let served =
                        detect_tls_and_serve(stream, self.tls.clone(), source.clone(), self.limits);
                    open.push((remote.ip(), tokio::spawn(served)));
                }
                // An accept error probably means that file descriptors ran out, so retrying
                // immediately would busy-loop.
                Err(_) => time::sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

/// Returns the connection to evict: the oldest one from the address with the most connections.
/// `addresses` is ordered oldest first.
fn victim(addresses: &[IpAddr]) -> Option<usize> {
    let mut counts: HashMap<IpAddr, usize> = HashMap::new();
    for address in addresses {
        *counts.entry(*address).or_default() += 1;
    }
    let most = counts.values().max();
    addresses.iter().position(|address| counts.get(address) == most)
}

/// The first byte of a TLS handshake, which no HTTP request starts with.
const TLS_HANDSHAKE: u8 = 22;

/// Detects whether the client speaks TLS or plain HTTP, and serves it. Local clients may use plain
/// HTTP even when TLS is required: their traffic never leaves the machine, and container health
/// checks rely on it.
async fn detect_tls_and_serve(
    stream: TcpStream,
    tls: Option<Arc<TlsContext>>,
    source: Responder,
    limits: HttpLimits,
) {
    let (Ok(remote), Ok(reached)) = (stream.peer_addr(), stream.local_addr()) else { return };
    let _ = stream.set_nodelay(true);
    let mut first = [0];
    if tls.is_some() {
        let peeked = time::timeout(limits.request_timeout, stream.peek(&mut first)).await;
        if !peeked.is_ok_and(|peeked| peeked.is_ok()) {
            return;
        }
    }
    let ends = HttpEnds { remote, reached, is_encrypted: first == [TLS_HANDSHAKE] };
    let stream = SharedSocket::from(stream);
    let remote_end = stream.remote_end();
    match tls {
        Some(tls) if ends.is_encrypted => {
            let peer = HandshakePeer {
                lane: HandshakeLane::Http,
                address: Some(remote.ip()),
                remote_end: remote_end.clone(),
                // The number of connections bounds their memory.
                memory: Default::default(),
            };
            if let Ok(encrypted) = tls.accept_http(stream, peer, limits.request_timeout).await {
                serve_connection(encrypted, ends, remote_end, source, limits).await;
            }
        }
        Some(tls)
            if tls.is_required_for_http() && !is_local_client(Some(remote), Some(reached)) => {}
        _ => serve_connection(stream, ends, remote_end, source, limits).await,
    }
}

/// Returns whether the client's address is loopback or the server's own address. A remote host
/// cannot spoof these, since it would receive no replies.
fn is_local_client(remote: Option<SocketAddr>, reached: Option<SocketAddr>) -> bool {
    let address = |end: Option<SocketAddr>| end.map(|end| end.ip().to_canonical());
    address(remote).is_some_and(|remote| remote.is_loopback() || address(reached) == Some(remote))
}

/// Serves HTTP on one connection. Errors affect only that client and are ignored.
async fn serve_connection<S>(
    stream: S,
    ends: HttpEnds,
    remote_end: Arc<dyn RemoteEnd>,
    responder: Responder,
    limits: HttpLimits,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let source = responder.source.clone();
    let accepted_upgrade = Arc::new(Mutex::new(None::<OnUpgrade>));
    let accepted = accepted_upgrade.clone();
    // Responses read system and log files, so they are built on a blocking thread.
    let service = service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
        let Responder { source, workers } = responder.clone();
        let (upgrade, accepted) = (hyper::upgrade::on(&mut request), accepted.clone());
        async move {
            if let Some(rejection) = check_access(&request, ends, source.as_ref()).await {
                return Ok(rejection);
            }

            let permit = match is_protected_path(request.uri().path()) {
                true => workers.acquire_owned().await.ok(),
                false => None,
            };
            // The worker thread owns the concurrency permit, because the thread keeps running even
            // if the connection is closed.
            let response = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                respond(&request, ends, source.as_ref())
            })
            .await?;
            if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                *accepted.lock() = Some(upgrade);
            }
            Ok::<_, tokio::task::JoinError>(response)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.request_timeout)
        .max_buf_size(REQUEST_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    let _ = time::timeout(limits.connection_timeout, connection).await;
    let Some(upgrade) = accepted_upgrade.lock().take() else { return };
    let Ok(upgraded) = upgrade.await else { return };
    let Some(console) = source.console() else { return };
    if let Some(acceptor) = console.acceptor.get() {
        let _runtime = console.client_runtime.enter();
        let tunnel = WebSocketTunnel::new(TokioIo::new(upgraded));
        acceptor.start_tunnel(tunnel, ends.remote, ends.reached, remote_end);
    }
}

#[cfg(test)]
mod tests;
