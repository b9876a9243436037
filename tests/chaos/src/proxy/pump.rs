//! Forwards bytes between two sockets, applying the injected network delays and outages.
//!
//! Chunks wait in a bounded queue until their delivery time. The end of the stream is delayed like
//! data.

use super::links::DirectedLink;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio::time::Instant;

const CHUNK_BYTES: usize = 16 << 10;

/// The number of chunks that the proxy buffers: roughly what kernel socket buffers hold before a
/// sender blocks.
const CHUNKS_IN_FLIGHT: usize = 64;

pub(super) async fn forward_bidirectional(
    near: TcpStream,
    far: TcpStream,
    upstream: DirectedLink,
    downstream: DirectedLink,
) {
    let (near_read, near_write) = near.into_split();
    let (far_read, far_write) = far.into_split();
    let upstream = forward(near_read, far_write, upstream);
    let downstream = forward(far_read, near_write, downstream);
    // On an error both sockets are dropped, so both sides see the connection close.
    let _ = tokio::try_join!(upstream, downstream);
}

/// Closes a connection with a TCP reset, like a host whose server process has died.
pub(super) fn reset(stream: TcpStream) {
    // If setting `SO_LINGER` fails, the connection closes normally instead of being reset, which is
    // nearly equivalent.
    let _ = rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO));
}

async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    link: DirectedLink,
) -> io::Result<()> {
    let (sender, mut in_flight) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS_IN_FLIGHT);
    let reading = async {
        let sender = sender;
        loop {
            let mut chunk = vec![0; CHUNK_BYTES];
            // A read error is forwarded as end of stream, after the preceding data.
            let read = from.read(&mut chunk).await.unwrap_or(0);
            chunk.truncate(read);
            let due = Instant::now() + link.delay();
            if sender.send((due, chunk)).await.is_err() || read == 0 {
                return io::Result::Ok(());
            }
        }
    };
    let writing = async {
        while let Some((due, chunk)) = in_flight.recv().await {
            tokio::time::sleep_until(due).await;
            link.until_open().await;
            if chunk.is_empty() {
                break;
            }
            to.write_all(&chunk).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(reading, writing).map(|_| ())
}
