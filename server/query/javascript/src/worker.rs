//! The worker's side of the protocol: executes requests until the server closes the socket.

use crate::machine::{Machine, ScriptOrigin};
use crate::natives::PrintSink;
use crate::protocol::{FrameKind, ScriptFrame, read_frame, write_frame};
use crate::sandbox;
use quire_bson::RawDoc;
use quire_errors::{CommandError, Result};
use quire_query::scripts::Check;
use std::io::{self, BufReader};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::Arc;

/// The entry point of a worker process, whose standard input is a socket to the server.
pub fn worker_main() -> ExitCode {
    let run = || {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        sandbox::prepare()?;
        // The worker needs no interruption check: the server interrupts a script by killing this
        // process.
        serve(socket, Arc::new(|| Ok(())), sandbox::enter)
    };
    if run().is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Serves one operation. Calls `confine` to enter the sandbox before reading any script. `confine`
/// returns a warning if the sandbox is incomplete.
pub(crate) fn serve(
    socket: UnixStream,
    check: Check,
    confine: fn(&UnixStream, usize) -> io::Result<Option<String>>,
) -> io::Result<()> {
    let socket = Arc::new(socket);
    let log = socket.clone();
    let print: PrintSink = Arc::new(move |line| {
        // Ignore write errors: if the socket is closed, sending the reply fails too and ends the
        // worker.
        let _ = write_frame(&mut &*log, FrameKind::Print, 0, line.as_bytes());
    });
    let machine = Machine::new(check, print, ScriptOrigin::Query)
        .map_err(|error| io::Error::other(error.message().to_owned()))?;
    let (mut input, mut output) = (BufReader::new(&*socket), &*socket);

    let heap_bytes = read_frame(&mut input, 0)?.number as usize;
    machine.limit_heap(heap_bytes);
    let warning = confine(&socket, heap_bytes)?.unwrap_or_default();
    write_frame(&mut output, FrameKind::Done, 0, warning.as_bytes())?;

    loop {
        let request = match read_frame(&mut input, usize::MAX) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            request => request?,
        };
        match execute(&machine, &request) {
            Ok((number, payload)) => write_frame(&mut output, FrameKind::Done, number, &payload)?,
            Err(error) => {
                let code = error.code().number().cast_unsigned();
                write_frame(&mut output, FrameKind::Error, code, error.message().as_bytes())?;
            }
        }
    }
}

fn execute(machine: &Machine, request: &ScriptFrame) -> Result<(u32, Vec<u8>)> {
    let ScriptFrame { kind, number, payload } = request;
    match kind {
        FrameKind::Compile => {
            machine.compile(*number, &String::from_utf8_lossy(payload))?;
            Ok((0, Vec::new()))
        }
        FrameKind::Test => Ok((
            machine.is_truthy_for(*number, RawDoc::from_validated(payload))?.into(),
            Vec::new(),
        )),
        FrameKind::Call => {
            Ok((0, machine.call(*number, RawDoc::from_validated(payload))?.into_bytes()))
        }
        _ => Err(CommandError::internal(format!("unexpected script request {kind:?}"))),
    }
}
