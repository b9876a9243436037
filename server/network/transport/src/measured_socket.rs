//! Charges the memory that a transport allocates to its connection's account.
//!
//! The buffers of TLS and WebSocket libraries have no reservation, and a peer can enlarge them. Measuring them lets the
//! server close the connections of a tenant that keeps too much (design record 0022).

use crate::socket::Socket;
use quire_memory::MemoryAccount;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub struct MeasuredSocket<S> {
    socket: S,
    account: MemoryAccount,
}

impl<S: Unpin> MeasuredSocket<S> {
    pub fn new(socket: S, account: MemoryAccount) -> MeasuredSocket<S> {
        MeasuredSocket { socket, account }
    }

    #[inline]
    fn measure<T>(self: Pin<&mut Self>, poll: impl FnOnce(Pin<&mut S>) -> T) -> T {
        let MeasuredSocket { socket, account } = self.get_mut();
        account.enter(|| poll(Pin::new(socket)))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MeasuredSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.measure(|socket| socket.poll_read(cx, buffer))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for MeasuredSocket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.measure(|socket| socket.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.measure(|socket| socket.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.measure(|socket| socket.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.measure(|socket| socket.poll_shutdown(cx))
    }
}

impl<S: Socket> Socket for MeasuredSocket<S> {
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>> {
        self.socket.move_to_current_runtime()
    }
}
