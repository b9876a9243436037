//! Failover when only a non-electable voter has the latest acknowledged entries.

use quire_bson::doc;
use quire_harness::{TestReplicaSet, members_of};

const NON_ELECTABLE: usize = 2;

/// Kills the primary while the non-electable voter is the only other member with the newest
/// entries. Checks that the third member obtains those entries and becomes primary.
fn assert_failover_via_non_electable(fields: quire_bson::Document, w: i32) {
    let mut set = TestReplicaSet::started_with(3, &["--httpPort", "0"], |config| {
        let mut members = members_of(config);
        members[NON_ELECTABLE].extend(fields);
        config.insert("members", members);
    });
    let primary = set.primary();
    let successor = 1 - primary;
    set.wait_for_state(successor, "SECONDARY");
    set.wait_until("the non-electable member has joined", |set| {
        ["SECONDARY", "ARBITER"].contains(&set.state(NON_ELECTABLE).as_str())
    });
    set.insert(primary, 0..10, 2);
    set.wait_for_count(successor, 10);

    // Kill rather than pause: a paused member's sockets would still buffer the entries.
    set.kill(successor);
    set.insert(primary, 10..20, w);
    let acknowledged = set.positions(primary)[1];
    set.kill(primary);
    set.start(successor);
    assert!(set.positions(successor)[0] < acknowledged, "the successor already has the entries");
    set.wait_until("the successor becomes primary", |set| {
        let quiet = set.hello(NON_ELECTABLE);
        assert_eq!(quiet.get_bool("isWritablePrimary").ok(), Some(false), "{quiet}");
        set.hello(successor).get_bool("isWritablePrimary").unwrap_or(false)
    });
    assert_eq!(set.count_on(successor), 20, "acknowledged writes were lost");

    set.insert(successor, 20..21, w);
    set.start(primary);
    set.wait_for_count(primary, 21);
    assert_eq!(set.primary(), successor);
}

#[test]
fn priority_zero_voter_transfers_missing_entries() {
    assert_failover_via_non_electable(doc! { "priority": 0 }, 2);
}

#[test]
fn arbiter_transfers_missing_entries() {
    assert_failover_via_non_electable(doc! { "arbiterOnly": true }, 1);
}
