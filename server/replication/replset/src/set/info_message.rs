//! Operator guidance for an unhealthy member, shown as `infoMessage` in `replSetGetStatus`.

use super::LogEnd;
use quire_consensus::MemberView;

pub(super) const AWAITING_ADMISSION: &str = "This member's data directory is a copy or has lost part of its \
    log, so it does not vote until a primary has added it again. If the whole replica set was \
    copied, including 'log.acknowledged', see 'Move all members' (--restartFromCopy) in the \
    documentation. Otherwise, if the other members cannot elect a primary, see 'Lost quorum'";

const LED_BY_ARBITER: &str = "An arbiter has the newest log, and is waiting for an electable member \
    to catch up. If this persists, start the previous primary, or see 'Lost quorum' in the \
    documentation";

/// The facts about a member that determine its `infoMessage`.
#[derive(Clone, Copy)]
pub(super) struct MemberCondition<'a> {
    pub(super) view: &'a MemberView,
    pub(super) is_awaiting_admission: bool,
    pub(super) is_led_by_arbiter: bool,
    pub(super) log_end: Option<LogEnd>,
}

impl MemberCondition<'_> {
    /// Returns the `infoMessage`, which is empty for a healthy member.
    pub(super) fn info_message(&self) -> String {
        let mut sentences = Vec::from_iter(self.describe_fault());

        // An operator compares these before a forced reconfiguration. Optimes omit unapplied entries.
        if (self.view.leader.is_none() || self.is_led_by_arbiter)
            && let Some(LogEnd { term, index }) = self.log_end
        {
            sentences
                .push(format!("No primary is known; the log ends in term {term} at entry {index}"));
        }
        sentences.join(". ")
    }

    fn describe_fault(&self) -> Option<String> {
        if let Some(reason) = &self.view.corruption {
            return Some(format!(
                "This member cannot apply the log ({reason}). It will resync from a primary that has \
                 applied the entry. If no member can apply it, see 'A log entry cannot be applied' in \
                 the documentation"
            ));
        }
        if self.is_awaiting_admission {
            return Some(AWAITING_ADMISSION.to_owned());
        }
        self.is_led_by_arbiter.then(|| LED_BY_ARBITER.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_log::{LogIndex, Term};

    #[test]
    fn info_message_describes_unhealthy_states() {
        let healthy = MemberCondition {
            view: &MemberView { leader: Some(2), ..MemberView::default() },
            is_awaiting_admission: false,
            is_led_by_arbiter: false,
            log_end: Some(LogEnd { term: Term(4), index: LogIndex(9) }),
        };
        assert_eq!(healthy.info_message(), "");

        let leaderless = MemberView::default();
        let corrupt = MemberView { corruption: Some("entry 31".into()), ..healthy.view.clone() };
        for (condition, expected) in [
            (MemberCondition { view: &leaderless, ..healthy }, "term 4 at entry 9"),
            (MemberCondition { view: &corrupt, ..healthy }, "entry 31"),
            (MemberCondition { is_awaiting_admission: true, ..healthy }, "added it again"),
            (MemberCondition { is_led_by_arbiter: true, ..healthy }, "previous primary"),
            (MemberCondition { is_led_by_arbiter: true, ..healthy }, "term 4 at entry 9"),
        ] {
            let message = condition.info_message();
            assert!(message.contains(expected), "{message}");
        }
    }
}
