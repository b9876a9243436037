//! Audit log output, to a file or standard output.
//!
//! Unlike the server log it has no queue: each record is handed to the operating system before the
//! client gets its reply. A write failure is logged but does not block requests.

use crate::{FileOptions, LogFile, Rotation};
use parking_lot::Mutex;
use quire_config::exit::BAD_OPTIONS;
use quire_config::{AuditDestination, LogDestination, LogRotation, Settings};
use quire_process::exit::FatalError;
use quire_security::audit::{AuditFormat, AuditLog, AuditSink};
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::task::block_in_place;

/// Opens the configured audit log, if any.
pub fn open(settings: &Settings) -> Result<Option<AuditLog>, FatalError> {
    let Some(wanted) = &settings.audit else { return Ok(None) };
    let bad_option = |what: String| FatalError::new(BAD_OPTIONS, what);
    let (output, format) = match &wanted.destination {
        AuditDestination::Console => {
            (AuditOutput::Console(Mutex::new(Box::new(io::stdout()))), AuditFormat::Json)
        }
        AuditDestination::File { path, bson } => {
            let rotation = match settings.log.destination {
                LogDestination::File { rotation: LogRotation::Reopen, .. } => Rotation::Reopen,
                _ => Rotation::Rename,
            };
            let options = FileOptions { path: path.clone(), append: true, rotation };
            let file = LogFile::open(options).map_err(|error| {
                bad_option(format!("Can't initialize the audit log at {}: {error}", path.display()))
            })?;
            let format = if *bson { AuditFormat::Bson } else { AuditFormat::Json };
            (AuditOutput::File(Mutex::new(file)), format)
        }
    };
    let sink = Arc::new(AuditFile { output, is_failing: AtomicBool::new(false) });
    AuditLog::new(sink, format, wanted.filter.as_deref())
        .map(Some)
        .map_err(|error| bad_option(format!("Bad value for auditLog.filter: {}", error.message())))
}

enum AuditOutput {
    Console(Mutex<Box<dyn Write + Send>>),
    File(Mutex<LogFile>),
}

struct AuditFile {
    output: AuditOutput,
    is_failing: AtomicBool,
}

impl AuditSink for AuditFile {
    fn write(&self, record: &[u8]) {
        let written = match &self.output {
            // Writing to the console may block. Use `block_in_place`, so that a slow reader delays
            // only the audited request and not other tasks on this thread.
            AuditOutput::Console(console) => block_in_place(|| console.lock().write_all(record)),
            AuditOutput::File(file) => file.lock().write(record),
        };
        let was_failing = self.is_failing.swap(written.is_err(), Ordering::Relaxed);
        match written {
            Err(error) if !was_failing => tracing::error!(
                target: "CONTROL",
                id = 7_100_243,
                error = %error,
                "Failed to write the audit log; events are being lost"
            ),
            Ok(()) if was_failing => tracing::warn!(
                target: "CONTROL",
                id = 7_100_244,
                "Audit log writes have resumed"
            ),
            _ => {}
        }
    }

    fn rotate(&self) -> Result<(), String> {
        match &self.output {
            AuditOutput::Console(_) => Ok(()),
            AuditOutput::File(file) => file.lock().rotate().map_err(|error| error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{AuditFile, AuditOutput};
    use parking_lot::Mutex;
    use quire_security::audit::AuditSink;
    use std::io::{self, Write};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::mpsc::{Receiver, channel};
    use std::time::Duration;
    use tokio::runtime::Builder;

    struct FullPipe(Receiver<()>);

    impl Write for FullPipe {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let read = self.0.recv_timeout(Duration::from_secs(30));
            read.map(|()| bytes.len()).map_err(io::Error::other)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn blocked_console_does_not_block_other_tasks() {
        let runtime = Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let (reader, pipe) = channel();
        let output = AuditOutput::Console(Mutex::new(Box::new(FullPipe(pipe))));
        let log = Arc::new(AuditFile { output, is_failing: AtomicBool::new(false) });
        let own = log.clone();
        let audited = runtime.spawn(async move { own.write(b"{}") });
        let other = runtime.spawn(async move { reader.send(()) });
        runtime.block_on(audited).unwrap();
        runtime.block_on(other).unwrap().unwrap();
        assert!(
            !log.is_failing.load(Ordering::Relaxed),
            "the blocked write starved the other task"
        );
    }
}
