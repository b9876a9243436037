//! The log writer thread. It writes all queued lines in one batch and handles rotation requests in
//! queue order.

use quire_tasks::run_essential_blocking;
use std::io::{self, Write as _};
use std::sync::Arc;
use std::thread;

use crate::file::LogFile;
use crate::queue::{LineQueue, QueuedLine};
use crate::{line, terminal};

pub(crate) enum LogOutput {
    Stdout(io::Stdout),
    Terminal(io::Stdout),
    File(LogFile),
    #[cfg(test)]
    Memory(Arc<std::sync::Mutex<Vec<u8>>>),
}

impl LogOutput {
    /// Appends a line to a batch, in the format of this output.
    fn append_line(&self, bytes: &mut Vec<u8>, line: &str) {
        if matches!(self, LogOutput::Terminal(_)) {
            let Some(plain) = terminal::plain_line(line) else { return };
            bytes.extend_from_slice(plain.as_bytes());
        } else {
            bytes.extend_from_slice(line.as_bytes());
        }
        bytes.push(b'\n');
    }

    /// Writes bytes, ignoring errors: there is nowhere to report them, and a full log disk must not
    /// stop the server.
    fn write(&mut self, bytes: &[u8]) {
        let _ = match self {
            LogOutput::Stdout(stdout) | LogOutput::Terminal(stdout) => {
                stdout.write_all(bytes).and_then(|()| stdout.flush())
            }
            LogOutput::File(file) => file.write(bytes),
            #[cfg(test)]
            LogOutput::Memory(memory) => memory.lock().expect("lock").write_all(bytes),
        };
    }

    fn rotate(&mut self) -> io::Result<()> {
        match self {
            LogOutput::Stdout(_) | LogOutput::Terminal(_) => Ok(()),
            LogOutput::File(file) => file.rotate(),
            #[cfg(test)]
            LogOutput::Memory(_) => Ok(()),
        }
    }
}

/// Starts the writer thread, which runs until the process exits.
pub(crate) fn start(queue: Arc<LineQueue>, mut output: LogOutput) -> io::Result<()> {
    thread::Builder::new().name("log".to_owned()).spawn(move || {
        let mut bytes = Vec::new();
        run_essential_blocking(|| {
            loop {
                write_all(&queue, &mut output, &mut bytes);
            }
        });
    })?;
    Ok(())
}

fn write_all(queue: &LineQueue, output: &mut LogOutput, bytes: &mut Vec<u8>) {
    let entries = queue.take();
    let count = entries.len();
    let mut taken = 0_usize;
    for entry in entries {
        match entry {
            QueuedLine::Line(line) => {
                taken = taken.saturating_add(line.len());
                output.append_line(bytes, &line);
            }
            QueuedLine::Dropped(count) => output.append_line(bytes, &line::of_dropped(count)),
            QueuedLine::Rotate(answer) => {
                // Lines queued before the rotation belong in the old file.
                output.write(bytes);
                bytes.clear();
                // Ignore a send failure: the caller that requested the rotation may have timed out.
                let _ = answer.send(output.rotate());
            }
        }
    }
    output.write(bytes);
    bytes.clear();
    bytes.shrink_to(1 << 20);
    queue.finish(count, taken);
}
