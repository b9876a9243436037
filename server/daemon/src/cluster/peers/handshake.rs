//! The authentication handshake between replica set members, for both the opener and the acceptor.
//!
//! The opener proves knowledge of the key first, so an unauthenticated client learns nothing that
//! depends on the key.

use super::dial::DialError;
use super::hello::{self, Challenge, Opening, PeerHello, PeerStatus, Purpose, Testimony};
use super::proof::{self, Side, Transcript};
use super::{Identity, Timing};
use quire_bson::{DocBuf, DocBuilder};
use quire_errors::{Code, CommandError};
use quire_protocol::{
    ClientReply, DecodeLimits, FrameBuffer, MessageFlags, MsgRequest, Rejected, ReplyTo, Request,
    decode, write_reply,
};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Maximum size of a handshake message.
const MESSAGE_BYTES_MAX: usize = 4096;

/// Why the acceptor did not complete a handshake.
#[derive(Debug)]
pub(super) enum Unwelcome {
    /// The opener was rejected. The string is a short reason, used to rate-limit log messages.
    Refused(&'static str, CommandError),
    Lost(io::Error),
}

impl From<io::Error> for Unwelcome {
    fn from(error: io::Error) -> Unwelcome {
        Unwelcome::Lost(error)
    }
}

/// The opener's parameters for one handshake.
pub(super) struct HandshakeCall {
    pub(super) purpose: Purpose,
    /// The node id that the acceptor must have. `None` accepts any node.
    pub(super) expected: Option<u64>,
    pub(super) nonce: proof::Nonce,
    pub(super) about: Option<u64>,
}

impl HandshakeCall {
    /// Creates the parameters with a fresh random nonce.
    pub(super) fn new(purpose: Purpose, expected: Option<u64>) -> Result<HandshakeCall, DialError> {
        let nonce = proof::nonce().ok_or_else(|| DialError::Broken("failed to generate a random nonce".to_owned()))?;
        Ok(HandshakeCall { purpose, expected, nonce, about: None })
    }
}

/// Runs the opener's side of the handshake and returns the acceptor's hello.
pub(super) async fn introduce<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    (identity, host): (&Identity, String),
    HandshakeCall { purpose, expected, nonce, about }: HandshakeCall,
    timing: &Timing,
) -> Result<PeerHello, DialError> {
    let set_name = identity.set_name.clone();
    let opening = Opening { purpose, set_name, node: identity.node, host, nonce, about };
    let mut asking = Asking { stream, frames: FrameBuffer::new(), timing, asked: 0 };
    let answer = asking.ask(&opening.command()).await?;
    let challenge = Challenge::parse(answer.body()).map_err(nonsense)?;
    if expected.is_some_and(|expected| expected != challenge.node) {
        let text = "the host has a different node id than the configured member; its data directory may \
             have been replaced";
        return Err(DialError::Stranger(text.to_owned()));
    }
    let keys = &identity.keys;
    if challenge.keyed && keys.is_empty() || keys.are_asked_for() && !challenge.proves {
        let text = "only one of the two members has a key file";
        return Err(DialError::Stranger(text.to_owned()));
    }
    let transcript = Transcript {
        opener: identity.node,
        acceptor: challenge.node,
        opener_nonce: nonce,
        acceptor_nonce: challenge.nonce,
    };
    let proof = identity.keys.prove(Side::Opener, &transcript);
    let answer = asking.ask(&hello::proof_command(proof)).await?;
    let proven = hello::proof(answer.body());
    if !identity.keys.believe(Side::Acceptor, &transcript, proven) {
        return Err(DialError::Stranger("the peer failed key file authentication".to_owned()));
    }
    PeerHello::parse(challenge.node, answer.body()).map_err(nonsense)
}

fn nonsense(error: CommandError) -> DialError {
    DialError::Broken(format!("invalid handshake reply: {}", error.message()))
}

/// The opener's connection: sends handshake commands and reads their replies.
struct Asking<'a, S> {
    stream: &'a mut S,
    frames: FrameBuffer,
    timing: &'a Timing,
    asked: i32,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Asking<'_, S> {
    async fn ask(&mut self, command: &DocBuf) -> Result<ClientReply, DialError> {
        let patience = self.timing.answer_max;
        let answer = match timeout(patience, self.exchange(command)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => return Err(DialError::Broken(error.to_string())),
            Err(_) => return Err(DialError::Unreachable("timed out waiting for a handshake reply".to_owned())),
        };
        let body = answer.body();
        if body.get("ok").and_then(quire_bson::as_exact_i64) == Some(1) {
            return Ok(answer);
        }
        let code = body.get("code").and_then(quire_bson::as_exact_i64).unwrap_or_default();
        let message = body.get("errmsg").and_then(quire_bson::RawValue::as_str);
        Err(DialError::Rejected {
            code: i32::try_from(code).unwrap_or_default(),
            message: message.unwrap_or("no reason given").to_owned(),
        })
    }

    async fn exchange(&mut self, command: &DocBuf) -> io::Result<ClientReply> {
        self.asked = self.asked.wrapping_add(1);
        let body = command.as_raw();
        let request =
            MsgRequest { request_id: self.asked, flags: MessageFlags::NONE, body, sequences: &[] };
        let mut out = Vec::new();
        request.write(&mut out);
        self.stream.write_all(&out).await?;
        self.stream.flush().await?;
        let message = next_message(self.stream, &mut self.frames).await?;
        ClientReply::decode(message, DecodeLimits::default()).map_err(invalid)
    }
}

