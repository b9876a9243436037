//! Listening sockets and connection admission.
//!
//! The connection limit exempts the Unix socket, configured addresses, and replica set members
//! (recognised by their first message). Sockets are bound before the data is opened, so a port
//! conflict changes nothing on disk.

use crate::connection::{CloseReason, MEMBER_DETECTION_TIMEOUT, ServedConnection};
use crate::pending_handshakes::PendingHandshakes;
use crate::registry::ConnectionRegistry;
use crate::script_threads::ScriptThreads;
use crate::traffic::Traffic;
use quire_compat::emulated_version::Behaviour;
use quire_config::Net;
use quire_config::exit::NET_ERROR;
use quire_errors::Code;
use quire_logging::in_context;
use quire_memory::{FairQuota, Tenant};
use quire_peers::PeerLinks;
use quire_process::exit::FatalError;
use quire_process::shutdown::Shutdown;
use quire_request::client::{Client, RemoteEnd};
use quire_request::ingress::{ConnectionVerdict, QueuedConnection};
use quire_security::access_control::{may_log_connection, pre_auth_limits};
use quire_server_state::Server;
use quire_tasks::cpu_stalls::{self, Activity};
use quire_tasks::run_essential;
use quire_transport::socket::{SharedSocket, Socket, SocketHalf};
use quire_transport::tls::{
    AcceptedStream, FirstBytes, HandshakeLane, HandshakePeer, MaybeTlsStream, TlsContext,
};
use std::fs::Permissions;
use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, UnixListener, lookup_host};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// The default listen backlog.
const BACKLOG: u32 = 1024;

/// Extra Unix socket connections allowed over the limit, so that an operator can always connect.
/// The socket requires the permissions of the server's user.
const RESERVED_FOR_OPERATORS: usize = 16;

/// Maximum number of excess connections kept open to see whether they come from replica set
/// members. As many again are reserved for the members' known addresses.
const UNDECIDED_MAX: u64 = 64;

pub struct Listeners {
    tcp: Vec<TcpListener>,
    unix: Vec<(PathBuf, UnixListener)>,
    pub port: u16,
}

/// The state shared by all accepted connections.
#[derive(Clone)]
pub struct Acceptor {
    pub server: Arc<Server>,
    pub traffic: Arc<Traffic>,
    pub connections: Arc<ConnectionRegistry>,
    pub shutdown: Arc<Shutdown>,
    pub connections_max: u64,
    /// See [`Acceptor::lingering_quota`].
    pub lingering: FairQuota,
    pub quiet: bool,
    pub links: Option<Arc<PeerLinks>>,
    pub script_threads: Arc<ScriptThreads>,
    pub tls: Option<Arc<TlsContext>>,
    pub pending_handshakes: Arc<PendingHandshakes>,
    /// See [`Acceptor::operator_places`].
    pub operator_places: Arc<Semaphore>,
}

/// Why the connection limit admits a connection.
enum ConnectionPlace {
    WithinLimit,
    Operator { _permit: OwnedSemaphorePermit },
    Exempt,
}

/// A connection before its TLS handshake.
struct NewConnection<S> {
    stream: S,
    remote_end: Arc<dyn RemoteEnd>,
    /// Whether it occupies a place within the connection limit, which it could give to another connection.
    is_within_limit: bool,
}

#[derive(Clone, Copy)]
struct TcpEnds {
    remote: SocketAddr,
    /// The local address; `None` if the client has already disconnected.
    reached: Option<SocketAddr>,
    is_tunnelled: bool,
}

