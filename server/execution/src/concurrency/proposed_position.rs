//! Positions of proposed log entries, and detection of lost proposals.

use super::ConcurrencyControl;
use quire_log::Timestamp;

/// A log position that will be applied unless the entries proposed in its epoch are lost.
#[derive(Clone, Copy, Debug)]
pub struct ProposedPosition {
    pub revision: Timestamp,
    pub epoch: u64,
}

impl ConcurrencyControl {
    /// Returns the position of the last proposed entry.
    pub fn last_proposed(&self) -> ProposedPosition {
        ProposedPosition { revision: self.proposed, epoch: self.progress.epoch }
    }

    /// Returns the log position of the write at `revision`, or `None` if the write may have been
    /// lost.
    pub fn position_of(&self, revision: Timestamp) -> Option<ProposedPosition> {
        let is_lost = self
            .lost_ranges
            .iter()
            .any(|(above, through)| *above < revision && revision <= *through);
        (!is_lost).then_some(ProposedPosition { revision, epoch: self.progress.epoch })
    }
}
