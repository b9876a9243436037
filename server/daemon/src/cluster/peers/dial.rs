//! Reaching another member's host.
//!
//! Owns resolving, connecting, encrypting and the kinds of failure. A host that refuses is told from one that is
//! silent: the first says that its process is gone, the second says nothing.

use super::Timing;
use crate::transport::tls::{MaybeTlsStream, TlsContext};
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// A connection to another member.
pub(super) type MemberStream = MaybeTlsStream<TcpStream>;

/// Why there is no link to a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DialError {
    /// The host answers, and nobody listens there.
    Refused,
    /// The name does not resolve, or nothing comes back.
    Unreachable(String),
    /// The connection broke, or what came over it was no answer.
    Broken(String),
    /// The other side said no.
    Rejected { code: i32, message: String },
    /// Whoever answers is not who was looked for, or has not proven it.
    Stranger(String),
}

impl fmt::Display for DialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DialError::Refused => write!(f, "Connection refused"),
            DialError::Unreachable(text) | DialError::Broken(text) | DialError::Stranger(text) => {
                write!(f, "{text}")
            }
            DialError::Rejected { code, message } => write!(f, "{message} ({code})"),
        }
    }
}

impl DialError {
    /// A test wants no connection.
    pub(super) fn cut() -> DialError {
        DialError::Broken("cut off by a fail point".to_owned())
    }

    /// The kind in a word, for the log.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            DialError::Refused => "refused",
            DialError::Unreachable(_) => "unreachable",
            DialError::Broken(_) => "broken",
            DialError::Rejected { .. } => "rejected",
            DialError::Stranger(_) => "stranger",
        }
    }
}

/// The name of a host, and its lookup while that is running. A lookup cannot be called off: while a
/// name service is silent, asking again each time would use up the threads that wait for it.
pub(super) struct Name {
    host: String,
    running: Option<JoinHandle<io::Result<Vec<SocketAddr>>>>,
}

impl Name {
    pub(super) fn of(host: &str) -> Name {
        Name { host: host.to_owned(), running: None }
    }

    pub(super) fn host(&self) -> &str {
        &self.host
    }

    async fn addresses(&mut self, patience: Duration) -> Result<Vec<SocketAddr>, DialError> {
        let host = &self.host;
        let look_up = || {
            let host = host.clone();
            tokio::spawn(async move { lookup_host(host).await.map(Iterator::collect) })
        };
        let running = self.running.get_or_insert_with(look_up);
        let why = match timeout(patience, running).await {
            Ok(found) => {
                self.running = None;
                match found {
                    Ok(Ok(addresses)) => return Ok(addresses),
                    Ok(Err(error)) => error.to_string(),
                    Err(error) => error.to_string(),
                }
            }
            Err(_) => "no answer".to_owned(),
        };
        Err(DialError::Unreachable(format!("cannot resolve {}: {why}", self.host)))
    }
}

/// Connects to `host:port`, resolving the name anew.
pub(super) async fn reach(name: &mut Name, timing: &Timing) -> Result<TcpStream, DialError> {
    let resolved = name.addresses(timing.connect_max).await?;
    reach_any(resolved, timing).await
}

/// The same, but only where somebody is who has called from `caller`. Whoever names another host gets
/// [`DialError::Stranger`].
pub(super) async fn reach_back(
    name: &mut Name,
    caller: Option<IpAddr>,
    timing: &Timing,
) -> Result<TcpStream, DialError> {
    let mut resolved = name.addresses(timing.connect_max).await?;
    resolved.retain(|address| caller.is_some_and(|caller| is_one_host(address.ip(), caller)));
    if resolved.is_empty() {
        let text = "it has not called from the address that it names";
        return Err(DialError::Stranger(text.to_owned()));
    }
    reach_any(resolved, timing).await
}

fn is_one_host(one: IpAddr, other: IpAddr) -> bool {
    let (one, other) = (one.to_canonical(), other.to_canonical());
    one == other || (one.is_loopback() && other.is_loopback())
}

async fn reach_any(resolved: Vec<SocketAddr>, timing: &Timing) -> Result<TcpStream, DialError> {
    let share = u32::try_from(resolved.len()).unwrap_or(1).max(1);
    let mut failure = None;
    for address in resolved {
        match reach_address(address, timing.connect_max / share, timing).await {
            Ok(stream) => return Ok(stream),
            // Refused counts only when every address refuses.
            Err(DialError::Refused) if failure.is_some() => {}
            Err(other) => failure = Some(other),
        }
    }
    Err(failure.unwrap_or_else(|| DialError::Unreachable("the name has no address".to_owned())))
}

/// Connects to an address that was resolved before.
pub(super) async fn reach_address(
    address: SocketAddr,
    patience: Duration,
    timing: &Timing,
) -> Result<TcpStream, DialError> {
    match timeout(patience, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => {
            prepare(&stream, timing);
            Ok(stream)
        }
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Err(DialError::Refused)
        }
        Ok(Err(error)) => Err(DialError::Unreachable(error.to_string())),
        Err(_) => Err(DialError::Unreachable("no answer".to_owned())),
    }
}

/// Encrypts a connection, where members do that.
pub(super) async fn encrypt(
    tls: Option<&TlsContext>,
    host: &str,
    stream: TcpStream,
    timing: &Timing,
) -> Result<MemberStream, DialError> {
    let Some(tls) = tls else { return Ok(MaybeTlsStream::Plain(stream)) };
    match timeout(timing.answer_max, tls.connect(host, stream)).await {
        Ok(Ok(stream)) => Ok(stream),
        // Certificates and versions: a process that ends says nothing of them.
        Ok(Err(error))
            if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput) =>
        {
            Err(DialError::Stranger(format!("no TLS with {host}: {error}")))
        }
        Ok(Err(error)) => Err(DialError::Broken(error.to_string())),
        Err(_) => Err(DialError::Unreachable("no answer".to_owned())),
    }
}

/// Neither option is vital: without them a link is slower, or notices a silent host later.
fn prepare(stream: &TcpStream, timing: &Timing) {
    let _ = stream.set_nodelay(true);
    // Counted for what was sent and not acknowledged. Ours go out all the time.
    let millis = u32::try_from(timing.silence_max.as_millis()).unwrap_or(u32::MAX);
    let _ = rustix::net::sockopt::set_tcp_user_timeout(stream, millis);
}

/// What broke a connection, for people: a closed one is no "unexpected end of file" to them.
pub(super) fn in_words(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => "the other end closed it".to_owned(),
        io::ErrorKind::TimedOut => "nothing was heard for too long".to_owned(),
        _ => error.to_string(),
    }
}

/// Whether an error says that the other end closed the connection, and not that it fell silent.
pub(super) fn closed_by_peer(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
