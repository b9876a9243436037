//! Detects from a connection's first bytes whether the client uses TLS, reading as few bytes as
//! possible.

use quire_protocol::{TLS_PROBE_BYTES, is_tls_handshake};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// The bytes that were read from a connection to detect TLS.
#[derive(Clone, Copy, Debug, Default)]
pub struct FirstBytes {
    bytes: [u8; TLS_PROBE_BYTES],
    length: usize,
    pub is_tls: bool,
}

impl FirstBytes {
    pub async fn read<S: AsyncRead + Unpin>(socket: &mut S) -> io::Result<FirstBytes> {
        let mut first = FirstBytes::default();
        loop {
            if let Some(is_tls) = is_tls_handshake(first.bytes()) {
                first.is_tls = is_tls;
                return Ok(first);
            }
            let unfilled = first.bytes.get_mut(first.length..).unwrap_or_default();
            let read = socket.read(unfilled).await?;
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            first.length = first.length.saturating_add(read);
        }
    }

    pub fn bytes(&self) -> &[u8] {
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
        assert_eq!((first.bytes(), first.is_tls), (&hello[..10], true));
        let plain = FirstBytes::read(&mut &b"GET /"[..]).await.expect("enough");
        assert!(!plain.is_tls);
        assert!(FirstBytes::read(&mut &hello[..4]).await.is_err(), "the client disconnected early");
    }
}
