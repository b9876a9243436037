//! Checks that the protocol is safe, and that it is unsafe without any one of its guards.

#![allow(clippy::print_stdout, clippy::unwrap_used)]

use quire_models::scenarios::*;
use quire_models::{Guard, Invariant, Scenario, check};
use std::fs;
use std::path::Path;

/// The removal of a guard, and its expected consequence.
struct Mutation {
    guard: Guard,
    scenario: Scenario,
    violates: Invariant,
    /// The test that tries the counterexample on the real code.
    test: &'static str,
}

const MUTATIONS: &[Mutation] = &[
    Mutation {
        guard: Guard::ApplyMembershipBeforeStanding,
        scenario: SHRINKING_SET,
        violates: Invariant::WritesSurvive,
        test: "unapplied_membership_change_prevents_election",
    },
    Mutation {
        guard: Guard::JointConsensus,
        scenario: MEMBERSHIP,
        violates: Invariant::WritesSurvive,
        test: "invalid_membership_change_is_rejected",
    },
    Mutation {
        guard: Guard::ArbiterStoresLog,
        scenario: LOSS_OF_THREE,
        violates: Invariant::WritesSurvive,
        test: "arbiter_protects_the_writes_that_it_acknowledged",
    },
    Mutation {
        guard: Guard::ReadOnlyWhenEstablished,
        scenario: LOSS_OF_THREE,
        violates: Invariant::ReadsAreCurrent,
        test: "new_leader_serves_no_read_before_its_first_commit",
    },
    Mutation {
        guard: Guard::KeepaliveConfirmsNoRead,
        scenario: LOSS_OF_THREE,
        violates: Invariant::ReadsAreCurrent,
        test: "keepalive_response_confirms_no_read",
    },
    Mutation {
        guard: Guard::NewIdAfterLoss,
        scenario: FORGOTTEN_ENTRY,
        violates: Invariant::WritesSurvive,
        test: "member_that_lost_entries_elects_no_lagging_candidate",
    },
    Mutation {
        guard: Guard::NewIdAfterLoss,
        scenario: FORGOTTEN_VOTE,
        violates: Invariant::OneLeaderPerTerm,
        test: "forgotten_vote_elects_no_second_leader",
    },
    Mutation {
        guard: Guard::NewIdAfterLoss,
        scenario: FORGOTTEN_TERM,
        violates: Invariant::ReadsAreCurrent,
        test: "forgotten_term_confirms_no_stale_read",
    },
    Mutation {
        guard: Guard::NoRecoveryFromPeers,
        scenario: FORGOTTEN_ENTRY,
        violates: Invariant::WritesSurvive,
        test: "forgotten_acknowledgement_loses_no_write",
    },
    Mutation {
        guard: Guard::NoRecoveryFromPeers,
        scenario: FORGOTTEN_VOTE,
        violates: Invariant::OneLeaderPerTerm,
        test: "forgotten_vote_elects_no_second_leader",
    },
    Mutation {
        guard: Guard::RestartNeedsAllMembers,
        scenario: MOVED_SET,
        violates: Invariant::WritesSurvive,
        test: "restart_needs_a_copy_of_every_member",
    },
    Mutation {
        guard: Guard::RestartFromNewestLog,
        scenario: MOVED_SET,
        violates: Invariant::WritesSurvive,
        test: "newest_copy_restarts_the_set",
    },
    Mutation {
        guard: Guard::ConfirmTerm,
        scenario: CORRUPT_MESSAGES,
        violates: Invariant::TermsAreReal,
        test: "repeated_forged_term_is_not_adopted",
    },
    Mutation {
        guard: Guard::SeparateTermsPerIncarnation,
        scenario: FORCE_IDLE,
        violates: Invariant::OneLeaderPerTerm,
        test: "forced_term_exceeds_those_of_the_old_majority",
    },
    Mutation {
        guard: Guard::StandOnlyInKnownIncarnation,
        scenario: FORCE,
        violates: Invariant::WritesSurvive,
        test: "old_majority_holds_no_election_in_the_new_incarnation",
    },
    Mutation {
        guard: Guard::KeepLogOfNewIncarnation,
        scenario: FORCE_DURING_RESYNC,
        violates: Invariant::WritesSurvive,
        test: "late_append_does_not_discard_the_new_history",
    },
    Mutation {
        guard: Guard::CancelSnapshotOfOldIncarnation,
        scenario: FORCE_DURING_RESYNC,
        violates: Invariant::WritesSurvive,
        test: "snapshot_of_the_old_incarnation_is_cancelled",
    },
    Mutation {
        guard: Guard::IncarnationFromClock,
        scenario: FORCE_TWICE,
        violates: Invariant::OneLeaderPerTerm,
        test: "independent_forces_use_different_terms",
    },
    Mutation {
        guard: Guard::VerifyHeartbeatCommit,
        scenario: SHORT_ROLLBACK,
        violates: Invariant::DataIsValid,
        test: "heartbeat_commits_no_rolled_back_entry",
    },
    Mutation {
        guard: Guard::DetectDivergence,
        scenario: SHORT_ROLLBACK,
        violates: Invariant::DataIsValid,
        test: "diverged_member_adopts_leader_history",
    },
    Mutation {
        guard: Guard::ConfirmConflict,
        scenario: CORRUPT_MESSAGES,
        violates: Invariant::WritesSurvive,
        test: "repeated_forged_conflict_discards_nothing",
    },
    Mutation {
        guard: Guard::ConfirmOnlyWhenEstablished,
        scenario: ROLLBACK,
        violates: Invariant::WritesSurvive,
        test: "history_is_kept_until_the_leader_has_committed",
    },
    Mutation {
        guard: Guard::StandOnlyWithIntactData,
        scenario: RESYNC,
        violates: Invariant::DataIsValid,
        test: "partial_member_ignores_timeout_now",
    },
    Mutation {
        guard: Guard::DeleteOnlyWithGrant,
        scenario: RESYNC,
        violates: Invariant::LastCopyIsKept,
        test: "corrupt_members_keep_their_data_without_a_grant",
    },
    Mutation {
        guard: Guard::GrantOnlyAfterApplying,
        scenario: RESYNC,
        violates: Invariant::LastCopyIsKept,
        test: "leader_grants_no_resync_beyond_its_applied_index",
    },
    Mutation {
        guard: Guard::GrantOnlyWithData,
        scenario: RESYNC,
        violates: Invariant::LastCopyIsKept,
        test: "arbiter_grants_no_resync",
    },
    Mutation {
        guard: Guard::OfferOnlyWithData,
        scenario: RESYNC,
        violates: Invariant::LastCopyIsKept,
        test: "arbiter_offers_no_snapshot",
    },
    Mutation {
        guard: Guard::GrantFromCurrentLeader,
        scenario: RESYNC,
        violates: Invariant::LastCopyIsKept,
        test: "grant_of_a_former_leader_is_ignored",
    },
    Mutation {
        guard: Guard::KeepLogAfterSnapshot,
        scenario: RESYNC,
        violates: Invariant::WritesSurvive,
        test: "snapshot_keeps_later_acknowledged_entries",
    },
];

