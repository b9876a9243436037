//! Sending a command to another member as a client would.
//!
//! Owns the connection for it, which lasts for one command: nobody does that often. Dropping the
//! future closes it, and so ends the command there too. Where members share a key, it logs in first: the
//! other one asks its clients who they are, and has to prove itself as well.

use crate::cluster::key_file::SecretKey;
use crate::process::random;
use crate::transport::tls::{MaybeTlsStream, TlsContext};
use quire_access::EXTERNAL;
use quire_auth::{ScramAsking, ScramMechanism, X509};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, as_exact_i64};
use quire_protocol::{
    ClientReply, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, MessageFlags, MsgRequest,
};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long a host may take to answer the call.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// How long it may take until it encrypts.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// A host that has not answered the kernel for so long is gone. How long the command takes is another
/// matter, and bounded by nothing here.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// How often a host that says nothing is asked whether it is there.
const PROBE_EVERY: Duration = Duration::from_secs(5);

/// What shows that one is a member.
#[derive(Clone)]
pub(crate) enum MemberProof {
    Key(SecretKey),
    /// That of the connection.
    Certificate,
}

/// How one proves to be a member.
#[derive(Clone)]
pub(crate) struct MemberLogin {
    pub(crate) proof: MemberProof,
    /// Some members have no key yet, and cannot tell one.
    pub(crate) is_optional: bool,
}

/// The reply to a command, whatever it says.
pub(crate) async fn ask(
    (tls, login): (Option<Arc<TlsContext>>, Option<MemberLogin>),
    host: String,
    command: DocBuf,
) -> Result<DocBuf, String> {
    let connected = timeout(CONNECT_MAX, TcpStream::connect(&host)).await;
    let stream = match connected {
        Ok(connected) => connected.map_err(|error| error.to_string())?,
        Err(_) => return Err("no answer".to_owned()),
    };
    prepare(&stream);
    let mut stream = match tls {
        None => MaybeTlsStream::Plain(stream),
        Some(tls) => match timeout(HANDSHAKE_MAX, tls.connect(&host, stream)).await {
            Ok(encrypted) => encrypted.map_err(|error| error.to_string())?,
            Err(_) => return Err("no answer".to_owned()),
        },
    };
    if let Some(login) = login {
        let logged_in = match &login.proof {
            MemberProof::Key(key) => log_in(&mut stream, key).await,
            MemberProof::Certificate => show_certificate(&mut stream).await,
        };
        match logged_in {
            Err(failure) if !login.is_optional => return Err(failure),
            _ => {}
        }
    }
    let reply = exchange(&mut stream, &command).await.map_err(|error| error.to_string())?;
    Ok(DocBuf::from(reply.body()))
}

/// The user that every member is to the others.
const MEMBER: (&str, &str) = ("__system", "local");

/// Logs in as whom the certificate of this connection names. The other side has shown its own by then.
async fn show_certificate(stream: &mut MaybeTlsStream<TcpStream>) -> Result<(), String> {
    let mut command = DocBuilder::new();
    command.append_i32("authenticate", 1).append_str("mechanism", X509);
    command.append_str("$db", EXTERNAL);
    let reply = exchange(stream, &command.finish()).await.map_err(|error| error.to_string())?;
    match reply.body().get("ok").and_then(as_exact_i64) {
        Some(1) => Ok(()),
        _ => Err(format!("it cannot log in there: {}", words(reply.body()))),
    }
}

/// Proves to have the key, and has the other side prove it.
async fn log_in(stream: &mut MaybeTlsStream<TcpStream>, key: &str) -> Result<(), String> {
    let mechanism = ScramMechanism::Sha256;
    let failed = |fault: quire_auth::ScramFault| format!("it cannot log in there: {fault}");
    let nonce = format!("{:016x}{:016x}", random::bits(), random::bits());
    let (asking, first) = ScramAsking::begin(mechanism, (MEMBER.0, key), &nonce).map_err(failed)?;
    let answer = say(stream, &first, |command| {
        command.append_i32("saslStart", 1).append_str("mechanism", mechanism.name());
        command.append_with("options", |options| {
            options.append_bool("skipEmptyExchange", true);
        });
    });
    let (proving, proof) = asking.prove(&answer.await?).map_err(failed)?;
    let last = say(stream, &proof, |command| {
        command.append_i32("saslContinue", 1).append_i32("conversationId", 1);
    });
    proving.confirm(&last.await?).map_err(failed)
}

/// Sends one message of the login, and gives the answer to it.
async fn say(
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
        _ => Err(format!("it cannot log in there: {}", words(reply.body()))),
    }
}

fn words(refusal: RawDoc<'_>) -> &str {
    refusal.get("errmsg").and_then(RawValue::as_str).unwrap_or("no answer")
}

/// None of it is vital: without it the command leaves a little later, or a host that vanished without
/// closing anything is missed later.
fn prepare(stream: &TcpStream) {
    use rustix::net::sockopt;
    let _ = stream.set_nodelay(true);
    let _ = sockopt::set_socket_keepalive(stream, true);
    let _ = sockopt::set_tcp_keepidle(stream, PROBE_EVERY);
    let _ = sockopt::set_tcp_keepintvl(stream, PROBE_EVERY);
    let millis = u32::try_from(SILENCE_MAX.as_millis()).unwrap_or(u32::MAX);
    // Counts for probes that are not answered as for bytes that are not.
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
        if stream.read_buf(frames.room()).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}
