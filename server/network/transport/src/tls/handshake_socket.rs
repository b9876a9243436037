//! Limits the bytes read from a peer during the TLS handshake.
//!
//! The peer is not yet authenticated, and incomplete handshake messages are buffered in memory.

use crate::socket::Socket;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that a peer may send during the TLS handshake: several times the size of a
/// typical certificate chain.
const HANDSHAKE_BYTES_MAX: usize = 16 << 10;

/// A socket that limits the number of bytes read until the TLS handshake completes.
pub struct HandshakeSocket<S> {
    socket: S,
    bytes_left: usize,
}

impl<S> HandshakeSocket<S> {
    pub(super) fn new(socket: S) -> HandshakeSocket<S> {
        HandshakeSocket { socket, bytes_left: HANDSHAKE_BYTES_MAX }
    }

    pub(super) fn remove_limit(&mut self) {
        self.bytes_left = usize::MAX;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for HandshakeSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let HandshakeSocket { socket, bytes_left } = self.get_mut();
        if *bytes_left == usize::MAX {
            return Pin::new(socket).poll_read(cx, buffer);
        }
        if *bytes_left == 0 {
            let message = format!("the TLS handshake exceeds {HANDSHAKE_BYTES_MAX} bytes");
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
        }
        let before = buffer.filled().len();
        ready!(Pin::new(socket).poll_read(cx, buffer))?;
        *bytes_left = bytes_left.saturating_sub(buffer.filled().len().saturating_sub(before));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for HandshakeSocket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().socket).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(cx)
    }
}

impl<S: Socket> Socket for HandshakeSocket<S> {
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>> {
        self.socket.move_to_current_runtime()
    }
}
