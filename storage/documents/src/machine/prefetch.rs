//! Finds the cold reads that applying log entries would wait for, so that another thread can do
//! them first, in parallel.

use super::Documents;
use super::step::read_rows;
use crate::ReadView;
use crate::effect::{Effect, Effects};
use quire_engine::{cache_only, prefetch_with_priority};
use quire_log::{Entry, EntryKind, PrefetchJob};

impl Documents {
    /// Returns a job that loads the stored data that `entries` change, or `None` if applying them
    /// will not wait for a slow disk.
    pub(super) fn prefetch_job(&self, entries: &[Entry]) -> Option<PrefetchJob> {
        self.engine.prefetcher()?;
        // An entry that cannot be decoded is reported when it is applied.
        let effects: Vec<Effect> = entries
            .iter()
            .filter(|entry| entry.kind == EntryKind::Effects)
            .filter_map(|entry| Effects::decode(&entry.payload).ok())
            .flat_map(|content| content.effects)
            .collect();
        let view = self.live();
        let ((), misses) = cache_only(|| read_inputs(&view, &effects));
        if misses.is_empty() {
            return None;
        }
        Some(Box::new(move || {
            prefetch_with_priority(view.reader(), || read_inputs(&view, &effects))
        }))
    }
}

/// Reads the rows and session records that applying `effects` reads, and ignores the results.
fn read_inputs(view: &ReadView, effects: &[Effect]) {
    let mut is_row_logged = false;
    for effect in effects {
        match effect {
            Effect::RecordStatements { session, .. } | Effect::RemoveSession { session, .. } => {
                let _ = view.session_header(session);
            }
            Effect::PriorVersion(_) => is_row_logged = true,
            _ if is_row_logged && effect.changed_row().is_some() => is_row_logged = false,
            _ => read_rows(view, effect),
        }
    }
}
