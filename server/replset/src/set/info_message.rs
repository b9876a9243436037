//! Operator guidance for an unhealthy member, shown as `infoMessage` in `replSetGetStatus`.

use quire_consensus::MemberView;
use quire_log::Gap;

/// Returns the `infoMessage` for a member, which is empty if it is healthy.
pub(super) fn info_message(view: &MemberView) -> String {
    if let Some(reason) = &view.corruption {
        return format!(
            "This member cannot apply the log ({reason}). It will resync from a primary that has \
             applied the entry. If no member can apply it, see 'A log entry cannot be applied' in \
             the documentation"
        );
    }
    if view.diverged {
        return "This member's history has diverged from the primary's. It will resync from the \
             primary; its divergent log entries are saved in the 'discarded' directory"
            .to_owned();
    }
    let Some(gap) = view.missing else { return String::new() };
    if gap == Gap::UNKNOWN {
        return "This member cannot determine which writes it acknowledged: its data directory is a \
             copy, or the file 'log.acknowledged' is missing. It will not vote or replicate until \
             enough other members respond. If they are permanently lost, run replSetReconfig with \
             force: true"
            .to_owned();
    }
    let Gap { through, term } = gap;
    format!(
        "This member has lost part of its log: entries up to {through} of term {term} were \
         acknowledged. Until a primary resends them, it will not stand for election or vote for a \
         member that may lack them. If no remaining member has them, run replSetReconfig with \
         force: true"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_log::{LogIndex, Term};

    #[test]
    fn info_message_describes_unhealthy_states() {
        assert_eq!(info_message(&MemberView::default()), "");
        let gap = Gap { through: LogIndex(31), term: Term(4) };
        let known = info_message(&MemberView { missing: Some(gap), ..MemberView::default() });
        assert!(known.contains("up to 31 of term 4"), "{known}");
        let unknown = MemberView { missing: Some(Gap::UNKNOWN), ..MemberView::default() };
        assert!(info_message(&unknown).contains("cannot determine"));
        let other = MemberView { diverged: true, ..MemberView::default() };
        assert!(info_message(&other).contains("discarded"));
    }
}
