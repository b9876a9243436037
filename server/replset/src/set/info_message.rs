//! Operator guidance for an unhealthy member, shown as `infoMessage` in `replSetGetStatus`.

use quire_consensus::MemberView;

/// Returns the `infoMessage` for a member, which is empty if it is healthy.
pub(super) fn info_message(view: &MemberView, is_awaiting_admission: bool) -> String {
    if let Some(reason) = &view.corruption {
        return format!(
            "This member cannot apply the log ({reason}). It will resync from a primary that has \
             applied the entry. If no member can apply it, see 'A log entry cannot be applied' in \
             the documentation"
        );
    }
    if is_awaiting_admission {
        return "This member's data directory is a copy or has lost part of its log, so it does not \
             vote until a primary has added it again. If the other members cannot elect a primary, \
             see 'Lost quorum' in the documentation"
            .to_owned();
    }
    String::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn info_message_describes_unhealthy_states() {
        let healthy = MemberView::default();
        assert_eq!(info_message(&healthy, false), "");
        assert!(info_message(&healthy, true).contains("added it again"));

        let corrupt = MemberView { corruption: Some("entry 31".into()), ..healthy };
        assert!(info_message(&corrupt, false).contains("entry 31"));
    }
}
