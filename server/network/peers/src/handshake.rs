//! The authentication handshake between replica set members, for both the connecting side (opener)
//! and the listening side (acceptor).
//!
//! The opener proves knowledge of the key first, so an unauthenticated client learns nothing that
//! depends on the key.

use crate::dial::DialError;
use crate::hello::{self, Challenge, Opening, PeerAttestation, PeerHello, PeerStatus, Purpose};
use crate::proof::{self, Side, Transcript};
use crate::{Identity, Timing};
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
pub(crate) enum AcceptHandshakeError {
    /// The connecting peer was rejected. The string is a short reason, used to rate-limit log
    /// messages.
    Rejected(&'static str, CommandError),
    Lost(io::Error),
}

impl From<io::Error> for AcceptHandshakeError {
    fn from(error: io::Error) -> AcceptHandshakeError {
        AcceptHandshakeError::Lost(error)
    }
}

pub(crate) struct HandshakeParams {
    pub(crate) purpose: Purpose,
    /// The Raft node id that the remote member must have. `None` accepts any node.
    pub(crate) expected: Option<u64>,
    pub(crate) nonce: proof::Nonce,
    pub(crate) about: Option<u64>,
}

impl HandshakeParams {
    pub(crate) fn new(
        purpose: Purpose,
        expected: Option<u64>,
    ) -> Result<HandshakeParams, DialError> {
        let nonce = proof::nonce()
            .ok_or_else(|| DialError::Broken("failed to generate a random nonce".to_owned()))?;
        Ok(HandshakeParams { purpose, expected, nonce, about: None })
    }
}

/// Runs the connecting side of the handshake, and returns the identity and status that the remote
/// member reports.
pub(crate) async fn initiate<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    (identity, host): (&Identity, String),
    HandshakeParams { purpose, expected, nonce, about }: HandshakeParams,
    timing: &Timing,
) -> Result<PeerHello, DialError> {
    let set_name = identity.set_name.clone();
    let opening = Opening { purpose, set_name, node: identity.node, host, nonce, about };
    let mut asking = OpenerConnection { stream, frames: FrameBuffer::new(), timing, request_id: 0 };
    let answer = asking.run_command(&opening.command()).await?;
    let challenge = Challenge::parse(answer.body()).map_err(invalid_reply)?;
    if expected.is_some_and(|expected| expected != challenge.node) {
        let text = "the host has a different node id than the configured member; its data directory may \
             have been replaced";
        return Err(DialError::Unverified(text.to_owned()));
    }
    let keys = &identity.keys;
    if challenge.keyed && keys.is_empty() || keys.are_required() && !challenge.proves {
        let text = "only one of the two members has a key file";
        return Err(DialError::Unverified(text.to_owned()));
    }
    let transcript = Transcript {
        opener: identity.node,
        acceptor: challenge.node,
        opener_nonce: nonce,
        acceptor_nonce: challenge.nonce,
    };
    let proof = identity.keys.prove(Side::Opener, &transcript);
    let answer = asking.run_command(&hello::proof_command(proof)).await?;
    let proven = hello::proof(answer.body());
    if !identity.keys.verify(Side::Acceptor, &transcript, proven) {
        return Err(DialError::Unverified("the peer failed key file authentication".to_owned()));
    }
    PeerHello::parse(challenge.node, answer.body()).map_err(invalid_reply)
}

fn invalid_reply(error: CommandError) -> DialError {
    DialError::Broken(format!("invalid handshake reply: {}", error.message()))
}

struct OpenerConnection<'a, S> {
    stream: &'a mut S,
    frames: FrameBuffer,
    timing: &'a Timing,
    request_id: i32,
}

impl<S: AsyncRead + AsyncWrite + Unpin> OpenerConnection<'_, S> {
    async fn run_command(&mut self, command: &DocBuf) -> Result<ClientReply, DialError> {
        let reply_timeout = self.timing.answer_max;
        let answer = match timeout(reply_timeout, self.exchange(command)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => return Err(DialError::Broken(error.to_string())),
            Err(_) => {
                return Err(DialError::Unreachable(
                    "timed out waiting for a handshake reply".to_owned(),
                ));
            }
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
        self.request_id = self.request_id.wrapping_add(1);
        let body = command.as_raw();
        let request = MsgRequest {
            request_id: self.request_id,
            flags: MessageFlags::NONE,
            body,
            sequences: &[],
        };
        let mut out = Vec::new();
        request.write(&mut out);
        self.stream.write_all(&out).await?;
        self.stream.flush().await?;
        let message = next_message(self.stream, &mut self.frames).await?;
        ClientReply::decode(message, DecodeLimits::unauthenticated(MESSAGE_BYTES_MAX))
            .map_err(invalid)
    }
}

