//! A byte stream carried in the binary messages of a WebSocket (RFC 6455).

use crate::socket::Socket;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use sha1::{Digest, Sha1};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop;
use tokio_websockets::{Limits, Message, ServerBuilder, WebSocketStream};

/// Maximum payload of a WebSocket message, in either direction. Each tunnel can buffer several of them.
const PAYLOAD_BYTES_MAX: usize = 4 << 10;

/// Returns the `Sec-WebSocket-Accept` value for a `Sec-WebSocket-Key`.
pub fn accept_key(key: &str) -> String {
    STANDARD.encode(Sha1::digest(format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11")))
}

pub struct WebSocketTunnel<S> {
    messages: WebSocketStream<S>,
    unread: Bytes,
}

impl<S: AsyncRead + AsyncWrite + Unpin> WebSocketTunnel<S> {
    /// Wraps the server's end of a connection whose HTTP upgrade has completed.
    pub fn new(stream: S) -> Self {
        let limits = Limits::default().max_payload_len(Some(PAYLOAD_BYTES_MAX));
        Self { messages: ServerBuilder::new().limits(limits).serve(stream), unread: Bytes::new() }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for WebSocketTunnel<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            // One read of the socket can hold thousands of messages without data.
            ready!(coop::poll_proceed(cx)).made_progress();
            // Backpressure: each ping queues a pong, which the client might never read.
            ready!(self.messages.poll_ready_unpin(cx)).map_err(io::Error::other)?;
            let Some(message) = ready!(self.messages.poll_next_unpin(cx)) else { break };
            let message = message.map_err(io::Error::other)?;
            if message.is_text() {
                return Poll::Ready(Err(io::Error::other("expected a binary WebSocket message")));
            }
            if message.is_binary() {
                self.unread = message.into_payload().into();
            }
        }
        let count = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for WebSocketTunnel<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.messages.poll_ready_unpin(cx)).map_err(io::Error::other)?;
        let part = bytes.get(..PAYLOAD_BYTES_MAX).unwrap_or(bytes);
        let message = Message::binary(Bytes::copy_from_slice(part));
        self.messages.start_send_unpin(message).map_err(io::Error::other)?;
        Poll::Ready(Ok(part.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.messages.poll_flush_unpin(cx).map_err(io::Error::other)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.messages.poll_close_unpin(cx).map_err(io::Error::other)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Socket for WebSocketTunnel<S> {
    /// Only member links change their runtime, and a tunnel never becomes one.
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
