//! What an operator should know of a member that is not as it should be.
//!
//! Owns the words that stand in `replSetGetStatus` as the member's `infoMessage`.

use quire_consensus::MemberView;
use quire_log::Gap;

/// Nothing for a member that needs none.
pub(super) fn advice(view: &MemberView) -> String {
    if let Some(reason) = &view.corruption {
        return format!(
            "This member cannot apply the log ({reason}). It copies the data from a primary that has \
             applied the entry. If no member can, see 'A log entry cannot be applied' in the runbook"
        );
    }
    if view.contradicted {
        return "The primary has committed another history than this member. It gets a copy of the \
                primary's data; what its log holds of its own is kept in the directory 'discarded'"
            .to_owned();
    }
    let Some(gap) = view.missing else { return String::new() };
    if gap == Gap::UNKNOWN {
        return "This member cannot tell what it had acknowledged: its data directory is a copy, or the \
                file 'log.acknowledged' is gone. It takes no part before it has heard from more of the \
                others. If they are gone for good, replSetReconfig with force goes on without them"
            .to_owned();
    }
    let Gap { through, term } = gap;
    format!(
        "A part of this member's log is lost: entries up to {through} of term {term} were acknowledged. \
         Until a primary has sent them again it does not stand for election, and votes for nobody who may \
         lack them. If no member that is left has them, replSetReconfig with force goes on without them"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_log::{LogIndex, Term};

    #[test]
    fn only_a_member_that_lacks_something_is_told_of() {
        assert_eq!(advice(&MemberView::default()), "");
        let gap = Gap { through: LogIndex(31), term: Term(4) };
        let known = advice(&MemberView { missing: Some(gap), ..MemberView::default() });
        assert!(known.contains("up to 31 of term 4"), "{known}");
        let unknown = MemberView { missing: Some(Gap::UNKNOWN), ..MemberView::default() };
        assert!(advice(&unknown).contains("cannot tell"));
        let other = MemberView { contradicted: true, ..MemberView::default() };
        assert!(advice(&other).contains("discarded"));
    }
}
