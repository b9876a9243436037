//! Client sockets that support disconnect detection and moving to another runtime.
//!
//! A running operation can check whether its client has disconnected while the connection task is
//! busy. The socket is split into Tokio's owned halves, so reads and writes stay cheap.

use parking_lot::Mutex;
use quire_request::client::RemoteEnd;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fmt;
use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream, tcp, unix};

/// A stream socket connected to a client or another member.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send + 'static {
    /// Registers the socket with the caller's runtime instead of the one that accepted it. The
    /// returned value must be retained for as long as the connection is in use.
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>>;
}

impl Socket for SharedSocket<tcp::OwnedReadHalf, tcp::OwnedWriteHalf> {
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>> {
        let again = self.as_fd().try_clone_to_owned()?;
        let again = SharedSocket::from(TcpStream::from_std(again.into())?);
        Ok(Box::new(std::mem::replace(self, again)))
    }
}

impl Socket for SharedSocket<unix::OwnedReadHalf, unix::OwnedWriteHalf> {
    fn move_to_current_runtime(&mut self) -> io::Result<Box<dyn Send>> {
        let again = self.as_fd().try_clone_to_owned()?;
        let again = SharedSocket::from(UnixStream::from_std(again.into())?);
        Ok(Box::new(std::mem::replace(self, again)))
    }
}

/// A connected TCP or Unix socket whose write half is shared for disconnect detection.
pub struct SharedSocket<R, W> {
    reader: R,
    writer: Arc<Mutex<W>>,
}

impl From<TcpStream> for SharedSocket<tcp::OwnedReadHalf, tcp::OwnedWriteHalf> {
    fn from(stream: TcpStream) -> Self {
        let (reader, writer) = stream.into_split();
        SharedSocket { reader, writer: Arc::new(Mutex::new(writer)) }
    }
}

impl From<UnixStream> for SharedSocket<unix::OwnedReadHalf, unix::OwnedWriteHalf> {
    fn from(stream: UnixStream) -> Self {
        let (reader, writer) = stream.into_split();
        SharedSocket { reader, writer: Arc::new(Mutex::new(writer)) }
    }
}

pub trait SocketHalf: Unpin + Send + 'static {
    fn descriptor(&self) -> BorrowedFd<'_>;
}

impl SocketHalf for tcp::OwnedReadHalf {
    fn descriptor(&self) -> BorrowedFd<'_> {
        self.as_ref().as_fd()
    }
}

impl SocketHalf for tcp::OwnedWriteHalf {
    fn descriptor(&self) -> BorrowedFd<'_> {
        self.as_ref().as_fd()
    }
}

impl SocketHalf for unix::OwnedReadHalf {
    fn descriptor(&self) -> BorrowedFd<'_> {
        self.as_ref().as_fd()
    }
}

impl SocketHalf for unix::OwnedWriteHalf {
    fn descriptor(&self) -> BorrowedFd<'_> {
        self.as_ref().as_fd()
    }
}

impl<R: SocketHalf, W> AsFd for SharedSocket<R, W> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reader.descriptor()
    }
}

impl<R, W: SocketHalf> SharedSocket<R, W> {
    /// Returns a handle for checking whether the client has disconnected. It does not keep the
    /// socket open.
    pub fn remote_end(&self) -> Arc<dyn RemoteEnd> {
        Arc::new(Watched(Arc::downgrade(&self.writer)))
    }
}

struct Watched<W>(Weak<Mutex<W>>);

impl<W> fmt::Debug for Watched<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watched")
    }
}

impl<W: SocketHalf> RemoteEnd for Watched<W> {
    fn has_hung_up(&self) -> bool {
        let Some(writer) = self.0.upgrade() else { return true };
        let writer = writer.lock();
        let mut poll_fds = [PollFd::from_borrowed_fd(writer.descriptor(), PollFlags::RDHUP)];
        let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
        matches!(poll(&mut poll_fds, Some(&at_once)), Ok(ended) if ended > 0)
    }
}

impl<R: AsyncRead + Unpin, W> AsyncRead for SharedSocket<R, W> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reader).poll_read(cx, buffer)
    }
}

impl<R, W: AsyncWrite + Unpin> AsyncWrite for SharedSocket<R, W> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.writer.lock()).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.writer.lock()).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A plain socket has no user-space buffer to flush.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.writer.lock()).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::SharedSocket;
    use tokio::io::AsyncWriteExt;
    use tokio::net::UnixStream;

    #[tokio::test]
    async fn disconnect_is_detected_despite_unread_data() {
        let (mut client, served) = UnixStream::pair().unwrap();
        let socket = SharedSocket::from(served);
        let end = socket.remote_end();
        client.write_all(b"more").await.unwrap();
        assert!(!end.has_hung_up());
        drop(client);
        assert!(end.has_hung_up());
        drop(socket);
        assert!(end.has_hung_up(), "a dropped socket counts as disconnected");
    }
}
