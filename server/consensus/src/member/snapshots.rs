//! Snapshots of the state, sent by one member and installed by another.
//!
//! ```text
//!   leader, whose log begins too late             member that lacks entries
//!      │ ──── offer ────────────────────────────────► │
//!      │ ◄──── CopyFetch { token: 0, sequence: 0 } ── │  its own state goes
//!      │ ──── CopyChunk { token, sequence: 0 } ─────► │  written, shown to nobody
//!      │ ◄──── CopyFetch { token, sequence: 1 } ───── │  again after a while without an answer
//!      │ ──── CopyChunk { …, last: true } ──────────► │  whole: the log begins behind it
//!      │ ◄──── CopyDone { token } ─────────────────── │
//! ```
//!
//! Owns both ends. The receiver pulls: it asks for one chunk after the other, asks again when nothing
//! comes, and begins anew when the sender knows nothing of the copy. It drops its own state first,
//! so that disks need not hold two, and does not stand for election until the copy is whole. Its
//! vote and its log stay.

use super::Member;
use super::logging::LogTrouble;
use super::status::InstallProgress;
use crate::message::{Consensus, Message, Transport};
use crate::recovery;
use quire_log::{Completeness, Fatal, SnapshotExport};
use std::collections::BTreeMap;

/// Bytes of one chunk: small enough for heartbeats to pass between two of them.
const CHUNK_BYTES: usize = 512 << 10;

/// Chunks between two lines of the log: 64 MiB.
const TOLD_EVERY: u64 = 128;

/// Copies that leave at once.
const SENDS_MAX: usize = 4;

/// Ticks after which nobody is believed to pull any more.
const SEND_TIMEOUT: u32 = 100;

/// Ticks after which a copy is offered again.
const OFFER_TIMEOUT: u32 = 10;

/// Ticks after which a chunk is asked for again, and how often before the copy begins anew.
const INSTALL_TIMEOUT: u32 = 20;
const INSTALL_ATTEMPTS: u32 = 10;

/// Copies that leave.
#[derive(Default)]
pub(super) struct SnapshotSends {
    next_token: u64,
    by_peer: BTreeMap<u64, SnapshotSend>,
    /// For how many ticks an offer has had no answer.
    offered: BTreeMap<u64, u32>,
    outbox: Vec<(u64, Message)>,
}

struct SnapshotSend {
    token: u64,
    export: Box<dyn SnapshotExport>,
    /// The chunk that was sent last, in case it was lost.
    sent: Option<(u64, bool, Vec<u8>)>,
    idle: u32,
}

impl SnapshotSends {
    pub(super) fn is_sending(&self) -> bool {
        !self.by_peer.is_empty()
    }

    /// Sends something with the copies, when the member settles.
    pub(super) fn send(&mut self, to: u64, message: Message) {
        self.outbox.push((to, message));
    }
}

/// A copy that arrives.
pub(super) struct SnapshotInstall {
    from: u64,
    token: u64,
    next: u64,
    bytes: u64,
    waited: u32,
    attempts: u32,
    ask: bool,
}

impl SnapshotInstall {
    fn new(from: u64) -> SnapshotInstall {
        SnapshotInstall { from, token: 0, next: 0, bytes: 0, waited: 0, attempts: 0, ask: true }
    }
}

impl Member {
    pub(super) fn arriving(&self) -> Option<InstallProgress> {
        let SnapshotInstall { from, next, bytes, .. } = *self.install.as_ref()?;
        Some(InstallProgress { from, chunks: next, bytes })
    }

    /// The leader says that this member is too far behind for the log.
    pub(super) fn copy_offered(&mut self, offer: Consensus) {
        let able = self.install.is_none() && self.install_pause == 0 && self.trouble.is_none();
        if offer.term < self.core.term() || offer.to != self.node || !able {
            return;
        }
        // As good as a heartbeat: without it the member would stand for election.
        let heartbeat = Consensus {
            kind: crate::ConsensusKind::Heartbeat,
            commit: self.core.committed(),
            index: quire_log::LogIndex::ZERO,
            log_term: quire_log::Term(0),
            ..offer.clone()
        };
        let _ = self.core.step(heartbeat);
        let applied = self.machine.applied().index;
        // Whoever has a state drops it for a copy, so one packet is not enough; the leader repeats it.
        let is_sure = self.partial
            || applied == quire_log::LogIndex::ZERO
            || self.offered == Some((offer.from, offer.term));
        self.offered = Some((offer.from, offer.term));
        if is_sure && (offer.index > applied || self.partial) {
            self.begin_install_from(offer.from);
        }
    }

