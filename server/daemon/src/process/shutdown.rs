//! Graceful shutdown: the shutdown flag, the grace period, and the signals that trigger it.

use parking_lot::Mutex;
use quire_request::host::ShutdownRequest;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Grace period for running commands after a second shutdown signal.
const HURRY: Duration = Duration::from_secs(1);

/// The shutdown state of the process.
pub(crate) struct Shutdown {
    request: Mutex<Option<ShutdownRequest>>,
    begun: watch::Sender<bool>,
    doors_closed: watch::Sender<bool>,
}

impl Shutdown {
    pub(crate) fn new() -> Shutdown {
        Shutdown {
            request: Mutex::new(None),
            begun: watch::Sender::new(false),
            doors_closed: watch::Sender::new(false),
        }
    }

    /// Starts the shutdown. A later request can shorten the grace period but not extend it.
    pub(crate) fn begin(&self, request: ShutdownRequest) {
        let mut current = self.request.lock();
        match &mut *current {
            Some(earlier) => earlier.timeout = earlier.timeout.min(request.timeout),
            None => *current = Some(request),
        }
        self.begun.send_replace(true);
    }

    pub(crate) fn has_begun(&self) -> bool {
        *self.begun.borrow()
    }

    /// Returns how long running commands may take to finish.
    pub(crate) fn patience(&self) -> Duration {
        self.request.lock().map_or(Duration::ZERO, |request| request.timeout)
    }

    /// Starts the shutdown when standard input is closed. The operating system closes the pipe
    /// however the parent process exits.
    pub(crate) fn end_with_input(self: &Arc<Shutdown>) -> std::io::Result<()> {
        let shutdown = Arc::clone(self);
        let listen = move || {
            // Treat a read error as end of input.
            let _ = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
            tracing::info!(target: "CONTROL", id = 7_100_112, "Standard input was closed; shutting down");
            shutdown.begin(ShutdownRequest { force: false, timeout: Duration::ZERO });
        };
        std::thread::Builder::new().name("input".to_owned()).spawn(listen).map(|_| ())
    }

    /// Completes when the shutdown starts.
    pub(crate) async fn begun(&self) {
        let mut begun = self.begun.subscribe();
        // `wait_for` cannot fail, because `self` owns the sender.
        let _ = begun.wait_for(|begun| *begun).await;
    }

    /// Stops accepting new connections.
    pub(crate) fn close_doors(&self) {
        self.doors_closed.send_replace(true);
    }

    /// Completes when the server stops accepting new connections.
    pub(crate) async fn doors_closed(&self) {
        let mut closed = self.doors_closed.subscribe();
        // `wait_for` cannot fail, because `self` owns the sender.
        let _ = closed.wait_for(|closed| *closed).await;
    }

    /// Starts the shutdown on SIGTERM or SIGINT. The closure returns the grace period for the first
    /// signal.
    pub(crate) async fn watch(
        &self,
        mut signals: Signals,
        patience: impl Fn() -> Duration + Send + Sync,
    ) {
        let mut asked_before = false;
        loop {
            let name = signals.next().await;
            tracing::info!(
                target: "CONTROL",
                id = 23377,
                ctx = "SignalHandler",
                signal = name,
                "Received signal"
            );
            let timeout = if asked_before { HURRY } else { patience() };
            self.begin(ShutdownRequest { force: false, timeout });
            asked_before = true;
        }
    }
}

/// Handlers for SIGTERM and SIGINT. Once they are installed, these signals no longer terminate the
/// process immediately.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(crate) fn listen() -> std::io::Result<Signals> {
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next signal and returns its name.
    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}