/// Runs the listening side of the handshake, starting from the connecting peer's first command.
/// Sends an error reply if the peer is rejected.
pub(crate) async fn respond<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    frames: &mut FrameBuffer,
    first: &Request,
    (identity, status): (&Identity, Result<PeerStatus, CommandError>),
    attest: impl Fn(&Opening) -> PeerAttestation,
    timing: &Timing,
) -> Result<Opening, AcceptHandshakeError> {
    let mut answering = AcceptorConnection { stream, frames, reply_id: 0 };
    let welcomed = answering.respond(first, identity, status, attest);
    match timeout(timing.incoming_handshake_max, welcomed).await {
        Ok(welcomed) => welcomed,
        Err(_) => Err(AcceptHandshakeError::Lost(io::ErrorKind::TimedOut.into())),
    }
}

struct AcceptorConnection<'a, S> {
    stream: &'a mut S,
    frames: &'a mut FrameBuffer,
    reply_id: i32,
}

impl<S: AsyncRead + AsyncWrite + Unpin> AcceptorConnection<'_, S> {
    async fn respond(
        &mut self,
        first: &Request,
        identity: &Identity,
        status: Result<PeerStatus, CommandError>,
        attest: impl Fn(&Opening) -> PeerAttestation,
    ) -> Result<Opening, AcceptHandshakeError> {
        let (opening, status, nonce) = match admit(first, identity, status) {
            Ok(admitted) => admitted,
            Err((reason, error)) => {
                return Err(self.reject(first.reply_to(), reason, error).await);
            }
        };
        let (keyed, proves) = (identity.keys.are_required(), !identity.keys.is_empty());
        let challenge = Challenge { node: identity.node, nonce, keyed, proves };
        self.answer(first.reply_to(), |doc| challenge.append(doc)).await?;
        let message = next_message(self.stream, self.frames).await?;
        let second = match decode(message, DecodeLimits::unauthenticated(MESSAGE_BYTES_MAX)) {
            Ok(second) => second,
            Err(Rejected::WithReply(refusal)) => return Err(invalid(format!("{refusal:?}")).into()),
            Err(Rejected::Closed(violation)) => return Err(invalid(violation).into()),
        };
        let transcript = Transcript {
            opener: opening.node,
            acceptor: identity.node,
            opener_nonce: opening.nonce,
            acceptor_nonce: nonce,
        };
        if let Err((reason, error)) = check_proof(&second, identity, &transcript) {
            return Err(self.reject(second.reply_to(), reason, error).await);
        }
        let (set_name, process) = (identity.set_name.clone(), identity.process);
        let attestation = attest(&opening);
        let hello = PeerHello { node: identity.node, set_name, process, status, attestation };
        let proof = identity.keys.prove(Side::Acceptor, &transcript);
        self.answer(second.reply_to(), |doc| hello.append(proof, doc)).await?;
        Ok(opening)
    }

    async fn reject(
        &mut self,
        reply_to: ReplyTo,
        reason: &'static str,
        error: CommandError,
    ) -> AcceptHandshakeError {
        let body = quire_request::reply::error_reply(&error);
        let copy = |doc: &mut DocBuilder| {
            for element in body.as_raw() {
                doc.append_element(element);
            }
        };
        match self.answer(reply_to, copy).await {
            Ok(()) => AcceptHandshakeError::Rejected(reason, error),
            Err(lost) => AcceptHandshakeError::Lost(lost),
        }
    }

    async fn answer(
        &mut self,
        reply_to: ReplyTo,
        fill: impl FnOnce(&mut DocBuilder),
    ) -> io::Result<()> {
        self.reply_id = self.reply_id.wrapping_add(1);
        let mut out = Vec::new();
        write_reply(&mut out, reply_to, self.reply_id, MESSAGE_BYTES_MAX, fill).map_err(invalid)?;
        self.stream.write_all(&out).await?;
        self.stream.flush().await
    }
}

type HandshakeRejection = (&'static str, CommandError);

/// Runs the checks that precede authentication: message size, syntax, readiness, set name and node
/// id.
fn admit(
    first: &Request,
    identity: &Identity,
    status: Result<PeerStatus, CommandError>,
) -> Result<(Opening, PeerStatus, proof::Nonce), HandshakeRejection> {
    if first.message_bytes() > MESSAGE_BYTES_MAX {
        let text = "the replica set member handshake message exceeds the size limit";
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
        let text = "a member cannot connect to itself: both sides have the same node id; do not run a \
             member on a copy of another member's data directory";
        return Err(("own id", CommandError::bad_value(text)));
    }
    let nonce = proof::nonce().ok_or_else(|| {
        (
            "failed to generate a random nonce",
            CommandError::internal("failed to generate a random handshake nonce"),
        )
    })?;
    Ok((opening, status, nonce))
}

fn check_proof(
    second: &Request,
    identity: &Identity,
    transcript: &Transcript,
) -> Result<(), HandshakeRejection> {
    let proof = hello::parse_proof_command(second).map_err(|error| ("malformed", error))?;
    if identity.keys.verify(Side::Opener, transcript, proof) {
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
        if stream.read_buf(frames.read_buffer()).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}
