//! Serves snapshots to the members that fetch them. `snapshot_receiver` describes the protocol.

use super::snapshot_receiver::log_failure;
use crate::message::Message;
use crate::raft_core::Core;
use quire_log::{SnapshotExport, StateMachine};
use std::collections::BTreeMap;

/// The size of a snapshot chunk: small enough that heartbeats on the same connection are not
/// delayed.
const CHUNK_BYTES: usize = 512 << 10;

const TRANSFERS_MAX: usize = 4;

/// Ticks without a fetch after which a transfer is abandoned.
const TRANSFER_TIMEOUT: u32 = 100;

/// Ticks after which an unanswered snapshot offer is repeated.
const OFFER_TIMEOUT: u32 = 10;

#[derive(Default)]
pub(super) struct SnapshotSender {
    transfers_started: u64,
    transfers: BTreeMap<u64, Transfer>,
    /// For each peer, the number of ticks that its snapshot offer has gone unanswered.
    offers: BTreeMap<u64, u32>,
}

struct Transfer {
    token: u64,
    export: Box<dyn SnapshotExport>,
    sent: Option<(u64, bool, Vec<u8>)>,
    /// The requested chunk that is still being read.
    deferred: Option<u64>,
    idle_ticks: u32,
}

impl SnapshotSender {
    pub(super) fn is_sending(&self) -> bool {
        !self.transfers.is_empty()
    }

    /// Starts or restarts a snapshot transfer to `peer`, if possible. An arbiter receives only the
    /// log position. `seed` makes the transfer's token unique across restarts.
    pub(super) fn begin(
        &mut self,
        peer: u64,
        to_arbiter: bool,
        machine: &dyn StateMachine,
        seed: u64,
    ) -> bool {
        let is_full = self.transfers.len() >= TRANSFERS_MAX && !self.transfers.contains_key(&peer);
        if is_full {
            return false;
        }
        let export = if to_arbiter { machine.export_position() } else { machine.export() };
        let Ok(export) = export.map_err(|fatal| log_failure("begin", &fatal)) else { return false };
        tracing::info!(
            target: "REPL",
            id = 7_200_012,
            to = peer,
            through = export.applied().index.0,
            "Sending a snapshot to a peer"
        );
        self.transfers_started += 1;
        let token = self.transfers_started.wrapping_add(seed | 1).max(1);
        self.transfers
            .insert(peer, Transfer { token, export, sent: None, deferred: None, idle_ticks: 0 });
        true
    }

    /// Returns true if a request would wait for slow storage. It is then repeated on the next tick.
    pub(super) fn defer(&mut self, peer: u64, token: u64, sequence: u64) -> bool {
        let found = self.transfers.get_mut(&peer).filter(|it| token == 0 || it.token == token);
        let Some(transfer) = found else { return false };
        transfer.deferred = (!transfer.export.is_ready(CHUNK_BYTES)).then_some(sequence);
        transfer.deferred.is_some()
    }

    /// Returns the peer, token and sequence number of each deferred request.
    pub(super) fn deferred(&self) -> Vec<(u64, u64, u64)> {
        self.transfers
            .iter()
            .filter_map(|(peer, it)| Some((*peer, it.token, it.deferred?)))
            .collect()
    }

    /// Returns the requested snapshot chunk if it is the next one or a retransmission of the last
    /// one; otherwise `None`.
    pub(super) fn chunk(&mut self, peer: u64, token: u64, sequence: u64) -> Option<Message> {
        let transfer =
            self.transfers.get_mut(&peer).filter(|it| token == 0 || it.token == token)?;
        transfer.idle_ticks = 0;
        let previous = transfer.sent.as_ref().map(|(sent, ..)| *sent);
        if previous != Some(sequence) {
            if sequence != previous.map_or(0, |sent| sent.saturating_add(1)) {
                return None;
            }
            let chunk = transfer.export.next_chunk(CHUNK_BYTES);
            let chunk = chunk.map_err(|fatal| log_failure("read", &fatal)).ok()?;
            let last = chunk.is_none();
            transfer.sent = Some((sequence, last, chunk.unwrap_or_default()));
        }
        let (sequence, last, chunk) = transfer.sent.clone()?;
        Some(Message::SnapshotChunk { token: transfer.token, sequence, last, chunk })
    }

    /// Ends a transfer that the peer has completed. Returns false for an unknown token.
    pub(super) fn finish(&mut self, peer: u64, token: u64, core: &mut Core) -> bool {
        let is_current = self.transfers.get(&peer).is_some_and(|transfer| transfer.token == token);
        if is_current {
            self.end(peer, core);
            tracing::info!(target: "REPL", id = 7_200_011, to = peer, "Peer finished installing the snapshot");
        }
        is_current
    }

    /// Expires idle transfers and unanswered offers, so that Raft offers the snapshot again.
    pub(super) fn tick(&mut self, core: &mut Core) {
        let mut expired = Vec::new();
        for (peer, transfer) in &mut self.transfers {
            transfer.idle_ticks += 1;
            if transfer.idle_ticks > TRANSFER_TIMEOUT {
                expired.push(*peer);
            }
        }
        let behind =
            core.peers().into_iter().filter(|peer| peer.needs_snapshot).map(|peer| peer.node);
        let waiting: Vec<u64> = behind.filter(|peer| !self.transfers.contains_key(peer)).collect();
        self.offers.retain(|peer, _| waiting.contains(peer));
        for peer in waiting {
            let ticks = self.offers.entry(peer).or_insert(0);
            *ticks += 1;
            if *ticks > OFFER_TIMEOUT {
                *ticks = 0;
                expired.push(peer);
            }
        }
        for peer in expired {
            self.end(peer, core);
        }
    }

    fn end(&mut self, peer: u64, core: &mut Core) {
        self.transfers.remove(&peer);
        core.snapshot_finished(peer);
    }
}
