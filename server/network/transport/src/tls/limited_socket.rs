//! Limits the bytes that a TLS peer can send without producing plaintext.
//!
//! Incomplete handshake messages are buffered in memory, also after the handshake, and the peer may be unauthenticated.

use crate::socket::Socket;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that a peer may send for one record of plaintext: the largest record, and some session tickets.
const RECORD_BYTES_MAX: usize = 22 << 10;

/// The most bytes that a peer may send during the TLS handshake: several times the size of a typical certificate chain,
/// and the first record of plaintext, which the library reads too if it has already arrived.
const HANDSHAKE_BYTES_MAX: usize = (16 << 10) + RECORD_BYTES_MAX;

/// A socket that limits the number of bytes read for the TLS handshake, and then for each record of plaintext.
pub struct LimitedSocket<S> {
    socket: S,
    bytes_left: usize,
    is_established: bool,
}

impl<S> LimitedSocket<S> {
    pub(super) fn new(socket: S) -> LimitedSocket<S> {
        LimitedSocket { socket, bytes_left: HANDSHAKE_BYTES_MAX, is_established: false }
    }

    pub(super) fn allow_next_record(&mut self) {
        self.bytes_left = RECORD_BYTES_MAX;
        self.is_established = true;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let LimitedSocket { socket, bytes_left, is_established } = self.get_mut();
        if *bytes_left == 0 {
            let message = match is_established {
                false => format!("the TLS handshake exceeds {HANDSHAKE_BYTES_MAX} bytes"),
                true => format!("the TLS peer sent {RECORD_BYTES_MAX} bytes without any data"),
            };
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
        }

        let before = buffer.filled().len();
        ready!(Pin::new(socket).poll_read(cx, buffer))?;
        *bytes_left = bytes_left.saturating_sub(buffer.filled().len().saturating_sub(before));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LimitedSocket<S> {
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

impl<S: Socket> Socket for LimitedSocket<S> {
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>> {
        self.socket.move_to_current_runtime()
    }
}
