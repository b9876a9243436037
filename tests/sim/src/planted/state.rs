//! Planted bugs in the state machine: nondeterministic apply and incomplete snapshots.

use super::Planted;
use crate::lists::session_key;
use quire_bson::{DocBuf, Document};
use quire_documents::{Effect, Effects};
use quire_log::{
    AppliedPosition, Completeness, Entry, EntryKind, Fatal, LogIndex, SnapshotExport, StateMachine,
    Timestamp,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct BadState {
    inner: Arc<dyn StateMachine>,
    rule: Planted,
    /// Whether a snapshot was installed and nothing has been applied since.
    snapshot_installed: AtomicBool,
}

/// Planted corruption affects one in this many log entries.
const CORRUPT_EVERY: u64 = 50;

/// Upper bound on the number of sessions in a run.
const SESSIONS: u32 = 1000;

impl BadState {
    pub(super) fn over(inner: Arc<dyn StateMachine>, rule: Planted) -> BadState {
        BadState { inner, rule, snapshot_installed: AtomicBool::new(false) }
    }

    fn swap_two(entries: &mut [Entry]) {
        let effects = |entry: &Entry| entry.kind == EntryKind::Effects;
        let pair = entries.windows(2).position(|pair| pair.iter().all(effects));
        if let Some(first) = pair
            && let Some([one, other]) = entries.get_mut(first..first.saturating_add(2))
        {
            std::mem::swap(&mut one.payload, &mut other.payload);
        }
    }

    /// Calls `change` to modify the row and catalog changes in each log entry whose index is a
    /// multiple of `every`.
    fn change_some(entries: &mut [Entry], every: u64, change: impl Fn(&mut Effects)) {
        for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::Effects) {
            if entry.index.0.is_multiple_of(every)
                && let Ok(mut effects) = Effects::decode(&entry.payload)
            {
                change(&mut effects);
                entry.payload = effects.encode();
            }
        }
    }

    fn skip(effects: &mut Effects) {
        *effects =
            Effects { effects: vec![Effect::Noop { note: DocBuf::new() }], ..Effects::default() };
    }

    fn double(effects: &mut Effects) {
        effects.effects.extend(effects.effects.clone());
    }

    fn shift_wall_clock(effects: &mut Effects) {
        effects.wall_millis = effects.wall_millis.saturating_add(1);
    }

    fn lose_unless_first(effects: &mut Effects) {
        if effects.part().is_some_and(|part| part.effects_before > 0) {
            effects.effects = effects.effects.pop().into_iter().collect();
        }
    }

    fn reverse_fields(effects: &mut Effects) {
        for effect in &mut effects.effects {
            if let Effect::InsertRow { doc, .. } | Effect::ReplaceRow { doc, .. } = effect {
                let fields = doc.as_raw().to_document().into_iter().collect::<Vec<_>>();
                *doc = DocBuf::from(&fields.into_iter().rev().collect::<Document>()).into();
            }
        }
    }

    fn forget_sessions(effects: &mut Effects) {
        let forget = |session| Effect::RemoveSession {
            session: session_key(session),
            revision: Timestamp(u64::MAX),
        };
        effects.effects.splice(..0, (0..SESSIONS).map(forget));
    }
}

impl StateMachine for BadState {
    fn applied(&self) -> AppliedPosition {
        self.inner.applied()
    }

    fn durable(&self) -> Result<LogIndex, Fatal> {
        self.inner.durable()
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        let mut entries = entries.to_vec();
        match self.rule {
            Planted::ApplyOutOfOrder => BadState::swap_two(&mut entries),
            Planted::SkipEntry => {
                BadState::change_some(&mut entries, CORRUPT_EVERY, BadState::skip);
            }
            Planted::ApplyTwice => {
                BadState::change_some(&mut entries, CORRUPT_EVERY, BadState::double);
            }
            Planted::OwnClock => {
                BadState::change_some(&mut entries, 1, BadState::shift_wall_clock);
            }
            Planted::OwnOrder => {
                BadState::change_some(&mut entries, CORRUPT_EVERY, BadState::reverse_fields);
            }
            Planted::PublishFirst => {
                BadState::change_some(&mut entries, 1, BadState::lose_unless_first);
            }
            Planted::CopyForgetsSessions
                if self.snapshot_installed.swap(false, Ordering::Relaxed) =>
            {
                BadState::change_some(&mut entries, 1, BadState::forget_sessions);
            }
            _ => {}
        }
        self.inner.apply(&entries)
    }

    fn flush(&self) -> Result<(), Fatal> {
        self.inner.flush()
    }

    fn completeness(&self) -> Completeness {
        self.inner.completeness()
    }

    fn configuration(&self) -> Option<Vec<u8>> {
        self.inner.configuration()
    }

    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        let inner = self.inner.export()?;
        match self.rule {
            Planted::CopyLosesPiece => Ok(Box::new(ChunkDroppingExport { inner, chunks_sent: 0 })),
            _ => Ok(inner),
        }
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        self.inner.begin_install()
    }

    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        self.inner.install_chunk(chunk)
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        self.snapshot_installed.store(true, Ordering::Relaxed);
        self.inner.finish_install()
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        self.inner.log_restarted()
    }
}

/// A snapshot export that drops its third chunk.
struct ChunkDroppingExport {
    inner: Box<dyn SnapshotExport>,
    chunks_sent: u32,
}

impl SnapshotExport for ChunkDroppingExport {
    fn applied(&self) -> AppliedPosition {
        self.inner.applied()
    }

    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Vec<u8>>, Fatal> {
        self.chunks_sent += 1;
        if self.chunks_sent == 3 {
            self.inner.next_chunk(bytes_max)?;
        }
        self.inner.next_chunk(bytes_max)
    }
}