    pub(super) fn begin_install_from(&mut self, from: u64) {
        tracing::info!(target: "REPL", id = 7_200_010, from, "Getting a copy of the state");
        self.offered = None;
        let begun = self.machine.begin_install();
        // One that failed may have dropped the state all the same.
        self.partial |= self.machine.completeness() != Completeness::Whole;
        if self.partial {
            self.corruption = None;
        }
        self.set_candidacy(self.candidacy);
        match begun {
            Ok(()) => self.install = Some(SnapshotInstall::new(from)),
            Err(fatal) => {
                self.install_failed();
                copy_failed("begin", &fatal);
            }
        }
    }

    pub(super) fn receive_copying(&mut self, from: u64, message: Message) {
        match message {
            Message::CopyFetch { token, sequence } => self.copy_fetched(from, token, sequence),
            Message::CopyChunk { token, sequence, last, chunk } => {
                self.chunk_arrived(from, token, sequence, last, &chunk);
            }
            Message::CopyRefused { token } => {
                let current =
                    |install: &SnapshotInstall| install.from == from && install.token == token;
                if token != 0 && self.install.as_ref().is_some_and(current) {
                    self.install = None;
                }
            }
            Message::CopyDone { token } => {
                if self.sends.by_peer.get(&from).is_some_and(|copy| copy.token == token) {
                    self.sends.by_peer.remove(&from);
                    self.core.copy_ended(from);
                    self.peers_applied.remove(&from);
                    tracing::info!(target: "REPL", id = 7_200_011, to = from, "A copy has arrived");
                }
            }
            Message::Consensus(_)
            | Message::Progress { .. }
            | Message::WhereAreYou { .. }
            | Message::HereIAm { .. }
            | Message::ResyncRequest { .. }
            | Message::ResyncGrant { .. }
            | Message::Gossip(_) => {}
        }
    }

    fn copy_fetched(&mut self, peer: u64, token: u64, sequence: u64) {
        let reply =
            self.next_chunk_for(peer, token, sequence).unwrap_or(Message::CopyRefused { token });
        self.sends.outbox.push((peer, reply));
    }

    fn next_chunk_for(&mut self, peer: u64, token: u64, sequence: u64) -> Option<Message> {
        if token == 0 {
            self.begin_send(peer)?;
        }
        let send = self.sends.by_peer.get_mut(&peer)?;
        if token != 0 && send.token != token {
            return None;
        }
        send.idle = 0;
        let again = send.sent.as_ref().is_some_and(|(sent, ..)| *sent == sequence);
        if !again {
            let expected = send.sent.as_ref().map_or(0, |(sent, ..)| sent.saturating_add(1));
            if sequence != expected {
                return None;
            }
            let chunk = send.export.next_chunk(CHUNK_BYTES);
            let chunk = chunk.map_err(|fatal| copy_failed("read", &fatal)).ok()?;
            let last = chunk.is_none();
            send.sent = Some((sequence, last, chunk.unwrap_or_default()));
        }
        let (sequence, last, chunk) = send.sent.clone()?;
        Some(Message::CopyChunk { token: send.token, sequence, last, chunk })
    }

    fn begin_send(&mut self, peer: u64) -> Option<()> {
        let full = self.sends.by_peer.len() >= SENDS_MAX;
        if self.partial
            || self.corruption.is_some()
            || (full && !self.sends.by_peer.contains_key(&peer))
        {
            return None;
        }
        let to_witness = self.witnesses.contains(&peer);
        if self.machine.has_no_data() && !to_witness {
            // There is nothing to give but holes.
            return None;
        }
        let export = match to_witness {
            true => self.machine.export_position(),
            false => self.machine.export(),
        };
        let export = export.map_err(|fatal| copy_failed("begin", &fatal)).ok()?;
        tracing::info!(
            target: "REPL",
            id = 7_200_012,
            to = peer,
            through = export.applied().index.0,
            "Giving a copy of the state"
        );
        self.sends.next_token += 1;
        let token = self.sends.next_token.wrapping_add(self.options.seed | 1).max(1);
        let send = SnapshotSend { token, export, sent: None, idle: 0 };
        self.sends.by_peer.insert(peer, send);
        Some(())
    }

    fn chunk_arrived(&mut self, from: u64, token: u64, sequence: u64, last: bool, chunk: &[u8]) {
        let Some(install) = self.install.as_mut() else { return };
        let expected = install.from == from
            && install.next == sequence
            && (install.token == token || install.token == 0);
        if !expected {
            return;
        }
        install.token = token;
        install.next += 1;
        install.bytes = install.bytes.saturating_add(chunk.len() as u64);
        install.waited = 0;
        install.attempts = 0;
        install.ask = !last;
        if install.next.is_multiple_of(TOLD_EVERY) {
            tracing::info!(
                target: "REPL",
                id = 7_200_016,
                from,
                bytes = install.bytes,
                "The copy of the state is arriving"
            );
        }
        if !chunk.is_empty()
            && let Err(fatal) = self.machine.install_chunk(chunk)
        {
            self.install_failed();
            return copy_failed("write", &fatal);
        }
        if last {
            self.install = None;
            self.finish_arrival(from, token);
        }
    }