#[test]
fn invariants_hold_in_every_reachable_state() {
    let large = if std::env::var_os("QUIRE_LONG").is_some() { LARGE } else { &[] };

    for scenario in SMALL.iter().chain(large) {
        let report = check(*scenario, None);
        println!("{}: {} states", scenario.name, report.states);

        assert!(report.counterexample.is_none(), "{}: {:#?}", scenario.name, report.counterexample);
        assert!(report.reached_bounds, "{}: some events never happen", scenario.name);
    }
}

#[test]
fn removing_any_guard_violates_an_invariant() {
    let mut unexpected = Vec::new();
    for Mutation { guard, scenario, violates, .. } in MUTATIONS {
        let counterexample = check(*scenario, Some(*guard)).counterexample;
        println!("without {guard:?}, in '{}': {counterexample:#?}", scenario.name);

        let violated = counterexample.map(|counterexample| counterexample.invariant);
        if violated != Some(*violates) {
            unexpected.push(format!("without {guard:?}: {violated:?} instead of {violates:?}"));
        }
    }
    assert!(unexpected.is_empty(), "{unexpected:#?}");
}

/// This is why tests with three members never found the flaw of the former protocol.
#[test]
fn recovery_from_peers_is_safe_with_three_voters() {
    let report = check(LOSS_OF_THREE, Some(Guard::NoRecoveryFromPeers));
    assert!(report.counterexample.is_none(), "{:#?}", report.counterexample);
}

#[test]
fn every_guard_is_removed_by_a_test() {
    let lines = include_str!("../src/guard.rs").lines().map(str::trim);
    for guard in lines.filter_map(|line| line.strip_suffix(',')) {
        assert!(include_str!("models.rs").contains(&format!("Guard::{guard}")), "{guard}");
    }
}

#[test]
fn every_counterexample_has_a_test_of_the_real_code() {
    let replication = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../server/replication");
    let mut sources = fs::read_to_string(replication.join("replset/src/set/copies.rs")).unwrap();
    for file in fs::read_dir(replication.join("consensus/tests/integration/set")).unwrap() {
        sources += &fs::read_to_string(file.unwrap().path()).unwrap();
    }

    for Mutation { test, .. } in MUTATIONS {
        assert!(sources.contains(&format!("fn {test}()")), "there is no test named {test}");
    }
}
