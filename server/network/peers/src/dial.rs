//! Connects to another member: name resolution, TCP, TLS and error classification.
//!
//! A refused connection is distinguished from a timeout, because it proves that the member's
//! process is not running.

use crate::Timing;
use quire_transport::tls::{MaybeTlsStream, TlsContext};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use std::{fmt, io};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub(crate) type MemberStream = MaybeTlsStream<TcpStream>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DialError {
    /// The host is up, but nothing listens on the port.
    Refused,
    /// The name does not resolve, or the host does not respond.
    Unreachable(String),
    /// The connection failed, or the reply was malformed.
    Broken(String),
    /// The peer rejected the handshake.
    Rejected { code: i32, message: String },
    /// The peer is not the expected member, or failed to prove its identity.
    Unverified(String),
}

impl fmt::Display for DialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DialError::Refused => write!(f, "Connection refused"),
            DialError::Unreachable(text)
            | DialError::Broken(text)
            | DialError::Unverified(text) => {
                write!(f, "{text}")
            }
            DialError::Rejected { code, message } => write!(f, "{message} ({code})"),
        }
    }
}

impl DialError {
    pub(crate) fn cut() -> DialError {
        DialError::Broken("cut off by a fail point".to_owned())
    }

    /// Returns the error category to log.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            DialError::Refused => "refused",
            DialError::Unreachable(_) => "unreachable",
            DialError::Broken(_) => "broken",
            DialError::Rejected { .. } => "rejected",
            DialError::Unverified(_) => "unverified",
        }
    }
}

/// A host name with its pending DNS lookup. Lookups cannot be cancelled, so a pending one is
/// reused; otherwise an unresponsive resolver would exhaust the blocking threads.
pub(crate) struct HostResolver {
    host: String,
    running: Option<JoinHandle<io::Result<Vec<SocketAddr>>>>,
}

impl HostResolver {
    pub(crate) fn of(host: &str) -> HostResolver {
        HostResolver { host: host.to_owned(), running: None }
    }

    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    async fn addresses(&mut self, time_limit: Duration) -> Result<Vec<SocketAddr>, DialError> {
        let host = &self.host;
        let look_up = || {
            let host = host.clone();
            tokio::spawn(async move { lookup_host(host).await.map(Iterator::collect) })
        };
        let running = self.running.get_or_insert_with(look_up);
        let why = match timeout(time_limit, running).await {
            Ok(found) => {
                self.running = None;
                match found {
                    Ok(Ok(addresses)) => return Ok(addresses),
                    Ok(Err(error)) => error.to_string(),
                    Err(error) => error.to_string(),
                }
            }
            Err(_) => "the DNS lookup timed out".to_owned(),
        };
        Err(DialError::Unreachable(format!("cannot resolve {}: {why}", self.host)))
    }
}

/// Resolves the host name and connects to it.
pub(crate) async fn connect(
    name: &mut HostResolver,
    timing: &Timing,
) -> Result<TcpStream, DialError> {
    let resolved = name.addresses(timing.connect_max).await?;
    connect_any(resolved, timing).await
}

/// Connects back to a peer at the host name that it claims. Fails unless that name resolves to the
/// peer's source address.
pub(crate) async fn connect_back(
    name: &mut HostResolver,
    caller: Option<IpAddr>,
    timing: &Timing,
) -> Result<TcpStream, DialError> {
    let mut resolved = name.addresses(timing.connect_max).await?;
    resolved.retain(|address| caller.is_some_and(|caller| is_same_host(address.ip(), caller)));
    if resolved.is_empty() {
        let text =
            "the peer's source IP address does not match the host name it claims in its handshake";
        return Err(DialError::Unverified(text.to_owned()));
    }
    connect_any(resolved, timing).await
}

fn is_same_host(one: IpAddr, other: IpAddr) -> bool {
    let (one, other) = (one.to_canonical(), other.to_canonical());
    one == other || (one.is_loopback() && other.is_loopback())
}

async fn connect_any(resolved: Vec<SocketAddr>, timing: &Timing) -> Result<TcpStream, DialError> {
    let share = u32::try_from(resolved.len()).unwrap_or(1).max(1);
    let mut failure = None;
    for address in resolved {
        match connect_address(address, timing.connect_max / share, timing).await {
            Ok(stream) => return Ok(stream),
            // Report `Refused` only if every address refuses.
            Err(DialError::Refused) if failure.is_some() => {}
            Err(other) => failure = Some(other),
        }
    }
    Err(failure.unwrap_or_else(|| {
        DialError::Unreachable("the host name resolved to no addresses".to_owned())
    }))
}

pub(crate) async fn connect_address(
    address: SocketAddr,
    time_limit: Duration,
    timing: &Timing,
) -> Result<TcpStream, DialError> {
    match timeout(time_limit, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => {
            set_socket_options(&stream, timing);
            Ok(stream)
        }
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Err(DialError::Refused)
        }
        Ok(Err(error)) => Err(DialError::Unreachable(error.to_string())),
        Err(_) => Err(DialError::Unreachable("the connection timed out".to_owned())),
    }
}

/// Performs the TLS handshake if TLS is enabled.
pub(crate) async fn encrypt(
    tls: Option<&TlsContext>,
    host: &str,
    stream: TcpStream,
    timing: &Timing,
) -> Result<MemberStream, DialError> {
    let Some(tls) = tls else { return Ok(MaybeTlsStream::Plain(stream)) };
    match timeout(timing.answer_max, tls.connect(host, stream)).await {
        Ok(Ok(stream)) => Ok(stream),
        // These error kinds mean a bad certificate or TLS version. A peer that is merely shutting
        // down cannot cause them.
        Ok(Err(error))
            if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput) =>
        {
            Err(DialError::Unverified(format!("TLS handshake with {host} failed: {error}")))
        }
        Ok(Err(error)) => Err(DialError::Broken(error.to_string())),
        Err(_) => Err(DialError::Unreachable("the TLS handshake timed out".to_owned())),
    }
}

/// Sets socket options, best effort: a failure only adds latency or delays the detection of a dead
/// host.
fn set_socket_options(stream: &TcpStream, timing: &Timing) {
    let _ = stream.set_nodelay(true);
    // `TCP_USER_TIMEOUT` applies only to unacknowledged data. That is enough to detect a dead host,
    // because peer connections send keepalives continuously.
    let millis = u32::try_from(timing.silence_max.as_millis()).unwrap_or(u32::MAX);
    let _ = rustix::net::sockopt::set_tcp_user_timeout(stream, millis);
}

/// Describes a connection error for humans, with clearer text for end of file and timeouts.
pub(crate) fn describe_error(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => "connection closed by peer".to_owned(),
        io::ErrorKind::TimedOut => "connection timed out".to_owned(),
        _ => error.to_string(),
    }
}

/// Returns whether an error means that the peer closed the connection, as opposed to a timeout.
pub(crate) fn closed_by_peer(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
