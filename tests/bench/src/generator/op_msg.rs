//! Load generation with raw OP_MSG over TCP or TLS.
//!
//! Replies are decoded and validated as a driver would, outside the timed section.

use crate::action::BenchAction;
use crate::op_msg::{self, Concern, RequestWriter};
use crate::stream::Stream;
use quire_harness::{TestFailure, TestResult};
use quire_protocol::{ClientReply, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(super) enum BenchSocket {
    Plain(TcpStream),
    Encrypted(Box<TlsStream<TcpStream>>),
}

impl BenchSocket {
    pub(super) async fn open(
        address: SocketAddr,
        tls: Option<&Arc<ClientConfig>>,
    ) -> TestResult<BenchSocket> {
        let socket = TcpStream::connect(address).await;
        let socket = socket.map_err(TestFailure::during(format!("connecting to {address}")))?;
        socket.set_nodelay(true)?;
        let Some(config) = tls else { return Ok(BenchSocket::Plain(socket)) };
        let name = ServerName::from(address.ip());
        let connected = TlsConnector::from(config.clone()).connect(name, socket).await;
        let stream = connected.map_err(TestFailure::during("a TLS handshake"))?;
        Ok(BenchSocket::Encrypted(Box::new(stream)))
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            BenchSocket::Plain(socket) => socket.write_all(bytes).await,
            BenchSocket::Encrypted(stream) => {
                stream.write_all(bytes).await?;
                stream.flush().await
            }
        }
    }

    async fn receive(&mut self, buffer: &mut Vec<u8>) -> io::Result<usize> {
        match self {
            BenchSocket::Plain(socket) => socket.read_buf(buffer).await,
            BenchSocket::Encrypted(stream) => stream.read_buf(buffer).await,
        }
    }
}

pub(super) struct OpMsgLink {
    socket: BenchSocket,
    frames: FrameBuffer,
    writer: RequestWriter,
    request_id: i32,
    out: Vec<u8>,
    reply: Vec<u8>,
}

impl OpMsgLink {
    pub(super) fn new(socket: BenchSocket, stream: Stream, concern: Concern) -> OpMsgLink {
        OpMsgLink {
            socket,
            frames: FrameBuffer::new(),
            writer: RequestWriter::new(stream, concern),
            request_id: 0,
            out: Vec::new(),
            reply: Vec::new(),
        }
    }

    pub(super) fn prepare(&mut self, action: BenchAction) {
        self.request_id = self.request_id.checked_add(1).unwrap_or(1);
        self.out.clear();
        self.writer.write(action, self.request_id, &mut self.out);
    }

    pub(super) async fn exchange(&mut self) -> TestResult<()> {
        let sent = self.socket.send(&self.out).await;
        sent.map_err(TestFailure::during("sending a request"))?;
        loop {
            let message = self.frames.next_message(MESSAGE_BYTES_MAX);
            if let Some(message) = message.map_err(|e| TestFailure::new(e.to_string()))? {
                self.reply = message;
                return Ok(());
            }
            let read = self.socket.receive(self.frames.read_buffer()).await;
            if read.map_err(TestFailure::during("waiting for a reply"))? == 0 {
                return Err(TestFailure::new("the server closed the connection"));
            }
        }
    }

    pub(super) fn check(&mut self, action: BenchAction) -> TestResult<()> {
        let message = std::mem::take(&mut self.reply);
        let reply = ClientReply::decode(message, DecodeLimits::default())
            .map_err(|fault| TestFailure::new(format!("invalid reply: {fault}")))?;
        if reply.header().response_to != self.request_id {
            return Err(TestFailure::new("the reply does not match the request id"));
        }
        match op_msg::fault(action, reply.body()) {
            None => Ok(()),
            Some(fault) => Err(TestFailure::new(format!("{fault}: {:?}", reply.body()))),
        }
    }
}
