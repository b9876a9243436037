//! The server survives whatever a compromised worker sends.

use super::limited;
use crate::JavaScript;
use crate::protocol::{FrameKind, read_frame, write_frame};
use quire_bson::{Bson, DocBuf, doc};
use quire_errors::{Code, Result};
use quire_query::scripts::ScriptEngine;
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// Calls a function in a fake worker. The worker acknowledges the start and compile requests, and
/// then runs `answer` to respond to the call.
fn call_answered_by(
    time_limit: Duration,
    answer: impl FnOnce(&mut UnixStream) -> io::Result<()> + Send + 'static,
) -> Result<Bson> {
    let (ours, mut theirs) = UnixStream::pair().unwrap();
    std::thread::spawn(move || {
        for _ in 0..2 {
            read_frame(&mut theirs, usize::MAX)?;
            write_frame(&mut theirs, FrameKind::Done, 0, &[])?;
        }
        read_frame(&mut theirs, usize::MAX)?;
        answer(&mut theirs)
    });
    let scripts = JavaScript::connected_to(ours).begin(limited(time_limit), Duration::MAX);
    scripts.compile("1")?.call(&[])
}

fn frame(kind: FrameKind, number: u32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_frame(&mut bytes, kind, number, payload).unwrap();
    bytes
}

#[test]
fn malformed_replies_fail_call() {
    let call = |bytes: Vec<u8>| {
        call_answered_by(Duration::from_secs(120), move |socket| socket.write_all(&bytes))
    };
    let value = DocBuf::from(&doc! {"": 5}).into_bytes();
    assert_eq!(call(frame(FrameKind::Done, 0, &value)).unwrap(), Bson::Int32(5));
    let not_primary = Code::NotWritablePrimary.number().cast_unsigned();
    for bytes in [
        Vec::new(),
        vec![0xff; 9],
        vec![FrameKind::Done as u8, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff],
        frame(FrameKind::Call, 0, &value),
        frame(FrameKind::Done, 0, &value[..value.len() - 1]),
        frame(FrameKind::Done, 0, DocBuf::new().as_bytes()),
        frame(FrameKind::Error, not_primary, &vec![b'x'; 1 << 20]),
    ] {
        let error = call(bytes).unwrap_err();
        assert_eq!(error.code(), Code::JSInterpreterFailure);
        assert!(error.message().len() < 10_000);
    }
}

#[test]
fn endless_output_respects_time_limit() {
    let outcome = call_answered_by(Duration::from_millis(200), |socket| {
        loop {
            write_frame(socket, FrameKind::Print, 0, b"line")?;
        }
    });
    assert_eq!(outcome.unwrap_err().code(), Code::MaxTimeMSExpired);
}
