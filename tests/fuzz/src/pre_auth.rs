//! Fuzz target for input parsed before authentication: wire messages, whose memory use must be
//! bounded, and X.509 certificates.
//!
//! The first input byte selects messages or a certificate, and whether the larger size limit for
//! logins applies. For a certificate, the next two bytes are its length, and an OCSP response
//! follows it.

use crate::memory::peak_growth;
use quire_protocol::{
    Compressors, DecodeLimits, FrameBuffer, Rejected, TLS_PROBE_BYTES, decode, is_tls_handshake,
};
use quire_x509::{OcspRequest, X509Certificate};

/// The server's message size limits for unauthenticated clients.
const MESSAGE_BYTES_MAX: usize = 16 << 10;
const LOGIN_BYTES_MAX: usize = 64 << 10;

const READ_BYTES: usize = 1400;

/// Memory allowance for error messages and read-ahead.
const OVERHEAD_BYTES: usize = 32 << 10;

pub(crate) fn check(input: &[u8]) {
    match input.split_first() {
        Some((&control, rest)) if control & 1 == 1 => check_certificate(rest),
        Some((&control, stream)) if control & 2 == 2 => check_stream(stream, LOGIN_BYTES_MAX),
        Some((_, stream)) => check_stream(stream, MESSAGE_BYTES_MAX),
        None => {}
    }
}

fn check_stream(stream: &[u8], message_bytes_max: usize) {
    let encrypts = is_tls_handshake(stream);
    assert!(
        encrypts.is_some() || stream.len() < TLS_PROBE_BYTES,
        "TLS detection needs no more bytes than this"
    );
    let ((), growth) = peak_growth(|| read_messages(stream, message_bytes_max));
    assert!(
        growth <= 3 * message_bytes_max + OVERHEAD_BYTES,
        "an unauthenticated client allocated {growth} bytes"
    );
}

fn read_messages(stream: &[u8], message_bytes_max: usize) {
    let limits = DecodeLimits {
        message_bytes_max,
        compressors: Compressors::NONE,
        ..DecodeLimits::default()
    };
    let mut frames = FrameBuffer::new();
    for piece in stream.chunks(READ_BYTES) {
        frames.read_buffer().extend_from_slice(piece);
        loop {
            let message = match frames.next_message(message_bytes_max) {
                Ok(Some(message)) => message,
                Ok(None) => break,
                Err(_) => return,
            };
            assert!(message.len() <= message_bytes_max);
            if let Err(Rejected::Closed(_)) = decode(message, limits) {
                return;
            }
        }
    }
}

fn check_certificate(input: &[u8]) {
    let Some((length, rest)) = input.split_first_chunk() else { return };
    let length = usize::from(u16::from_be_bytes(*length));
    let Some((certificate, ocsp_response)) = rest.split_at_checked(length) else { return };
    let Some(certificate) = X509Certificate::read(certificate) else { return };
    if let Some(subject) = certificate.subject() {
        // A certificate subject must have no control characters, because it becomes a user name and
        // is logged.
        assert!(!subject.text().chars().any(char::is_control), "{:?}", subject.text());
    }
    let _ = (certificate.roles(), certificate.ocsp_responder());
    let ocsp_request = OcspRequest::new(&certificate, &certificate).expect("an OCSP request");
    assert_eq!(
        ocsp_request.parse_response(&ocsp_request.bytes),
        None,
        "an OCSP request was accepted as a response"
    );
    let _ = ocsp_request.parse_response(ocsp_response);
}
