//! Audit log output, to a file or standard output.
//!
//! Each record is handed to the operating system before the client gets its reply. A request writes to a
//! file itself. The console's reader can stop at any time, so it has a queue and a writer thread. A write
//! failure is logged but does not block requests.

use crate::{FileOptions, LogFile, Logging, Rotation};
use parking_lot::Mutex;
use quire_config::exit::BAD_OPTIONS;
use quire_config::{AuditDestination, LogDestination, LogRotation, Settings};
use quire_process::exit::FatalError;
use quire_security::audit::{AuditFormat, AuditLog, AuditQueue, AuditSink};
use quire_tasks::run_essential_blocking;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// A record can have many megabytes, so the console's progress is counted in smaller parts.
const CONSOLE_PART_BYTES: usize = 16 << 10;

static CONSOLE_PARTS_WRITTEN: AtomicU64 = AtomicU64::new(0);

/// Opens the configured audit log, if any. The console also needs [`start_console`].
pub fn open(settings: &Settings) -> Result<Option<AuditLog>, FatalError> {
    let Some(wanted) = &settings.audit else { return Ok(None) };
    let bad_option = |what: String| FatalError::new(BAD_OPTIONS, what);
    let (output, format) = match &wanted.destination {
        AuditDestination::Console => (AuditOutput::Console, AuditFormat::Json),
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
    let log = AuditLog::new(sink, format, wanted.filter.as_deref()).map_err(|error| {
        bad_option(format!("Bad value for auditLog.filter: {}", error.message()))
    })?;
    Ok(Some(log))
}

/// Starts the writer thread, which runs until the process exits. [`Logging::flush`] then waits for the queue too.
pub fn start_console(queue: Arc<AuditQueue>, logging: &Logging) -> io::Result<()> {
    let queue = logging.audit_queue.get_or_init(|| queue).clone();
    thread::Builder::new().name("audit".to_owned()).spawn(move || {
        run_essential_blocking(|| {
            loop {
                queue.write_round();
            }
        });
    })?;
    Ok(())
}

/// Waits until the queue has been written, unless the console accepts nothing for `timeout`.
pub(crate) fn drain_console(queue: &AuditQueue, timeout: Duration) {
    loop {
        let parts = CONSOLE_PARTS_WRITTEN.load(Ordering::Relaxed);
        if queue.flush(timeout) {
            return;
        }
        if CONSOLE_PARTS_WRITTEN.load(Ordering::Relaxed) == parts {
            break;
        }
    }

    tracing::warn!(
        target: "CONTROL",
        id = 7_148_406,
        "Exiting although the console has not accepted all audit events; the rest are lost"
    );
}

fn write_to_console(record: &[u8]) -> io::Result<()> {
    let mut console = io::stdout().lock();
    for part in record.chunks(CONSOLE_PART_BYTES) {
        console.write_all(part)?;
        CONSOLE_PARTS_WRITTEN.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}

enum AuditOutput {
    Console,
    File(Mutex<LogFile>),
}

struct AuditFile {
    output: AuditOutput,
    is_failing: AtomicBool,
}

impl AuditSink for AuditFile {
    fn write(&self, record: &[u8]) {
        let written = match &self.output {
            AuditOutput::Console => write_to_console(record),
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
            AuditOutput::Console => Ok(()),
            AuditOutput::File(file) => file.lock().rotate().map_err(|error| error.to_string()),
        }
    }
}
