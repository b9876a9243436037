//! Messages between the server and a script worker.
//!
//! A frame is a kind (one byte), a number and a payload length (four bytes each, little-endian), and the payload.
//! The worker answers each request with any number of `Print` frames followed by one `Done` or `Error` frame.

use std::io::{self, Read, Write};

const HEADER_BYTES: usize = 9;

/// Payloads up to this size are copied after the header, so that one system call sends the frame.
const COALESCE_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameKind {
    /// The first request to a script worker. The frame's number is the heap limit in bytes. The
    /// reply's payload is empty, or explains why seccomp filtering is unavailable.
    Start,
    /// Asks the script worker to compile the source in the payload. The frame's `number` becomes
    /// the id of the compiled function.
    Compile,
    /// Calls a compiled predicate with the payload as `this`. The reply's `number` is 1 if it
    /// matches.
    Test,
    /// Calls a function with the payload document's values as arguments. The reply is a
    /// single-field document with the result.
    Call,
    Done,
    /// A failed request: the frame's number is the error code and its payload is the message.
    Error,
    /// Script output from the worker: the payload is one line for the server log.
    Print,
}

impl FrameKind {
    fn from_byte(byte: u8) -> Option<FrameKind> {
        use FrameKind::{Call, Compile, Done, Error, Print, Start, Test};
        [Start, Compile, Test, Call, Done, Error, Print]
            .into_iter()
            .find(|kind| *kind as u8 == byte)
    }
}

#[derive(Debug)]
pub(crate) struct ScriptFrame {
    pub(crate) kind: FrameKind,
    pub(crate) number: u32,
    pub(crate) payload: Vec<u8>,
}

pub(crate) fn write_frame(
    out: &mut impl Write,
    kind: FrameKind,
    number: u32,
    payload: &[u8],
) -> io::Result<()> {
    let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
    let (first, rest) = payload.split_at(payload.len().min(COALESCE_BYTES_MAX));
    out.write_all(
        &[&[kind as u8][..], &number.to_le_bytes(), &length.to_le_bytes(), first].concat(),
    )?;
    out.write_all(rest)
}

/// Reads one frame. Fails with `InvalidData` for an unknown kind or a payload longer than
/// `bytes_max`.
pub(crate) fn read_frame(input: &mut impl Read, bytes_max: usize) -> io::Result<ScriptFrame> {
    let mut header = [0; HEADER_BYTES];
    input.read_exact(&mut header)?;
    let [kind, n0, n1, n2, n3, length @ ..] = header;
    let length = u32::from_le_bytes(length) as usize;
    let kind = FrameKind::from_byte(kind).filter(|_| length <= bytes_max);
    let kind = kind.ok_or(io::ErrorKind::InvalidData)?;
    let mut payload = vec![0; length];
    input.read_exact(&mut payload)?;
    Ok(ScriptFrame { kind, number: u32::from_le_bytes([n0, n1, n2, n3]), payload })
}
