//! What a member tells of its set.

use super::text::Page;
use crate::monitoring::oplog_window::OplogWindow;
use quire_replset::MemberState;
use quire_replset::set::{MemberStats, ReplicaSetStats};

pub(super) fn show(page: &mut Page<'_>, set: &ReplicaSetStats, window: Option<OplogWindow>) {
    let name = "quire_replica_set_state";
    page.gauge(name, "The member's state, by MongoDB's numbers.", set.state.number());
    let is_primary = u8::from(set.state == MemberState::Primary);
    page.gauge("quire_replica_set_is_primary", "1 on a primary.", is_primary);
    let is_writable = u8::from(set.is_writable);
    page.gauge("quire_replica_set_is_writable", "1 while it takes writes.", is_writable);
    page.gauge("quire_replica_set_term", "The term it knows of.", set.term);
    page.gauge("quire_log_committed_index", "The newest committed entry.", set.committed);
    if let Some(window) = window {
        let help =
            "Between the oldest and the newest entry of the oplog: how long a member may be away.";
        page.gauge("quire_oplog_window_seconds", help, window.seconds());
    }
    let name = "quire_replica_set_member_up";
    page.describe(name, "gauge", "1 while a member is heard of.");
    for member in &set.members {
        page.labelled(name, "member", &member.host.to_string(), u64::from(member.is_up));
    }
    let name = "quire_replica_set_member_lag_seconds";
    let help = "How far a member is behind the newest entry that this one has heard of.";
    by_member(page, set, name, help, |member| set.lag_seconds(member).map(u64::from));
    let name = "quire_replica_set_member_durable_index";
    let help = "The newest entry on a member's disk, as the primary knows.";
    by_member(page, set, name, help, |member| member.durable);
    let name = "quire_replica_set_member_applied_index";
    let help = "The newest entry a member has applied, as the primary knows.";
    by_member(page, set, name, help, |member| member.applied);
}

/// What a member cannot know of another is left out, rather than shown as nothing.
fn by_member(
    page: &mut Page<'_>,
    set: &ReplicaSetStats,
    name: &str,
    help: &str,
    figure: impl Fn(&MemberStats) -> Option<u64>,
) {
    page.describe(name, "gauge", help);
    for member in &set.members {
        if let Some(figure) = figure(member) {
            page.labelled(name, "member", &member.host.to_string(), figure);
        }
    }
}
