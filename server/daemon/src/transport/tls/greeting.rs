//! Detects from a connection's first bytes whether the client uses TLS, reading as few bytes as
//! possible.

use quire_protocol::{TELLING_BYTES, begins_tls};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// The bytes that were read from a connection to detect TLS.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FirstBytes {
    bytes: [u8; TELLING_BYTES],
    length: usize,
    pub(crate) encrypts: bool,
}

impl FirstBytes {
    /// Reads until the protocol is known. Has no timeout.
    pub(crate) async fn read<S: AsyncRead + Unpin>(socket: &mut S) -> io::Result<FirstBytes> {
        let mut first = FirstBytes::default();
        loop {
            if let Some(encrypts) = begins_tls(first.bytes()) {
                first.encrypts = encrypts;
                return Ok(first);
            }
            let room = first.bytes.get_mut(first.length..).unwrap_or_default();
            let read = socket.read(room).await?;
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            first.length = first.length.saturating_add(read);
        }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        self.bytes.get(..self.length).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::FirstBytes;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn detects_tls_from_fragmented_input() {
        let hello = [22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3, 7, 7];
        let (mut client, mut served) = tokio::io::duplex(64);
        let reading = tokio::spawn(async move { FirstBytes::read(&mut served).await });
        for byte in hello {
            // The reader stops once it has detected TLS, so the last writes may fail.
            let _ = client.write_all(&[byte]).await;
            tokio::task::yield_now().await;
        }
        let first = reading.await.expect("no panic").expect("enough");
        assert_eq!((first.bytes(), first.encrypts), (&hello[..10], true));
        let plain = FirstBytes::read(&mut &b"GET /"[..]).await.expect("enough");
        assert!(!plain.encrypts);
        assert!(FirstBytes::read(&mut &hello[..4]).await.is_err(), "the client disconnected early");
    }
}
