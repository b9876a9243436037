//! Fault injection for the state machine, for whole-server tests.
//!
//! Installed only when test commands are enabled. The fail point `quireFailApply` makes entries
//! fail to apply, `quireSlowApply` makes them expensive, and `rsSyncApplyStop` stops a follower from
//! applying any.

use crate::spin;
use quire_failpoints::FailPoints;
use quire_log::{
    AppliedPosition, Completeness, Entry, EntryKind, Fatal, LogIndex, PrefetchJob, SnapshotExport,
    StateMachine,
};
use std::sync::Arc;

/// Wraps a state machine and fails or pauses it according to fail points.
pub struct FailPointStateMachine {
    machine: Arc<dyn StateMachine>,
    points: Arc<FailPoints>,
}

impl FailPointStateMachine {
    pub fn new(machine: Arc<dyn StateMachine>, points: Arc<FailPoints>) -> FailPointStateMachine {
        FailPointStateMachine { machine, points }
    }
}

/// Returns false if the `quireFailApply` fail point rejects this batch of log entries. The fail
/// point is evaluated again when the batch is retried.
fn passes(points: &FailPoints, entries: &[Entry]) -> bool {
    let mut with_effects = entries.iter().filter(|entry| entry.kind == EntryKind::Effects);
    with_effects.all(|_| points.quire_fail_apply.enter().is_none())
}

impl StateMachine for FailPointStateMachine {
    fn applied(&self) -> AppliedPosition {
        self.machine.applied()
    }

    fn durable(&self) -> Result<LogIndex, Fatal> {
        self.machine.durable()
    }

    fn postpones_flushes(&self) -> bool {
        self.machine.postpones_flushes()
    }

    fn is_paused(&self) -> bool {
        self.points.rs_sync_apply_stop.enter().is_some() || self.machine.is_paused()
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        if !passes(&self.points, entries) {
            let reason = "apply failed because the quireFailApply fail point is enabled".to_owned();
            return Err(Fatal::retryable(reason));
        }
        if let Some(slow) = self.points.quire_slow_apply.enter() {
            spin(slow.cpu_time);
        }
        self.machine.apply(entries)
    }

    fn weight(&self, entries: &[Entry]) -> usize {
        self.machine.weight(entries)
    }

    fn prefetch(&self, entries: &[Entry]) -> Option<PrefetchJob> {
        self.machine.prefetch(entries)
    }

    fn computation_cost(&self, entries: &[Entry]) -> usize {
        self.machine.computation_cost(entries)
    }

    fn skip_entries(&self, entries: &[Entry]) -> Result<(), Fatal> {
        self.machine.skip_entries(entries)
    }

    fn supports(&self, entry: &Entry) -> bool {
        self.machine.supports(entry)
    }

    fn has_no_data(&self) -> bool {
        self.machine.has_no_data()
    }

    fn notify_proposals_lost(&self) {
        self.machine.notify_proposals_lost();
    }

    fn flush(&self) -> Result<(), Fatal> {
        self.machine.flush()
    }

    fn completeness(&self) -> Completeness {
        self.machine.completeness()
    }

    fn configuration(&self) -> Option<Vec<u8>> {
        self.machine.configuration()
    }

    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        self.machine.export()
    }

    fn export_position(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        self.machine.export_position()
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        self.machine.begin_install()
    }

    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        self.machine.install_chunk(chunk)
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        self.machine.finish_install()
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        self.machine.log_restarted()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::RawDoc;
    use quire_failpoints::FailPointMode;
    use quire_log::{Term, Timestamp};

    fn step(kinds: &[EntryKind]) -> Vec<Entry> {
        let entry = |kind: &EntryKind| Entry {
            index: LogIndex(1),
            term: Term(1),
            timestamp: Timestamp(1),
            kind: *kind,
            payload: quire_log::Bytes::new(),
        };
        kinds.iter().map(entry).collect()
    }

    fn set(points: &FailPoints, mode: FailPointMode) {
        let point = points.find("quireFailApply").expect("fail point should exist");
        point.configure(mode, RawDoc::EMPTY).expect("mode should be valid");
    }

    #[test]
    fn entries_pass_while_fail_point_is_off() {
        let points = FailPoints::default();
        for _ in 0..3 {
            assert!(passes(&points, &step(&[EntryKind::Effects; 5])));
        }
    }

    #[test]
    fn entries_keep_failing_after_skip_count() {
        use EntryKind::{Configuration, Effects, TermStart};
        let points = FailPoints::default();
        set(&points, FailPointMode::Skip(3));
        assert!(passes(&points, &step(&[TermStart, Configuration])), "has no effects");
        assert!(passes(&points, &step(&[Effects, TermStart, Effects])), "the first two");
        assert!(!passes(&points, &step(&[Effects, Effects])), "contains the fourth entry");
        assert!(!passes(&points, &step(&[Effects, Effects])), "the retry fails too");
        assert!(passes(&points, &step(&[TermStart])), "has no effects");
        set(&points, FailPointMode::Off);
        assert!(passes(&points, &step(&[Effects, Effects])));
    }

    #[test]
    fn entry_passes_after_configured_failures() {
        let points = FailPoints::default();
        set(&points, FailPointMode::Times(2));
        let tries = [(); 3].map(|()| passes(&points, &step(&[EntryKind::Effects; 2])));
        assert_eq!(tries, [false, false, true]);
    }
}
