//! Operator guidance for an unhealthy member, shown as `infoMessage` in `replSetGetStatus`.

use super::LogEnd;
use quire_consensus::MemberView;

pub(super) const OUTDATED_COPY: &str = "This member started from an outdated copy of a data directory, and the replica set has \
     other members. Save any writes that this member has accepted, and restart it with an empty \
     data directory; see 'Move all members' in the documentation";

/// Returns the `infoMessage` for a member, which is empty if it is healthy.
pub(super) fn info_message(
    view: &MemberView,
    is_awaiting_admission: bool,
    log_end: Option<LogEnd>,
) -> String {
    let mut sentences = Vec::from_iter(describe_fault(view, is_awaiting_admission));

    // An operator compares these before a forced reconfiguration. Optimes omit unapplied entries.
    if let Some(LogEnd { term, index }) = log_end.filter(|_| view.leader.is_none()) {
        sentences
            .push(format!("No primary is known; the log ends in term {term} at entry {index}"));
    }
    sentences.join(". ")
}

fn describe_fault(view: &MemberView, is_awaiting_admission: bool) -> Option<String> {
    if let Some(reason) = &view.corruption {
        return Some(format!(
            "This member cannot apply the log ({reason}). It will resync from a primary that has \
             applied the entry. If no member can apply it, see 'A log entry cannot be applied' in \
             the documentation"
        ));
    }
    if is_awaiting_admission {
        let advice = "This member's data directory is a copy or has lost part of its log, so it does not \
             vote until a primary has added it again. If the other members cannot elect a primary, \
             see 'Lost quorum' in the documentation";
        return Some(advice.to_owned());
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_log::{LogIndex, Term};

    #[test]
    fn info_message_describes_unhealthy_states() {
        let end = Some(LogEnd { term: Term(4), index: LogIndex(9) });
        assert!(info_message(&MemberView::default(), false, end).contains("term 4 at entry 9"));

        let healthy = MemberView { leader: Some(2), ..MemberView::default() };
        assert_eq!(info_message(&healthy, false, end), "");
        assert!(info_message(&healthy, true, end).contains("added it again"));

        let corrupt = MemberView { corruption: Some("entry 31".into()), ..healthy };
        assert!(info_message(&corrupt, false, end).contains("entry 31"));
    }
}
