//! A client that sends a single command to another replica set member.
//!
//! Each command uses a new connection, since this is rare. Dropping the future closes the
//! connection, which also cancels the remote command. With internal authentication, both sides
//! authenticate first.

use crate::key_file::SecretKey;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, as_exact_i64};
use quire_privileges::EXTERNAL;
use quire_process::random;
use quire_protocol::{
    ClientReply, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, MessageFlags, MsgRequest,
};
use quire_sasl::{ScramClientFirst, ScramMechanism, X509};
use quire_transport::tls::{MaybeTlsStream, TlsContext};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A host that has not acknowledged TCP traffic for this long is considered dead. This does not
/// limit the command's duration.
const DEAD_PEER_TIMEOUT: Duration = Duration::from_secs(15);

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// The credential for internal authentication between members.
#[derive(Clone)]
pub enum MemberCredential {
    Key(SecretKey),
    /// The TLS client certificate (X.509).
    Certificate,
}

#[derive(Clone)]
pub struct MemberLogin {
    pub proof: MemberCredential,
    /// Whether to send the command even if authentication fails. This supports members that have no
    /// key file yet.
    pub is_optional: bool,
}

/// Sends a command to `host` and returns its reply, which may be an error reply.
pub async fn send_command(
    (tls, login): (Option<Arc<TlsContext>>, Option<MemberLogin>),
    host: String,
    command: DocBuf,
) -> Result<DocBuf, String> {
    let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(&host)).await;
    let stream = match connected {
        Ok(connected) => connected.map_err(|error| error.to_string())?,
        Err(_) => return Err("no answer".to_owned()),
    };
    set_socket_options(&stream);
    let mut stream = match tls {
        None => MaybeTlsStream::Plain(stream),
        Some(tls) => match timeout(HANDSHAKE_TIMEOUT, tls.connect(&host, stream)).await {
            Ok(encrypted) => encrypted.map_err(|error| error.to_string())?,
            Err(_) => return Err("no answer".to_owned()),
        },
    };
    if let Some(login) = login {
        let logged_in = match &login.proof {
            MemberCredential::Key(key) => authenticate_scram(&mut stream, key).await,
            MemberCredential::Certificate => authenticate_x509(&mut stream).await,
        };
        match logged_in {
            Err(failure) if !login.is_optional => return Err(failure),
            _ => {}
        }
    }
    let reply = exchange(&mut stream, &command).await.map_err(|error| error.to_string())?;
    Ok(DocBuf::from(reply.body()))
}

const MEMBER: (&str, &str) = ("__system", "local");

/// Authenticates with the connection's X.509 certificate. The peer's certificate was verified
/// during the handshake.
async fn authenticate_x509(stream: &mut MaybeTlsStream<TcpStream>) -> Result<(), String> {
    let mut command = DocBuilder::new();
    command.append_i32("authenticate", 1).append_str("mechanism", X509);
    command.append_str("$db", EXTERNAL);
    let reply = exchange(stream, &command.finish()).await.map_err(|error| error.to_string())?;
    match reply.body().get("ok").and_then(as_exact_i64) {
        Some(1) => Ok(()),
        _ => Err(format!("authentication to the member failed: {}", error_message(reply.body()))),
    }
}

/// Authenticates mutually with SCRAM, using the shared key.
async fn authenticate_scram(
    stream: &mut MaybeTlsStream<TcpStream>,
    key: &str,
) -> Result<(), String> {
    let mechanism = ScramMechanism::Sha256;
    let failed =
        |fault: quire_sasl::ScramError| format!("authentication to the member failed: {fault}");
    let nonce = format!("{:016x}{:016x}", random::bits(), random::bits());
    let (asking, first) =
        ScramClientFirst::start(mechanism, (MEMBER.0, key), &nonce).map_err(failed)?;
    let answer = sasl_step(stream, &first, |command| {
        command.append_i32("saslStart", 1).append_str("mechanism", mechanism.name());
        command.append_with("options", |options| {
            options.append_bool("skipEmptyExchange", true);
        });
    });
    let (proving, proof) = asking.prove(&answer.await?).map_err(failed)?;
    let last = sasl_step(stream, &proof, |command| {
        command.append_i32("saslContinue", 1).append_i32("conversationId", 1);
    });
    proving.confirm(&last.await?).map_err(failed)
}

/// Sends one SASL message and returns the reply's payload.
async fn sasl_step(
    stream: &mut MaybeTlsStream<TcpStream>,
    payload: &[u8],
    begin: impl FnOnce(&mut DocBuilder),
) -> Result<Vec<u8>, String> {
    let mut command = DocBuilder::new();
    begin(&mut command);
    command.append("payload", RawValue::Binary { subtype: 0, bytes: payload });
    command.append_str("$db", MEMBER.1);
    let reply = exchange(stream, &command.finish()).await.map_err(|error| error.to_string())?;
    match reply.body().get("payload") {
        Some(RawValue::Binary { bytes, .. }) => Ok(bytes.to_vec()),
        _ => Err(format!("authentication to the member failed: {}", error_message(reply.body()))),
    }
}

fn error_message(reply: RawDoc<'_>) -> &str {
    reply.get("errmsg").and_then(RawValue::as_str).unwrap_or("no answer")
}

/// Sets socket options, best effort: a failure only adds latency or delays the detection of a dead
/// host.
fn set_socket_options(stream: &TcpStream) {
    use rustix::net::sockopt;
    let _ = stream.set_nodelay(true);
    let _ = sockopt::set_socket_keepalive(stream, true);
    let _ = sockopt::set_tcp_keepidle(stream, KEEPALIVE_INTERVAL);
    let _ = sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL);
    let millis = u32::try_from(DEAD_PEER_TIMEOUT.as_millis()).unwrap_or(u32::MAX);
    // `TCP_USER_TIMEOUT` applies to keepalive probes as well as to unacknowledged data.
    let _ = sockopt::set_tcp_user_timeout(stream, millis);
}

async fn exchange(
    stream: &mut MaybeTlsStream<TcpStream>,
    command: &DocBuf,
) -> io::Result<ClientReply> {
    let body = command.as_raw();
    let mut out = Vec::new();
    MsgRequest { request_id: 1, flags: MessageFlags::NONE, body, sequences: &[] }.write(&mut out);
    stream.write_all(&out).await?;
    stream.flush().await?;
    let mut frames = FrameBuffer::new();
    loop {
        if let Some(message) = frames.next_message(MESSAGE_BYTES_MAX).map_err(invalid)? {
            return ClientReply::decode(message, DecodeLimits::default()).map_err(invalid);
        }
        if stream.read_buf(frames.read_buffer()).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}