impl Listeners {
    pub async fn bind(net: &Net) -> Result<Listeners, FatalError> {
        let mut tcp = Vec::new();
        let mut port = net.port;
        for address in &net.addresses {
            for resolved in resolve(address, port, net.ipv6).await? {
                let listener = bind_tcp(resolved, net.listen_backlog.unwrap_or(BACKLOG))
                    .map_err(|error| bind_error(&resolved.to_string(), &error))?;
                // With port 0, the first bind chooses the port for all addresses.
                port = listener.local_addr().map_or(port, |bound| bound.port());
                tcp.push(listener);
            }
        }
        let mut unix = Vec::new();
        if let Some(sockets) = &net.unix_sockets {
            let paths = std::iter::once(sockets.path(port)).chain(sockets.paths.iter().cloned());
            for path in paths {
                let listener = bind_unix(&path, sockets.permissions)
                    .map_err(|error| bind_error(&path.display().to_string(), &error))?;
                unix.push((path, listener));
            }
        }
        Ok(Listeners { tcp, unix, port })
    }

    /// Returns the first bound address if the server listens only on loopback addresses.
    pub fn loopback(&self) -> Option<SocketAddr> {
        let bound = self.tcp.iter().map(|listener| listener.local_addr().ok());
        let bound: Vec<SocketAddr> = bound.collect::<Option<_>>()?;
        let is_local = bound.iter().all(|address| address.ip().is_loopback());
        bound.first().copied().filter(|_| is_local)
    }

    pub fn addresses(&self) -> Vec<IpAddr> {
        self.tcp.iter().filter_map(|listener| Some(listener.local_addr().ok()?.ip())).collect()
    }

    /// Spawns the accept loops, which run until shutdown.
    pub fn accept(self, acceptor: &Acceptor) -> Vec<tokio::task::JoinHandle<()>> {
        let mut tasks = Vec::new();
        for listener in self.tcp {
            tracing::info!(
                target: "NETWORK",
                id = 23015,
                ctx = "listener",
                address = listener.local_addr().map_or_else(|_| String::new(), |a| a.to_string()),
                "Listening on"
            );
            tasks.push(tokio::spawn(run_essential(accept_tcp(listener, acceptor.clone()))));
        }
        for (path, listener) in self.unix {
            tracing::info!(
                target: "NETWORK",
                id = 23015,
                ctx = "listener",
                address = %path.display(),
                "Listening on"
            );
            tasks.push(tokio::spawn(run_essential(accept_unix(path, listener, acceptor.clone()))));
        }
        tasks
    }
}

async fn resolve(address: &str, port: u16, ipv6: bool) -> Result<Vec<SocketAddr>, FatalError> {
    let resolved = lookup_host((address, port))
        .await
        .map_err(|error| bind_error(&format!("{address}:{port}"), &error))?;
    let mut wanted: Vec<SocketAddr> = resolved.filter(|a| ipv6 || a.is_ipv4()).collect();
    wanted.dedup();
    if wanted.is_empty() {
        let error = io::Error::new(io::ErrorKind::AddrNotAvailable, "no usable address");
        return Err(bind_error(&format!("{address}:{port}"), &error));
    }
    Ok(wanted)
}

fn bind_tcp(address: SocketAddr, backlog: u32) -> io::Result<TcpListener> {
    let socket = if address.is_ipv6() { TcpSocket::new_v6()? } else { TcpSocket::new_v4()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(backlog)
}

/// Binds a Unix socket, replacing a stale socket file that has no listener.
fn bind_unix(path: &Path, permissions: u32) -> io::Result<UnixListener> {
    if path.exists() && std::os::unix::net::UnixStream::connect(path).is_err() {
        std::fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(permissions))?;
    Ok(listener)
}

fn bind_error(address: &str, error: &io::Error) -> FatalError {
    let text = match error.kind() {
        io::ErrorKind::AddrInUse => "Address already in use".to_owned(),
        _ => error.to_string(),
    };
    tracing::error!(
        target: "NETWORK",
        id = 22856,
        ctx = "initandlisten",
        address,
        error = text,
        "Error setting up listener"
    );
    FatalError::new(
        NET_ERROR,
        format!("Failed to set up listener: SocketException: {text}: {address}"),
    )
}

async fn accept_tcp(listener: TcpListener, acceptor: Acceptor) {
    loop {
        let accepted = tokio::select! {
            () = acceptor.shutdown.accepting_stopped() => return,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, remote)) => {
                // Disable Nagle's algorithm, which would delay a small reply until the previous one
                // is acknowledged.
                let _ = stream.set_nodelay(true);
                let ends =
                    TcpEnds { remote, reached: stream.local_addr().ok(), is_tunnelled: false };
                acceptor.start(SharedSocket::from(stream), Some(ends));
            }
            Err(error) => on_accept_error(&error).await,
        }
    }
}

