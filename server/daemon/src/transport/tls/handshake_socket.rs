//! What is read of the other end before the handshake with it is over.
//!
//! Owns that bound. Nobody knows by then who it is, and half a message of a handshake is kept until all of it is there.

use crate::transport::socket::Socket;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Several times what a certificate takes together with those between it and its authority.
const HANDSHAKE_BYTES_MAX: usize = 16 << 10;

/// A socket on which no more is read than a handshake takes, until there was one.
pub(crate) struct HandshakeSocket<S> {
    socket: S,
    /// What may still be read.
    bytes_left: usize,
}

impl<S> HandshakeSocket<S> {
    pub(super) fn new(socket: S) -> HandshakeSocket<S> {
        HandshakeSocket { socket, bytes_left: HANDSHAKE_BYTES_MAX }
    }

    /// The handshake is over, and the other end may say as much as it likes.
    pub(super) fn open(&mut self) {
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
            let words = format!("a handshake takes more than {HANDSHAKE_BYTES_MAX} bytes");
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, words)));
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
    fn settle_here(&mut self) -> io::Result<Box<dyn Send>> {
        self.socket.settle_here()
    }
}
