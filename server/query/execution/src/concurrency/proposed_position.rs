//! Positions of proposed log entries, and detection of lost proposals.

use super::ConcurrencyControl;
use quire_log::Timestamp;

/// The position of a proposed log entry. The entry will be applied unless pending proposals are
/// lost, for example in a leader change. `epoch` counts such losses.
#[derive(Clone, Copy, Debug)]
pub struct ProposedPosition {
    pub revision: Timestamp,
    pub epoch: u64,
}

impl ConcurrencyControl {
    pub fn last_proposed(&self) -> ProposedPosition {
        ProposedPosition { revision: self.proposed, epoch: self.progress.epoch }
    }

    /// Returns the log position of the write with this timestamp, or `None` if the write may have
    /// been lost.
    pub fn position_of(&self, revision: Timestamp) -> Option<ProposedPosition> {
        let is_lost = self
            .lost_ranges
            .iter()
            .any(|(above, through)| *above < revision && revision <= *through);
        (!is_lost).then_some(ProposedPosition { revision, epoch: self.progress.epoch })
    }
}
