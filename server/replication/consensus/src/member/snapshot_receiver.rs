//! Fetches a snapshot from another member and installs it.
//!
//! ```text
//!   leader, whose log is compacted                member that lacks entries
//!      │ ──── offer ────────────────────────────────► │
//!      │ ◄──── CopyFetch { token: 0, sequence: 0 } ── │  deletes its own state
//!      │ ──── CopyChunk { token, sequence: 0 } ─────► │  written, but not readable
//!      │ ◄──── CopyFetch { token, sequence: 1 } ───── │  repeated after a timeout
//!      │ ──── CopyChunk { …, last: true } ──────────► │  complete: the log restarts after it
//!      │ ◄──── CopyDone { token } ─────────────────── │
//! ```
//!
//! The receiver pulls one chunk at a time, and starts over if the sender does not know the transfer. It
//! deletes its own state first, so that the disk need not hold two. Until the snapshot is complete it keeps
//! its vote and its log, but does not stand for election.

use crate::message::{Consensus, Message, Transport};
use quire_log::{AppliedPosition, Completeness, Fatal, LogIndex, StateMachine, Term};
use std::sync::Arc;

/// Number of snapshot chunks between progress messages (64 MiB in total).
const LOG_EVERY: u64 = 128;

/// The timeout of a chunk request in ticks, and the number of attempts before the transfer
/// restarts.
const FETCH_TIMEOUT: u32 = 20;
const FETCH_ATTEMPTS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstallProgress {
    pub from: u64,
    pub chunks: u64,
    pub bytes: u64,
}

pub(super) struct SnapshotReceiver {
    machine: Arc<dyn StateMachine>,
    partial: bool,
    install: Option<Install>,
    /// The sender and the term of the last snapshot offer.
    offered: Option<(u64, Term)>,
    /// Ticks until the next attempt after a failure.
    pause: u32,
}

#[derive(Default)]
struct Install {
    from: u64,
    token: u64,
    next: u64,
    bytes: u64,
    waited: u32,
    attempts: u32,
    fetch_due: bool,
}

impl SnapshotReceiver {
    pub(super) fn new(machine: Arc<dyn StateMachine>, partial: bool) -> SnapshotReceiver {
        SnapshotReceiver { machine, partial, install: None, offered: None, pause: 0 }
    }

    /// Returns whether this member's data is incomplete, so that no log entry can be applied until
    /// a snapshot is installed.
    pub(super) fn is_partial(&self) -> bool {
        self.partial
    }

    pub(super) fn set_partial(&mut self, partial: bool) {
        self.partial = partial;
    }

    pub(super) fn can_begin(&self) -> bool {
        self.install.is_none() && self.pause == 0
    }

    pub(super) fn progress(&self) -> Option<InstallProgress> {
        let Install { from, next, bytes, .. } = *self.install.as_ref()?;
        Some(InstallProgress { from, chunks: next, bytes })
    }

    /// Whether to accept a snapshot offer. Installing deletes the local data, so a member that has
    /// data waits until the offer is repeated.
    pub(super) fn accepts(&mut self, offer: &Consensus) -> bool {
        let applied = self.machine.applied().index;
        let sender = (offer.from, offer.term);
        let is_repeated = self.offered.replace(sender) == Some(sender);
        self.partial || (offer.index > applied && (is_repeated || applied == LogIndex::ZERO))
    }

    /// Deletes the local data and starts fetching a snapshot.
    pub(super) fn begin(&mut self, from: u64) {
        tracing::info!(target: "REPL", id = 7_200_010, from, "Starting to install a snapshot");
        self.offered = None;
        let begun = self.machine.begin_install();
        // Even if `begin_install` failed, it may have deleted the local state.
        self.partial |= self.machine.completeness() != Completeness::Complete;
        match begun {
            Ok(()) => self.install = Some(Install { from, fetch_due: true, ..Install::default() }),
            Err(fatal) => self.fail("begin", &fatal),
        }
    }

    pub(super) fn send_fetch(&mut self, transport: &dyn Transport) {
        if let Some(install) = &mut self.install
            && std::mem::take(&mut install.fetch_due)
        {
            let Install { token, next: sequence, from, .. } = *install;
            transport.send(from, Message::SnapshotFetch { token, sequence });
        }
    }

    /// Writes a chunk if it is the expected one. Returns true after the last chunk.
    pub(super) fn write_chunk(
        &mut self,
        from: u64,
        token: u64,
        sequence: u64,
        last: bool,
        chunk: &[u8],
    ) -> bool {
        let Some(install) = self.install.as_mut() else { return false };
        let is_current = install.from == from && (install.token == token || install.token == 0);
        if !is_current || install.next != sequence {
            return false;
        }
        let bytes = install.bytes.saturating_add(chunk.len() as u64);
        *install = Install {
            from,
            token,
            next: sequence + 1,
            bytes,
            fetch_due: !last,
            ..Install::default()
        };
        if install.next.is_multiple_of(LOG_EVERY) {
            tracing::info!(
                target: "REPL",
                id = 7_200_016,
                from,
                bytes,
                "Snapshot install in progress"
            );
        }
        if !chunk.is_empty()
            && let Err(fatal) = self.machine.install_chunk(chunk)
        {
            self.fail("write", &fatal);
            return false;
        }
        last
    }

    /// Completes the installation of the received snapshot, and returns its log position.
    pub(super) fn finish(&mut self) -> Option<AppliedPosition> {
        self.install = None;
        self.machine.finish_install().map_err(|fatal| self.fail("finish", &fatal)).ok()
    }

    pub(super) fn on_rejected(&mut self, from: u64, token: u64) {
        self.install
            .take_if(|install| token != 0 && (install.from, install.token) == (from, token));
    }

    /// Abandons the transfer if `is_obsolete` returns true for the sender's node id.
    pub(super) fn cancel_if(&mut self, is_obsolete: impl FnOnce(u64) -> bool) {
        self.install.take_if(|install| is_obsolete(install.from));
    }

    /// Abandons the transfer and delays the next one, which would probably fail in the same way.
    pub(super) fn back_off(&mut self) {
        self.install = None;
        self.pause = FETCH_TIMEOUT;
    }

    fn fail(&mut self, step: &str, fatal: &Fatal) {
        self.back_off();
        log_failure(step, fatal);
    }

    pub(super) fn tick(&mut self) {
        self.pause = self.pause.saturating_sub(1);
        let Some(install) = &mut self.install else { return };
        install.waited += 1;
        if install.waited > FETCH_TIMEOUT {
            install.waited = 0;
            install.attempts += 1;
            install.fetch_due = true;
        }
        if install.attempts > FETCH_ATTEMPTS {
            self.install = None;
        }
    }
}

pub(super) fn log_failure(step: &str, fatal: &Fatal) {
    tracing::error!(
        target: "REPL",
        id = 7_200_015,
        step,
        reason = fatal.reason,
        "Snapshot transfer failed"
    );
}