async fn accept_unix(path: PathBuf, listener: UnixListener, acceptor: Acceptor) {
    loop {
        let accepted = tokio::select! {
            () = acceptor.shutdown.accepting_stopped() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, _)) => acceptor.start(SharedSocket::from(stream), None),
            Err(error) => on_accept_error(&error).await,
        }
    }
    let _ = std::fs::remove_file(path);
}

/// Logs an accept error and pauses. The likely cause is file descriptor exhaustion, so retrying
/// immediately would busy-loop.
async fn on_accept_error(error: &io::Error) {
    tracing::warn!(
        target: "NETWORK",
        id = 23022,
        ctx = "listener",
        error = %error,
        "Error accepting new connection"
    );
    tokio::time::sleep(Duration::from_millis(100)).await;
}

impl Acceptor {
    /// Returns the quota of connections that continue after their client has left. No proxy or firewall can see
    /// them, so they must not fill the connection limit. All tenants together get less than two thirds of it.
    pub fn lingering_quota(connections_max: u64) -> FairQuota {
        FairQuota::new(connections_max.div_ceil(2) as usize)
    }

    /// Returns the places for Unix socket connections over the limit. They are counted separately, because TCP connections
    /// also exceed it while they are being rejected or displaced.
    pub fn operator_places() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(RESERVED_FOR_OPERATORS))
    }

    /// Returns whether connection logging is suppressed. The `quiet` parameter can change at run
    /// time.
    fn is_quiet(&self) -> bool {
        self.quiet || self.server.parameters().quiet()
    }

    fn start<R, W>(&self, stream: SharedSocket<R, W>, ends: Option<TcpEnds>)
    where
        R: AsyncRead + SocketHalf,
        W: AsyncWrite + SocketHalf,
        SharedSocket<R, W>: Socket,
    {
        let remote_end = stream.remote_end();
        self.start_stream(stream, ends, remote_end);
    }

    /// Serves a client that connected through the HTTP port, which has already handled TLS. The
    /// connection cannot become a member link.
    pub fn start_tunnel<S: Socket>(
        &self,
        stream: S,
        remote: SocketAddr,
        reached: SocketAddr,
        remote_end: Arc<dyn RemoteEnd>,
    ) {
        let acceptor = Acceptor { links: None, tls: None, ..self.clone() };
        let ends = TcpEnds { remote, reached: Some(reached), is_tunnelled: true };
        acceptor.start_stream(stream, Some(ends), remote_end);
    }

    fn start_stream<S: Socket>(
        &self,
        stream: S,
        ends: Option<TcpEnds>,
        remote_end: Arc<dyn RemoteEnd>,
    ) {
        let remote = ends.map(|ends| ends.remote);
        let traffic = self.traffic.clone();
        let current = traffic.current.fetch_add(1, Ordering::Relaxed) + 1;
        let open = OpenConnection { traffic: traffic.clone() };

        let place = self.find_place(current, remote);
        let is_within_limit = matches!(place, Some(ConnectionPlace::WithinLimit));
        let new = NewConnection { stream, remote_end: remote_end.clone(), is_within_limit };
        let Some(place) = place else {
            return self.start_over_limit(new, remote, open, current - 1);
        };

        let id = traffic.created.fetch_add(1, Ordering::Relaxed) + 1;
        let mut client = Client::new(i64::try_from(id).unwrap_or(i64::MAX), remote);
        client.is_tunnelled = ends.is_some_and(|ends| ends.is_tunnelled);
        client.lingering_quota = Some(self.lingering.clone());
        let client = Arc::new(client.with_local_address(ends.and_then(|ends| ends.reached)));
        if self.server.info().emulated_version.has(Behaviour::InterruptOnDisconnect) {
            client.watch_remote_end(remote_end);
        }
        if !self.is_quiet() && may_log_connection(self.server.security(), &client) {
            tracing::info!(
                target: "NETWORK",
                id = 22943,
                ctx = "listener",
                remote = client.remote_text(),
                connectionId = id,
                connectionCount = current,
                "Connection accepted"
            );
        }
        let acceptor = self.clone();
        tokio::spawn(for_client(&client.clone(), async move {
            acceptor.serve(new, client).await;
            drop(place);
            drop(open);
        }));
    }

    /// Applies the connection limit to the `current`th open connection. May displace one in its TLS handshake.
    fn find_place(&self, current: u64, remote: Option<SocketAddr>) -> Option<ConnectionPlace> {
        if current <= self.connections_max {
            return Some(ConnectionPlace::WithinLimit);
        }

        let Some(remote) = remote else {
            let permit = self.operator_places.clone().try_acquire_owned().ok()?;
            return Some(ConnectionPlace::Operator { _permit: permit });
        };
        if self.is_exempt_address(remote.ip()) {
            return Some(ConnectionPlace::Exempt);
        }

        let has_displaced = self.pending_handshakes.displace_for(remote.ip());
        has_displaced.then_some(ConnectionPlace::WithinLimit)
    }

    fn is_exempt_address(&self, address: IpAddr) -> bool {
        self.server.parameters().connections_override().contains(address)
    }

    /// Handles a connection over the limit: rejects it unless it is from another member.
    fn start_over_limit<S>(
        &self,
        new: NewConnection<S>,
        remote: Option<SocketAddr>,
        open: OpenConnection,
        count: u64,
    ) where
        S: Socket,
    {
        let acceptor = self.clone();
        let reject = move || {
            acceptor.traffic.rejected.fetch_add(1, Ordering::Relaxed);
            if !may_log_connection(acceptor.server.security(), &Client::new(0, remote)) {
                return;
            }
            tracing::info!(
                target: "NETWORK",
                id = 22942,
                ctx = "listener",
                connectionCount = count,
                "Connection refused because there are too many open connections"
            );
        };
        let Some(undecided) = self.undecided(remote) else { return reject() };
        let (acceptor, client) = (self.clone(), Arc::new(Client::new(0, remote)));
        tokio::spawn(async move {
            if !acceptor.serve_member(new, &client, undecided).await {
                reject();
            }
            drop(open);
        });
    }

    /// Admits a connection over the limit while the server checks whether the client is a replica
    /// set member. Returns `None` if too many checks are pending.
    fn undecided(&self, remote: Option<SocketAddr>) -> Option<Undecided> {
        self.links.as_ref()?;
        let undecided = Undecided { traffic: self.traffic.clone() };
        let others = self.traffic.undecided.fetch_add(1, Ordering::Relaxed);
        let limit = if self.is_member_address(remote) { 2 * UNDECIDED_MAX } else { UNDECIDED_MAX };
        (others < limit).then_some(undecided)
    }

    fn connection<S>(&self, stream: S, client: Arc<Client>) -> ServedConnection<S>
    where
        S: Socket,
    {
        let (server, traffic) = (self.server.clone(), self.traffic.clone());
        let (links, script_threads) = (self.links.clone(), self.script_threads.clone());
        ServedConnection::new(stream, server, client, traffic, links, script_threads)
    }

    /// Detects TLS, performs the handshake if needed, and returns the connection.
    async fn handshake<S: Socket>(
        &self,
        new: NewConnection<S>,
        client: &Arc<Client>,
    ) -> Result<ServedConnection<MaybeTlsStream<S>>, CloseReason> {
        // A tunnel is never a member, and its frames can cost much before the first request arrives.
        let tenant =
            if client.is_tunnelled { Tenant::ANONYMOUS_EXPENSIVE } else { Tenant::CONNECTING };
        client.note_tenant(tenant);

        let Some(tls) = &self.tls else {
            return Ok(self.connection(MaybeTlsStream::Plain(new.stream), client.clone()));
        };
        // The handshake future is boxed to keep every connection's task small.
        let handshaking = Box::pin(self.accept_tls(tls, new, client));
        let greeted = match pre_auth_limits(self.server.security(), client, false) {
            None => handshaking.await?,
            Some(bounds) => match tokio::time::timeout(bounds.idle_timeout, handshaking).await {
                Ok(greeted) => greeted?,
                Err(_) => return Err(CloseReason::IdleTimeout),
            },
        };
        if let Some(tls_info) = greeted.tls {
            client.note_tls(tls_info);
        }
        let mut connection = self.connection(greeted.stream, client.clone());
        connection.begin_with(&greeted.first);
        Ok(connection)
    }

    /// Detects TLS and performs the handshake, unless another connection displaces this one.
    async fn accept_tls<S: Socket>(
        &self,
        tls: &TlsContext,
        new: NewConnection<S>,
        client: &Client,
    ) -> Result<AcceptedStream<S>, CloseReason> {
        let NewConnection { mut stream, remote_end, is_within_limit } = new;
        let first = FirstBytes::read(&mut stream).await.map_err(|_| CloseReason::PeerLeft)?;

        let address = client.remote.map(|remote| remote.ip());
        let is_member = self.is_member_address(client.remote);
        let lane = if is_member { HandshakeLane::Member } else { HandshakeLane::Client };
        let peer = HandshakePeer { lane, address, remote_end, memory: client.memory.clone() };
        let accepting = tls.accept(stream, first, peer);

        // The limit must never keep out a member or an exempt address.
        let is_displaceable = first.is_tls && is_within_limit && !is_member;
        let accepted = match address {
            Some(address) if is_displaceable && !self.is_exempt_address(address) => {
                let finished = self.pending_handshakes.run(address, accepting).await;
                finished.ok_or(CloseReason::Displaced)?
            }
            _ => accepting.await,
        };
        accepted.map_err(CloseReason::NotEncrypted)
    }

    fn is_member_address(&self, remote: Option<SocketAddr>) -> bool {
        let known = self.links.as_ref().zip(remote);
        known.is_some_and(|(links, remote)| links.is_member_address(remote.ip()))
    }

    async fn admit<S: Socket>(&self, new: NewConnection<S>, client: &Arc<Client>) -> CloseReason {
        match self.server.admit_connection(client.remote) {
            ConnectionVerdict::Open => match self.handshake(new, client).await {
                Ok(connection) => connection.serve().await,
                Err(ended) => ended,
            },
            // The future of a queued connection is boxed to keep every connection's task small.
            ConnectionVerdict::Queued(queue_slot) => {
                Box::pin(self.admit_queued(new, client, queue_slot)).await
            }
            ConnectionVerdict::Rejected => {
                Box::pin(self.reject(new, client)).await;
                CloseReason::PeerLeft
            }
        }
    }

    /// Performs the TLS handshake while a rate-limited connection is queued. The queue slot expires
    /// even during the handshake, so that silent clients cannot fill the queue.
    async fn admit_queued<S: Socket>(
        &self,
        new: NewConnection<S>,
        client: &Arc<Client>,
        queue_slot: QueuedConnection,
    ) -> CloseReason {
        let begins = Instant::now() + queue_slot.after;
        let mut handshaking = pin!(self.handshake(new, client));
        match timeout_at(begins, handshaking.as_mut()).await {
            Ok(Ok(connection)) => connection.serve_when_admitted(queue_slot, begins).await,
            Ok(Err(ended)) => ended,
            Err(_) => {
                drop(queue_slot);
                match handshaking.await {
                    Ok(connection) => connection.serve().await,
                    Err(ended) => ended,
                }
            }
        }
    }

    /// Serves the connection and returns true if the peer is a replica set member.
    async fn serve_member<S: Socket>(
        &self,
        new: NewConnection<S>,
        client: &Arc<Client>,
        undecided: Undecided,
    ) -> bool {
        match tokio::time::timeout(MEMBER_DETECTION_TIMEOUT, self.handshake(new, client)).await {
            Ok(Ok(connection)) => connection.serve_member(undecided).await,
            _ => false,
        }
    }

    async fn serve<S: Socket>(&self, new: NewConnection<S>, client: Arc<Client>) {
        let mut listed = self.connections.register(&client);
        let closed = async {
            listed.ended().await;

            // Cancelling an operation needs admission, so the connection then ends itself.
            client.request_hang_up();
            if client.has_running_operation() {
                pending::<()>().await;
            }
        };
        let ended = tokio::select! {
            biased;
            () = closed => CloseReason::HungUp,
            ended = self.admit(new, &client) => ended,
        };
        drop(listed);
        client.stop_lingering();

        if !may_log_connection(self.server.security(), &client) {
            return;
        }
        match ended {
            CloseReason::PeerLeft | CloseReason::HungUp => {}
            CloseReason::ReadStalled => tracing::info!(
                target: "NETWORK",
                id = 7_100_240,
                remote = client.remote_text(),
                "Closing a connection because the server is low on memory and the client is not \
                 reading its reply"
            ),
            CloseReason::Displaced => tracing::info!(
                target: "NETWORK",
                id = 7_148_403,
                remote = client.remote_text(),
                "Closing a connection during its TLS handshake, because there are too many open \
                 connections and its address has the most unfinished handshakes"
            ),
            CloseReason::IdleTimeout => tracing::debug!(
                target: "NETWORK",
                id = 7_100_241,
                remote = client.remote_text(),
                "Closing an idle unauthenticated connection"
            ),
            CloseReason::Failed(error) => tracing::debug!(
                target: "NETWORK",
                id = 22989,
                error = %error,
                remote = client.remote_text(),
                "Error receiving request from client"
            ),
            CloseReason::ProtocolBroken(violation) => tracing::info!(
                target: "NETWORK",
                id = 22988,
                error = %violation,
                code = violation.code().number(),
                remote = client.remote_text(),
                "Closing a connection after a wire protocol violation"
            ),
            CloseReason::NotEncrypted(refusal) => tracing::info!(
                target: "NETWORK",
                id = 22988,
                error = %refusal,
                code = Code::SSLHandshakeFailed.number(),
                remote = client.remote_text(),
                "Error receiving request from client. Ending connection from remote"
            ),
        }
        if !self.is_quiet() {
            tracing::info!(
                target: "NETWORK",
                id = 22944,
                remote = client.remote_text(),
                connectionId = client.id,
                "Connection ended"
            );
        }
    }

    /// Closes a connection that exceeds the connection rate limit, unless it is from another
    /// member.
    async fn reject<S>(&self, new: NewConnection<S>, client: &Arc<Client>)
    where
        S: Socket,
    {
        let is_member = match self.undecided(client.remote) {
            Some(undecided) => self.serve_member(new, client, undecided).await,
            None => false,
        };
        if !is_member {
            tracing::debug!(
                target: "NETWORK",
                id = 7_100_047,
                remote = client.remote_text(),
                "Connection refused because the connection rate limit was exceeded"
            );
        }
    }
}

/// Guard that counts an over-limit connection while the server checks whether it is from a member.
pub(crate) struct Undecided {
    traffic: Arc<Traffic>,
}

impl Drop for Undecided {
    fn drop(&mut self) {
        self.traffic.undecided.fetch_sub(1, Ordering::Relaxed);
    }
}

struct OpenConnection {
    traffic: Arc<Traffic>,
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.traffic.current.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Attributes the log lines and the CPU stalls of `work` to a client.
pub(crate) fn for_client<F: Future>(
    client: &Client,
    work: F,
) -> impl Future<Output = F::Output> + use<F> {
    let activity = Activity::Connection { id: client.id };
    cpu_stalls::watch_task(activity, Box::pin(in_context(client.name().into(), work)))
}
