//! Graceful shutdown: the shutdown flag, the grace period, and the signals that trigger it.

use parking_lot::Mutex;
use quire_request::host::ShutdownRequest;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Grace period for running commands after a second shutdown signal.
const SECOND_SIGNAL_GRACE_PERIOD: Duration = Duration::from_secs(1);

pub struct Shutdown {
    request: Mutex<Option<ShutdownRequest>>,
    started: watch::Sender<bool>,
    accepting_stopped: watch::Sender<bool>,
}

impl Default for Shutdown {
    fn default() -> Shutdown {
        Shutdown {
            request: Mutex::new(None),
            started: watch::Sender::new(false),
            accepting_stopped: watch::Sender::new(false),
        }
    }
}

impl Shutdown {
    /// Starts the shutdown. A later request can shorten the grace period but not extend it.
    pub fn begin(&self, request: ShutdownRequest) {
        let mut current = self.request.lock();
        match &mut *current {
            Some(earlier) => earlier.timeout = earlier.timeout.min(request.timeout),
            None => *current = Some(request),
        }
        self.started.send_replace(true);
    }

    pub fn has_started(&self) -> bool {
        *self.started.borrow()
    }

    pub fn grace_period(&self) -> Duration {
        self.request.lock().map_or(Duration::ZERO, |request| request.timeout)
    }

    /// Starts the shutdown when standard input is closed, which happens whenever the parent process
    /// exits, even by a crash.
    pub fn watch_stdin(self: &Arc<Shutdown>) -> std::io::Result<()> {
        let shutdown = Arc::clone(self);
        let listen = move || {
            // Treat a read error as end of input.
            let _ = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
            tracing::info!(target: "CONTROL", id = 7_100_112, "Standard input was closed; shutting down");
            shutdown.begin(ShutdownRequest { force: false, timeout: Duration::ZERO });
        };
        std::thread::Builder::new().name("input".to_owned()).spawn(listen).map(|_| ())
    }

    pub async fn started(&self) {
        let mut started = self.started.subscribe();
        let _ = started.wait_for(|started| *started).await;
    }

    pub fn stop_accepting(&self) {
        self.accepting_stopped.send_replace(true);
    }

    pub async fn accepting_stopped(&self) {
        let mut closed = self.accepting_stopped.subscribe();
        let _ = closed.wait_for(|closed| *closed).await;
    }

    /// Starts the shutdown on SIGTERM or SIGINT. A second signal restarts it with a fixed grace
    /// period.
    pub async fn watch(
        &self,
        mut signals: Signals,
        grace_period: impl Fn() -> Duration + Send + Sync,
    ) {
        let mut signalled_before = false;
        loop {
            let name = signals.next().await;
            tracing::info!(
                target: "CONTROL",
                id = 23377,
                ctx = "SignalHandler",
                signal = name,
                "Received signal"
            );
            let timeout =
                if signalled_before { SECOND_SIGNAL_GRACE_PERIOD } else { grace_period() };
            self.begin(ShutdownRequest { force: false, timeout });
            signalled_before = true;
        }
    }
}

/// Handlers for SIGTERM and SIGINT. Once they are installed, these signals no longer terminate the
/// process immediately.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub fn listen() -> std::io::Result<Signals> {
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}
