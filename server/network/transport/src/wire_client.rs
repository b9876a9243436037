//! The wire protocol client, for commands to other members and to the source of a migration.
//!
//! The remote server is not trusted. Its replies pass through the same framing, decompression and
//! BSON validation as requests, before any other code reads them.

mod login;
#[cfg(test)]
mod tests;

use crate::tls::outbound;
use quire_bson::RawDoc;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_protocol::{
    ClientReply, Compressor, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, MessageFlags,
    MsgRequest, compress,
};
use quire_request::outbound::{Connector, OutboundConnection, OutboundLogin, OutboundTls};
use quire_tasks::run_blocking;
use std::fmt::Display;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

/// A host that has not acknowledged TCP traffic for this long is considered dead. This does not
/// limit the command's duration.
const DEAD_PEER_TIMEOUT: Duration = Duration::from_secs(15);

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Connects through the operating system's sockets.
pub struct NetworkConnector;

impl Connector for NetworkConnector {
    fn connect<'a>(
        &'a self,
        address: &'a str,
        tls: Option<&'a OutboundTls>,
    ) -> BoxedFuture<'a, Result<Box<dyn OutboundConnection>>> {
        Box::pin(connect(address, tls))
    }
}

async fn connect(address: &str, tls: Option<&OutboundTls>) -> Result<Box<dyn OutboundConnection>> {
    if let Some(options) = tls.cloned() {
        let config = run_blocking(move || outbound::configure(&options)).await?;
        let socket = connect_tcp(address).await.map_err(network_error)?;
        let stream = outbound::handshake(config, address, socket).await.map_err(network_error)?;
        return Ok(Box::new(WireClient::new(stream)));
    }

    if address.ends_with(".sock") {
        let socket = UnixStream::connect(address).await.map_err(network_error)?;
        return Ok(Box::new(WireClient::new(socket)));
    }
    let socket = connect_tcp(address).await.map_err(network_error)?;
    Ok(Box::new(WireClient::new(socket)))
}

/// Opens a TCP connection that detects a dead host.
pub async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    set_socket_options(&stream);
    Ok(stream)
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

/// The client side of one connection, which runs one command at a time.
pub struct WireClient<S> {
    stream: S,
    frames: FrameBuffer,
    compressor: Option<Compressor>,
    request_id: i32,
    /// Whether the last request lacks a valid reply, so that the stream's position is unknown.
    awaits_reply: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> WireClient<S> {
    pub fn new(stream: S) -> WireClient<S> {
        WireClient {
            stream,
            frames: FrameBuffer::new(),
            compressor: None,
            request_id: 0,
            awaits_reply: false,
        }
    }

    async fn send(&mut self, body: RawDoc<'_>) -> io::Result<()> {
        self.request_id = self.request_id.wrapping_add(1);
        let request = MsgRequest {
            request_id: self.request_id,
            flags: MessageFlags::NONE,
            body,
            sequences: &[],
        };
        let mut message = Vec::new();
        request.write(&mut message);

        if let Some(compressor) = self.compressor
            && body.nth(0).is_some_and(|name| Compressor::allows_command(name.key()))
        {
            compress(&mut message, 0, compressor);
        }
        self.stream.write_all(&message).await?;
        self.stream.flush().await
    }

    async fn receive(&mut self) -> Result<ClientReply> {
        let message = loop {
            if let Some(message) =
                self.frames.next_message(MESSAGE_BYTES_MAX).map_err(invalid_reply)?
            {
                break message;
            }
            let read = self.stream.read_buf(self.frames.read_buffer()).await;
            if read.map_err(network_error)? == 0 {
                return Err(network_error("the server closed the connection"));
            }
        };

        let reply = ClientReply::decode(message, DecodeLimits::default()).map_err(invalid_reply)?;
        if reply.header().response_to != self.request_id || reply.more_to_come() {
            return Err(invalid_reply("the message does not match the request"));
        }
        Ok(reply)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync> OutboundConnection for WireClient<S> {
    fn exchange<'a>(&'a mut self, command: RawDoc<'a>) -> BoxedFuture<'a, Result<ClientReply>> {
        Box::pin(async move {
            if self.awaits_reply {
                return Err(network_error("an earlier request on the connection failed"));
            }

            self.awaits_reply = true;
            self.send(command).await.map_err(network_error)?;
            let reply = self.receive().await?;
            self.awaits_reply = false;
            Ok(reply)
        })
    }

    fn log_in<'a>(&'a mut self, login: OutboundLogin<'a>) -> BoxedFuture<'a, Result<()>> {
        Box::pin(login::log_in(self, login))
    }

    fn set_compressor(&mut self, compressor: Compressor) {
        self.compressor = Some(compressor);
    }

    fn is_broken(&self) -> bool {
        self.awaits_reply
    }
}

fn network_error(error: impl Display) -> CommandError {
    CommandError::new(Code::HostUnreachable, error.to_string())
}

fn invalid_reply(error: impl Display) -> CommandError {
    CommandError::new(
        Code::ProtocolError,
        format!("rejected a reply of the remote server: {error}"),
    )
}