/// Runs the acceptor's side of the handshake, starting from the opener's first command. Sends the
/// error reply if the opener is rejected.
pub(super) async fn welcome<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    frames: &mut FrameBuffer,
    first: &Request,
    (identity, status): (&Identity, Result<PeerStatus, CommandError>),
    testify: impl Fn(&Opening) -> Testimony,
    timing: &Timing,
) -> Result<Opening, Unwelcome> {
    let mut answering = Answering { stream, frames, answered: 0 };
    let welcomed = answering.welcome(first, identity, status, testify);
    match timeout(timing.welcome_max, welcomed).await {
        Ok(welcomed) => welcomed,
        Err(_) => Err(Unwelcome::Lost(io::ErrorKind::TimedOut.into())),
    }
}

struct Answering<'a, S> {
    stream: &'a mut S,
    frames: &'a mut FrameBuffer,
    answered: i32,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Answering<'_, S> {
    async fn welcome(
        &mut self,
        first: &Request,
        identity: &Identity,
        status: Result<PeerStatus, CommandError>,
        testify: impl Fn(&Opening) -> Testimony,
    ) -> Result<Opening, Unwelcome> {
        let (opening, status, nonce) = match admit(first, identity, status) {
            Ok(admitted) => admitted,
            Err((reason, error)) => {
                return Err(self.refuse(first.reply_to(), reason, error).await);
            }
        };
        let (keyed, proves) = (identity.keys.are_asked_for(), !identity.keys.is_empty());
        let challenge = Challenge { node: identity.node, nonce, keyed, proves };
        self.answer(first.reply_to(), |doc| challenge.append(doc)).await?;
        let message = next_message(self.stream, self.frames).await?;
        let second = match decode(message, DecodeLimits::default()) {
            Ok(second) => second,
            Err(Rejected::Refused(refusal)) => return Err(invalid(format!("{refusal:?}")).into()),
            Err(Rejected::Closed(violation)) => return Err(invalid(violation).into()),
        };
        let transcript = Transcript {
            opener: opening.node,
            acceptor: identity.node,
            opener_nonce: opening.nonce,
            acceptor_nonce: nonce,
        };
        if let Err((reason, error)) = check_proof(&second, identity, &transcript) {
            return Err(self.refuse(second.reply_to(), reason, error).await);
        }
        let (set_name, process) = (identity.set_name.clone(), identity.process);
        let testimony = testify(&opening);
        let hello = PeerHello { node: identity.node, set_name, process, status, testimony };
        let proof = identity.keys.prove(Side::Acceptor, &transcript);
        self.answer(second.reply_to(), |doc| hello.append(proof, doc)).await?;
        Ok(opening)
    }

    async fn refuse(
        &mut self,
        reply_to: ReplyTo,
        reason: &'static str,
        error: CommandError,
    ) -> Unwelcome {
        let body = quire_request::reply::error_reply(&error);
        let copy = |doc: &mut DocBuilder| {
            for element in body.as_raw() {
                doc.append_element(element);
            }
        };
        match self.answer(reply_to, copy).await {
            Ok(()) => Unwelcome::Refused(reason, error),
            Err(lost) => Unwelcome::Lost(lost),
        }
    }

    async fn answer(
        &mut self,
        reply_to: ReplyTo,
        fill: impl FnOnce(&mut DocBuilder),
    ) -> io::Result<()> {
        self.answered = self.answered.wrapping_add(1);
        let mut out = Vec::new();
        write_reply(&mut out, reply_to, self.answered, MESSAGE_BYTES_MAX, fill).map_err(invalid)?;
        self.stream.write_all(&out).await?;
        self.stream.flush().await
    }
}

type Refusal = (&'static str, CommandError);

/// Runs the checks that precede authentication: message size, syntax, readiness, set name and node
/// id.
fn admit(
    first: &Request,
    identity: &Identity,
    status: Result<PeerStatus, CommandError>,
) -> Result<(Opening, PeerStatus, proof::Nonce), Refusal> {
    if first.message_bytes() > MESSAGE_BYTES_MAX {
        let text = "handshake message exceeds the size limit";
        return Err(("malformed", CommandError::new(Code::ProtocolError, text)));
    }
    let opening = Opening::parse(first.body()).map_err(|error| ("malformed", error))?;
    let status = status.map_err(|error| ("not ready", error))?;
    let is_link = opening.purpose != Purpose::Probe;
    if is_link && opening.set_name != identity.set_name {
        let text = format!(
            "replica set name mismatch: this member belongs to '{}', not '{}'",
            identity.set_name, opening.set_name
        );
        let error = CommandError::new(Code::InconsistentReplicaSetNames, text);
        return Err(("another set", error));
    }
    if is_link && opening.node == identity.node {
        let text = "a member cannot link to itself: both sides have the same node id; do not run a \
             member on a copy of another member's data directory";
        return Err(("own id", CommandError::bad_value(text)));
    }
    let nonce = proof::nonce().ok_or_else(|| {
        ("failed to generate a random nonce", CommandError::internal("failed to generate a random handshake nonce"))
    })?;
    Ok((opening, status, nonce))
}

fn check_proof(
    second: &Request,
    identity: &Identity,
    transcript: &Transcript,
) -> Result<(), Refusal> {
    let proof = hello::parse_proof_command(second).map_err(|error| ("malformed", error))?;
    if identity.keys.believe(Side::Opener, transcript, proof) {
        return Ok(());
    }
    Err(("wrong key", CommandError::new(Code::AuthenticationFailed, "Authentication failed.")))
}

async fn next_message<S: AsyncRead + Unpin>(
    stream: &mut S,
    frames: &mut FrameBuffer,
) -> io::Result<Vec<u8>> {
    loop {
        if let Some(message) = frames.next_message(MESSAGE_BYTES_MAX).map_err(invalid)? {
            return Ok(message);
        }
        if stream.read_buf(frames.room()).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}
