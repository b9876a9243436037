//! Failover when only a non-electable voter has the latest acknowledged entries.

use quire_bson::doc;
use quire_tests::{TestReplicaSet, members_of};

/// Slot of the member that votes but cannot be elected.
const QUIET: usize = 2;

/// Kills the primary while only the non-electable voter has the newest entries, and checks that the
/// other member obtains them and becomes primary.
fn the_last_to_know_leads_nobody(fields: quire_bson::Document, w: i32) {
    let mut set = TestReplicaSet::started_with(3, &["--httpPort", "0"], |config| {
        let mut members = members_of(config);
        members[QUIET].extend(fields);
        config.insert("members", members);
    });
    let primary = set.primary();
    let heir = 1 - primary;
    set.wait_for_state(heir, "SECONDARY");
    set.wait_until("the non-electable member has joined", |set| {
        ["SECONDARY", "ARBITER"].contains(&set.state(QUIET).as_str())
    });
    set.insert(primary, 0..10, 2);
    set.wait_for_count(heir, 10);

    // Kill rather than pause: a paused member's sockets would still buffer the entries.
    set.kill(heir);
    set.insert(primary, 10..20, w);
    let acknowledged = set.positions(primary)[1];
    set.kill(primary);
    set.start(heir);
    assert!(set.positions(heir)[0] < acknowledged, "the successor already has the entries");
    set.wait_until("the successor becomes primary", |set| {
        let quiet = set.hello(QUIET);
        assert_eq!(quiet.get_bool("isWritablePrimary").ok(), Some(false), "{quiet}");
        set.hello(heir).get_bool("isWritablePrimary").unwrap_or(false)
    });
    assert_eq!(set.count_on(heir), 20, "acknowledged writes were lost");

    set.insert(heir, 20..21, w);
    set.start(primary);
    set.wait_for_count(primary, 21);
    assert_eq!(set.primary(), heir);
}

#[test]
fn priority_zero_voter_transfers_missing_entries() {
    the_last_to_know_leads_nobody(doc! { "priority": 0 }, 2);
}

#[test]
fn arbiter_transfers_missing_entries() {
    the_last_to_know_leads_nobody(doc! { "arbiterOnly": true }, 1);
}
