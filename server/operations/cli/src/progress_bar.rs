//! Shows the progress of a backup tool on standard error, and stops the tool on a signal.

use quire_backup::{BackupError, BackupResult};
use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinHandle;

const WIDTH: usize = 30;
const TERMINAL_INTERVAL: Duration = Duration::from_millis(100);
/// A file or pipe receives whole lines, so it is updated rarely.
pub(crate) const PIPE_INTERVAL: Duration = Duration::from_secs(10);
pub(crate) const CLEAR_LINE: &str = "\r\x1b[K";

pub(crate) struct ProgressBar {
    phase: &'static str,
    phase_started: Instant,
    drawn: Instant,
    /// A task that finishes when a signal arrives.
    interrupted: JoinHandle<()>,
    _signal_thread: Runtime,
}

impl ProgressBar {
    /// Creates the bar and installs signal handlers: SIGINT and SIGTERM now make `update` fail,
    /// so that the tool can remove its files.
    pub(crate) fn start() -> BackupResult<ProgressBar> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_io().build();
        let runtime = runtime.map_err(BackupError::local)?;

        let listen = |kind| runtime.block_on(async { signal(kind) }).map_err(BackupError::local);
        let mut interrupt = listen(SignalKind::interrupt())?;
        let mut terminate = listen(SignalKind::terminate())?;
        let interrupted = runtime.spawn(async move {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        });

        let now = Instant::now();
        Ok(ProgressBar {
            phase: "",
            phase_started: now,
            drawn: now,
            interrupted,
            _signal_thread: runtime,
        })
    }

    /// Redraws the bar if a phase starts or ends, or an update is due. Fails after a signal.
    pub(crate) fn update(&mut self, phase: &'static str, fraction: f64) -> BackupResult<()> {
        if self.interrupted.is_finished() {
            return Err(BackupError::Interrupted);
        }

        let is_terminal = stderr().is_terminal();
        let interval = if is_terminal { TERMINAL_INTERVAL } else { PIPE_INTERVAL };
        if phase != self.phase {
            self.phase = phase;
            self.phase_started = Instant::now();
        } else if self.drawn.elapsed() < interval && fraction != 1.0 {
            return Ok(());
        }

        self.drawn = Instant::now();
        let line = self.render(fraction.min(1.0));
        if is_terminal {
            let _ = write!(stderr(), "{CLEAR_LINE}{line}");
        } else {
            let _ = writeln!(stderr(), "{line}");
        }
        Ok(())
    }

    /// Formats the phase, the bar and, after two seconds, an estimate of the remaining time.
    fn render(&self, fraction: f64) -> String {
        let bar = "#".repeat((fraction * WIDTH as f64) as usize);
        let mut line = format!("{:<24} [{bar:<WIDTH$}] {:3.0}%", self.phase, fraction * 100.0);

        let elapsed = self.phase_started.elapsed().as_secs_f64();
        if elapsed >= 2.0 && fraction < 1.0 {
            let seconds = (elapsed / fraction - elapsed) as u64;
            line += &format!("  {}:{:02} left", seconds / 60, seconds % 60);
        }
        line
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        if stderr().is_terminal() {
            let _ = write!(stderr(), "{CLEAR_LINE}");
        }
    }
}
