//! Replica set metrics for Prometheus.

use super::text::MetricsPage;
use crate::oplog_window::OplogWindow;
use quire_replset::MemberState;
use quire_replset::set::{MemberStats, ReplicaSetStats};

pub(super) fn write_metrics(
    page: &mut MetricsPage<'_>,
    set: &ReplicaSetStats,
    window: Option<OplogWindow>,
) {
    let name = "quire_replica_set_state";
    page.gauge(name, "State of this member, as MongoDB's numeric code.", set.state.number());
    let is_primary = u8::from(set.state == MemberState::Primary);
    page.gauge(
        "quire_replica_set_is_primary",
        "1 if this member is primary, otherwise 0.",
        is_primary,
    );
    let is_writable = u8::from(set.is_writable);
    page.gauge(
        "quire_replica_set_is_writable",
        "1 if this member accepts writes, otherwise 0.",
        is_writable,
    );
    page.gauge("quire_replica_set_term", "Latest election term known to this member.", set.term);
    page.gauge(
        "quire_log_committed_index",
        "Index of the last committed log entry.",
        set.committed,
    );
    if let Some(window) = window {
        let help = "Time between the oldest and newest oplog entries, which bounds how long a member can \
             be offline and still catch up.";
        page.gauge("quire_oplog_window_seconds", help, window.seconds());
    }
    let name = "quire_replica_set_member_up";
    page.describe(name, "gauge", "1 if the member is reachable, otherwise 0.");
    for member in &set.members {
        page.labelled(name, "member", &member.host.to_string(), u64::from(member.is_up));
    }
    let name = "quire_replica_set_member_lag_seconds";
    let help = "Replication lag of the member, relative to the newest entry known to this member.";
    by_member(page, set, name, help, |member| set.lag_seconds(member).map(u64::from));
    let name = "quire_replica_set_member_durable_index";
    let help = "Index of the member's last durable log entry, as known to the primary.";
    by_member(page, set, name, help, |member| member.durable);
    let name = "quire_replica_set_member_applied_index";
    let help = "Index of the member's last applied log entry, as known to the primary.";
    by_member(page, set, name, help, |member| member.applied);
}

/// Writes a gauge per member, omitting unknown values rather than reporting zero.
fn by_member(
    page: &mut MetricsPage<'_>,
    set: &ReplicaSetStats,
    name: &str,
    help: &str,
    metric: impl Fn(&MemberStats) -> Option<u64>,
) {
    page.describe(name, "gauge", help);
    for member in &set.members {
        if let Some(metric) = metric(member) {
            page.labelled(name, "member", &member.host.to_string(), metric);
        }
    }
}
