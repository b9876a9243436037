//! Detects a TLS ClientHello at the start of a connection, since TLS and plaintext clients share
//! one port.

/// The start of a TLS handshake record: content type and major version.
const HANDSHAKE_RECORD: [u8; 2] = [22, 3];

/// Offset and allowed values of the record's minor version (TLS 1.0 and later).
const MINOR: (usize, std::ops::RangeInclusive<u8>) = (2, 1..=3);

/// Offsets and values of a ClientHello's handshake type and major version. In a MongoDB request,
/// byte 9 (in `responseTo`) is zero, so it cannot match.
const CLIENT_HELLO: (usize, u8) = (5, 1);
const MAJOR: (usize, u8) = (9, 3);

/// The number of bytes needed to detect TLS.
pub const TLS_PROBE_BYTES: usize = 10;

/// Returns whether the bytes start a TLS handshake, or `None` if more are needed.
pub fn is_tls_handshake(bytes: &[u8]) -> Option<bool> {
    if !bytes.iter().zip(HANDSHAKE_RECORD).all(|(byte, expected)| *byte == expected) {
        return Some(false);
    }
    let has = |(offset, expected): (usize, u8)| bytes.get(offset).map(|byte| *byte == expected);
    Some(MINOR.1.contains(bytes.get(MINOR.0)?) && has(CLIENT_HELLO)? && has(MAJOR)?)
}

#[cfg(test)]
mod tests {
    use super::{TLS_PROBE_BYTES, is_tls_handshake};
    use crate::{FrameBuffer, MESSAGE_BYTES_MAX, Violation};

    /// The start of a ClientHello from OpenSSL.
    const HELLO: [u8; 13] = [22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3, 7, 7];

    #[test]
    fn client_hello_is_distinguished_from_messages() {
        assert_eq!(is_tls_handshake(&HELLO), Some(true));
        for cut in 0..TLS_PROBE_BYTES {
            assert_eq!(is_tls_handshake(&HELLO[..cut]), None, "{cut} bytes");
        }
        assert_eq!(is_tls_handshake(b"GET / HTTP/1.1\r\n"), Some(false));
        // Zeroing `responseTo` turns the ClientHello bytes into a plausible MongoDB message, which
        // must not be detected as TLS.
        let mut message = HELLO;
        message[8..12].fill(0);
        assert_eq!(is_tls_handshake(&message), Some(false));
    }

    /// A TLS ClientHello on a plaintext connection must fail at once. Its first bytes form a valid
    /// message length, so the server would otherwise wait for the rest of that message.
    #[test]
    fn tls_on_plaintext_connection_fails_immediately() {
        let mut frames = FrameBuffer::new();
        frames.read_buffer().extend_from_slice(&HELLO);
        assert_eq!(frames.next_message(MESSAGE_BYTES_MAX), Err(Violation::Tls));
    }

    /// TLS detection must apply only to the first message, because a later reply's length and
    /// `responseTo` can happen to look like a ClientHello.
    #[test]
    fn tls_detection_stops_after_first_message() {
        let mut frames = FrameBuffer::new();
        let mut first = [0; 16];
        first[0] = 16;
        frames.read_buffer().extend_from_slice(&first);
        assert_eq!(frames.next_message(MESSAGE_BYTES_MAX), Ok(Some(first.to_vec())));
        frames.read_buffer().extend_from_slice(&HELLO);
        assert_eq!(frames.next_message(MESSAGE_BYTES_MAX), Ok(None));
    }
}