    fn finish_arrival(&mut self, from: u64, token: u64) {
        self.keep_log_left_behind();
        let applied = match self.machine.finish_install() {
            Ok(applied) => applied,
            Err(fatal) => {
                self.install_failed();
                return copy_failed("finish", &fatal);
            }
        };
        if let Err(error) = self.adopt_copy() {
            self.install_failed();
            // A log that failed takes nothing more until it was opened again.
            self.trouble = Some(LogTrouble::keeping_everything());
            tracing::error!(
                target: "REPL",
                id = 7_200_013,
                error = %error,
                "The log could not follow the copy of the state"
            );
            return;
        }
        tracing::info!(
            target: "REPL",
            id = 7_200_014,
            from,
            through = applied.index.0,
            "The copy of the state is whole"
        );
        self.sends.outbox.push((from, Message::CopyDone { token }));
    }

    /// Whoever gave the copy is gone, and knows nothing of it when it comes back.
    pub(super) fn copy_was_left(&mut self, by: u64) {
        if self.install.as_ref().is_some_and(|install| install.from == by) {
            self.install = None;
        }
    }

    /// What failed here will hardly succeed at once.
    fn install_failed(&mut self) {
        self.install = None;
        self.install_pause = INSTALL_TIMEOUT;
    }

    /// Lets the log begin behind a copy that has arrived, and starts the core from there.
    pub(super) fn adopt_copy(&mut self) -> Result<(), recovery::RecoveryError> {
        recovery::follow_copy(self.log.as_ref(), self.machine.as_ref())?;
        self.partial = self.lacks_data();
        let membership = recovery::membership(self.machine.as_ref(), self.start, self.node)?;
        self.restart_core(std::sync::Arc::new(membership))
    }

    pub(super) fn tick_snapshots(&mut self) {
        let mut ended = Vec::new();
        for (peer, send) in &mut self.sends.by_peer {
            send.idle += 1;
            if send.idle > SEND_TIMEOUT {
                ended.push(*peer);
            }
        }
        ended.extend(self.unanswered_offers());
        for peer in ended {
            self.sends.by_peer.remove(&peer);
            self.core.copy_ended(peer);
        }
        self.install_pause = self.install_pause.saturating_sub(1);
        if let Some(install) = &mut self.install {
            install.waited += 1;
            if install.waited > INSTALL_TIMEOUT {
                install.waited = 0;
                install.attempts += 1;
                install.ask = true;
            }
            if install.attempts > INSTALL_ATTEMPTS {
                self.install = None;
            }
        }
    }

    /// Members that were offered a copy some time ago and did not come for it: the offer was lost,
    /// or they get one elsewhere.
    fn unanswered_offers(&mut self) -> Vec<u64> {
        let SnapshotSends { by_peer, offered, .. } = &mut self.sends;
        let waiting: Vec<u64> =
            self.core.peers().iter().filter(|peer| peer.needs_copy).map(|peer| peer.node).collect();
        offered.retain(|peer, _| waiting.contains(peer) && !by_peer.contains_key(peer));
        let mut unanswered = Vec::new();
        for peer in waiting.into_iter().filter(|peer| !by_peer.contains_key(peer)) {
            let ticks = offered.entry(peer).or_insert(0);
            *ticks += 1;
            if *ticks > OFFER_TIMEOUT {
                *ticks = 0;
                unanswered.push(peer);
            }
        }
        unanswered
    }

    /// Sends what was prepared, and begins a copy that is needed and was not offered.
    pub(super) fn drive_snapshots(&mut self, transport: &dyn Transport) {
        let leader = self.core.leader().filter(|leader| *leader != self.node);
        if let Some(leader) = leader
            && self.partial
            && self.install.is_none()
            && self.install_pause == 0
            && self.trouble.is_none()
        {
            self.begin_install_from(leader);
        }
        for (to, message) in self.sends.outbox.drain(..) {
            transport.send(to, message);
        }
        if let Some(install) = &mut self.install
            && std::mem::take(&mut install.ask)
        {
            let SnapshotInstall { token, next: sequence, from, .. } = *install;
            transport.send(from, Message::CopyFetch { token, sequence });
        }
    }
}

fn copy_failed(step: &str, fatal: &Fatal) {
    tracing::error!(
        target: "REPL",
        id = 7_200_015,
        step,
        reason = fatal.reason,
        "A copy of the state failed"
    );
}
