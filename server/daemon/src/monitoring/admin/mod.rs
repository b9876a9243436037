//! Status, health and metrics over HTTP or HTTPS, on a port of its own: `/`, `/healthz`, `/readyz`, `/metrics`.
//!
//! Owns the listener and its small limits: few connections, small requests, short lives, so that a
//! scraper gone wild cannot take the server's memory. Reads nothing but what [`AdminSource`] tells,
//! changes nothing, and answers no other path or method.

mod respond;

use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time;

use crate::transport::tls::TlsContext;
use respond::{ResponseDelay, respond, shows_figures};

/// What this port tells about the server.
pub(crate) trait AdminSource: Send + Sync + 'static {
    /// Whether clients should be sent here.
    ///
    /// # Errors
    /// Why not, in a few words.
    fn ready(&self) -> Result<(), String>;

    /// Checks that a client may see the status page and the metrics.
    ///
    /// # Errors
    /// How long to delay the rejection.
    fn admit(
        &self,
        remote: Option<SocketAddr>,
        authorization: Option<&str>,
    ) -> Result<(), Duration>;

    /// The page for people, in HTML.
    fn page(&self) -> String;

    /// Appends the metrics in Prometheus's text format.
    fn metrics(&self, out: &mut String);
}

/// The limits of this port.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AdminLimits {
    /// Beyond this, a new connection evicts an old one: idle clients must not lock out a health check.
    pub(crate) connections_max: usize,
    /// How long a request may take to arrive, a handshake before it, and a connection to stay idle.
    pub(crate) request_timeout: Duration,
    /// How long a connection may live; scrapers open a new one.
    pub(crate) connection_timeout: Duration,
}

impl Default for AdminLimits {
    fn default() -> Self {
        Self {
            connections_max: 64,
            request_timeout: Duration::from_secs(5),
            connection_timeout: Duration::from_secs(300),
        }
    }
}

/// The request line and headers together; hyper refuses less than this.
const REQUEST_BYTES_MAX: usize = 8192;
const HEADERS_MAX: usize = 64;

/// Threads that verify passwords and render figures at one time. Health checks do not wait for them.
const WORKERS_MAX: usize = 2;

#[derive(Clone)]
struct Responder {
    source: Arc<dyn AdminSource>,
    workers: Arc<Semaphore>,
}

/// The bound port.
pub(crate) struct AdminServer {
    listener: TcpListener,
    limits: AdminLimits,
    /// `None` when nothing is encrypted.
    tls: Option<Arc<TlsContext>>,
}

impl AdminServer {
    /// Binds the address.
    ///
    /// # Errors
    /// It is taken or not ours.
    pub(crate) async fn bind(
        address: SocketAddr,
        limits: AdminLimits,
        tls: Option<Arc<TlsContext>>,
    ) -> io::Result<Self> {
        Ok(Self { listener: TcpListener::bind(address).await?, limits, tls })
    }

    /// The address with the port that was picked.
    ///
    /// # Errors
    /// The socket is gone.
    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves until `stop` is done. Connections that are open then end with their tasks.
    pub(crate) async fn serve(self, source: Arc<dyn AdminSource>, stop: impl Future<Output = ()>) {
        let source = Responder { source, workers: Arc::new(Semaphore::new(WORKERS_MAX)) };
        // Oldest first.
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
                            // Its socket is closed before another one is accepted.
                            let _ = task.await;
                        }
                    }
                    let served = greet(stream, self.tls.clone(), source.clone(), self.limits);
                    open.push((remote.ip(), tokio::spawn(served)));
                }
                // Out of file descriptors, most likely: trying again at once would spin.
                Err(_) => time::sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

/// The connection to evict: the oldest one of the address that has the most. `addresses` is ordered oldest first.
fn victim(addresses: &[IpAddr]) -> Option<usize> {
    let mut counts: HashMap<IpAddr, usize> = HashMap::new();
    for address in addresses {
        *counts.entry(*address).or_default() += 1;
    }
    let most = counts.values().max();
    addresses.iter().position(|address| counts.get(address) == most)
}

/// What a handshake of TLS begins with, and no request.
const TLS_HANDSHAKE: u8 = 22;

/// Serves a reader in the way in which it speaks. Where everybody has to encrypt, those on this machine need
/// not: nobody else hears them, and a container asks itself whether it is well.
async fn greet(
    stream: TcpStream,
    tls: Option<Arc<TlsContext>>,
    source: Responder,
    limits: AdminLimits,
) {
    let (remote, reached) = (stream.peer_addr().ok(), stream.local_addr().ok());
    let Some(tls) = tls else { return serve_connection(stream, remote, source, limits).await };
    let mut first = [0];
    let heard = time::timeout(limits.request_timeout, stream.peek(&mut first)).await;
    if !heard.is_ok_and(|heard| heard.is_ok()) {
        return;
    }
    if first == [TLS_HANDSHAKE] {
        if let Ok(encrypted) = tls.greet_reader(stream, limits.request_timeout).await {
            serve_connection(encrypted, remote, source, limits).await;
        }
        return;
    }
    if comes_from_here(remote, reached) || !tls.covers_pages() {
        serve_connection(stream, remote, source, limits).await;
    }
}

/// Whether a reader is on this machine. One that asks at an address of its own has the same one: no other machine can,
/// for the answers to it would never leave this one.
fn comes_from_here(remote: Option<SocketAddr>, reached: Option<SocketAddr>) -> bool {
    let address = |end: Option<SocketAddr>| end.map(|end| end.ip().to_canonical());
    address(remote).is_some_and(|remote| remote.is_loopback() || address(reached) == Some(remote))
}

/// A broken connection concerns nobody but its peer.
async fn serve_connection<S>(
    stream: S,
    remote: Option<SocketAddr>,
    source: Responder,
    limits: AdminLimits,
) where
    S: AsyncRead + AsyncWrite + Unpin,
{
    // What is told is read from files of the system and of the log, for which no client has to wait.
    let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        let Responder { source, workers } = source.clone();
        async move {
            let permit = match shows_figures(request.uri().path()) {
                true => workers.acquire_owned().await.ok(),
                false => None,
            };
            // The thread owns the permit, because it keeps running if the connection is closed.
            let response = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                respond(&request, remote, source.as_ref())
            })
            .await?;
            if let Some(ResponseDelay(delay)) = response.extensions().get().copied() {
                time::sleep(delay).await;
            }
            Ok::<_, tokio::task::JoinError>(response)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.request_timeout)
        .max_buf_size(REQUEST_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let _ = time::timeout(limits.connection_timeout, connection).await;
}

#[cfg(test)]
mod tests;
