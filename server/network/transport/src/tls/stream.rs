//! A stream that is either plaintext or TLS, so that connections are served the same way in both
//! cases.

use super::limited_socket::LimitedSocket;
use crate::socket::Socket;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;

pub enum MaybeTlsStream<S> {
    Plain(S),
    /// A TLS stream. It is boxed because the TLS state is larger than everything else in an idle
    /// connection.
    Tls(Box<TlsStream<LimitedSocket<S>>>),
}

impl<S> MaybeTlsStream<S> {
    /// Wraps a stream whose handshake has completed.
    pub(super) fn established(stream: impl Into<TlsStream<LimitedSocket<S>>>) -> MaybeTlsStream<S> {
        MaybeTlsStream::Tls(Box::new(stream.into()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for MaybeTlsStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_read(cx, buffer),
            MaybeTlsStream::Tls(stream) => poll_read_record(stream, cx, buffer),
        }
    }
}

/// Reads from one record only, so that the socket's limit applies to each.
fn poll_read_record<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut TlsStream<LimitedSocket<S>>,
    cx: &mut Context<'_>,
    buffer: &mut ReadBuf<'_>,
) -> Poll<io::Result<()>> {
    let plaintext = ready!(Pin::new(&mut *stream).poll_fill_buf(cx))?;
    let length = plaintext.len().min(buffer.remaining());
    buffer.put_slice(plaintext.split_at(length).0);
    Pin::new(&mut *stream).consume(length);

    stream.get_mut().0.allow_next_record();
    Poll::Ready(Ok(()))
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for MaybeTlsStream<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_write(cx, bytes),
            MaybeTlsStream::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_write_vectored(cx, parts),
            MaybeTlsStream::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_flush(cx),
            MaybeTlsStream::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTlsStream::Plain(socket) => Pin::new(socket).poll_shutdown(cx),
            MaybeTlsStream::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

impl<S: Socket> Socket for MaybeTlsStream<S> {
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>> {
        match self {
            MaybeTlsStream::Plain(socket) => socket.move_to_current_runtime(),
            MaybeTlsStream::Tls(stream) => stream.get_mut().0.move_to_current_runtime(),
        }
    }
}
