use super::{
    Abstention, CandidacyMode, CandidateStatus, ElectionReason, Follower, rank, successor,
    takeover_delay_millis,
};
use crate::config::tests::{parsed, with_members};
use crate::config::{MemberId, ReplicaSetConfig};
use crate::state::MemberState;
use quire_bson::doc;

fn config() -> ReplicaSetConfig {
    parsed(with_members(&[
        doc! { "priority": 5 },
        doc! { "priority": 2 },
        doc! { "priority": 2 },
        doc! { "priority": 0 },
        doc! { "priority": 9, "newlyAdded": true },
        doc! { "arbiterOnly": true },
        doc! { "priority": 0, "votes": 0 },
    ]))
}

fn local_status(config: &ReplicaSetConfig, member: usize) -> CandidateStatus<'_> {
    let own = &config.members[member];
    let state = if own.arbiter_only { MemberState::Arbiter } else { MemberState::Secondary };
    CandidateStatus {
        own,
        state,
        is_frozen: false,
        in_maintenance: false,
        is_only_voter: false,
        failed_elections: 0,
    }
}

#[test]
fn only_electable_secondaries_stand() {
    let config = config();
    let table = [
        (0, Ok(CandidacyMode::AsPrimary)),
        (1, Ok(CandidacyMode::AsPrimary)),
        (3, Err(Abstention::NoPriority)),
        (4, Err(Abstention::NoVote)),
        (5, Err(Abstention::Arbiter)),
        (6, Err(Abstention::NoVote)),
    ];
    for (member, wanted) in table {
        assert_eq!(local_status(&config, member).decide(), wanted, "{member}");
    }
}

#[test]
fn frozen_maintenance_and_non_secondary_abstain() {
    let config = config();
    let at = local_status(&config, 0);
    assert_eq!(CandidateStatus { is_frozen: true, ..at }.decide(), Err(Abstention::Frozen));
    assert_eq!(
        CandidateStatus { in_maintenance: true, ..at }.decide(),
        Err(Abstention::Maintenance)
    );
    let recovering = CandidateStatus { state: MemberState::Recovering, in_maintenance: true, ..at };
    assert_eq!(recovering.decide(), Err(Abstention::Maintenance));
    for state in [MemberState::Startup2, MemberState::Recovering, MemberState::Primary] {
        let decision = CandidateStatus { state, ..at }.decide();
        assert_eq!(decision, Err(Abstention::NotSecondary(state)));
    }
}

#[test]
fn unelectable_voter_stands_after_failed_elections() {
    let config = config();
    for member in [3, 5] {
        let at = local_status(&config, member);
        assert!(CandidateStatus { failed_elections: 1, ..at }.decide().is_err());
        assert_eq!(
            CandidateStatus { failed_elections: 2, ..at }.decide(),
            Ok(CandidacyMode::ForHandover)
        );
        let frozen = CandidateStatus { failed_elections: 9, is_frozen: true, ..at };
        assert_eq!(frozen.decide(), Err(Abstention::Frozen));
    }
    let no_vote = CandidateStatus { failed_elections: 9, ..local_status(&config, 6) };
    assert_eq!(no_vote.decide(), Err(Abstention::NoVote));
}

#[test]
fn rank_counts_live_higher_priority_members() {
    let config = config();
    let ranks = |is_up: fn(MemberId) -> bool| -> Vec<u32> {
        config.members.iter().map(|own| rank(&config, own, is_up)).collect()
    };
    assert_eq!(ranks(|_| true), [0, 1, 1, 3, 3, 3, 3]);
    assert_eq!(ranks(|member| member != 0), [0, 0, 0, 2, 2, 2, 2]);
}

#[test]
fn takeover_delay_follows_priority() {
    let config = config();
    let delay = |own: usize, primary: usize| {
        takeover_delay_millis(&config, &config.members[own], &config.members[primary])
    };
    assert_eq!(delay(0, 1), Some(1000));
    assert_eq!(delay(0, 3), Some(1000));
    assert_eq!(delay(1, 3), Some(2000));
    assert_eq!(delay(1, 2), None);
    assert_eq!(delay(1, 0), None);
    assert_eq!(delay(4, 0), None);
    assert_eq!(delay(5, 0), None);
}

fn follower(member: MemberId, matched: u64, applied: u64) -> Follower {
    Follower { member, is_ready: true, votes: true, matched, applied, is_backlog_full: false }
}

#[test]
fn successor_is_best_caught_up_member() {
    let config = config();
    let choose = |followers: &[Follower]| successor(&config, 0, followers, 10);
    assert_eq!(choose(&[follower(1, 10, 8), follower(2, 10, 9)]), Some(2));
    assert_eq!(choose(&[follower(2, 10, 9), follower(1, 11, 9)]), Some(1));
    assert_eq!(choose(&[follower(1, 9, 9), follower(2, 10, 1)]), Some(2));
    assert_eq!(choose(&[follower(1, 9, 9), follower(2, 9, 9)]), None);
    let from_the_second = successor(&config, 1, &[follower(2, 10, 10), follower(0, 10, 1)], 10);
    assert_eq!(from_the_second, Some(0));
}

#[test]
fn long_apply_backlog_outweighs_priority() {
    let followers = [follower(0, 5000, 10), follower(2, 5000, 4990)];
    assert_eq!(successor(&config(), 1, &followers, 5000), Some(2));
    assert_eq!(successor(&config(), 1, &followers[..1], 5000), Some(0));
}

#[test]
fn transfer_waits_for_the_member_without_a_backlog() {
    let choose = |followers: &[Follower]| successor(&config(), 1, followers, 5000);
    let not_compacting = Follower { is_backlog_full: true, ..follower(0, 5000, 5000) };

    for lagging in [follower(0, 5000, 10), not_compacting] {
        assert_eq!(choose(&[lagging, follower(2, 4999, 4990)]), None);
        assert_eq!(choose(&[lagging, follower(2, 5000, 4990)]), Some(2));
        assert_eq!(choose(&[lagging]), Some(0));
    }

    assert_eq!(choose(&[not_compacting, follower(2, 10, 10)]), None);
    assert_eq!(choose(&[not_compacting, follower(2, 5000, 10)]), Some(2));
}

#[test]
fn unelectable_members_are_never_successors() {
    let config = config();
    for member in [0, 3, 4, 5, 6, 77] {
        assert_eq!(successor(&config, 0, &[follower(member, 10, 10)], 10), None, "{member}");
    }
    let fit = follower(1, 10, 10);
    assert_eq!(successor(&config, 0, &[Follower { is_ready: false, ..fit }], 10), None);
    assert_eq!(successor(&config, 0, &[Follower { votes: false, ..fit }], 10), None);
    assert_eq!(successor(&config, 0, &[fit], 10), Some(1));
}

#[test]
fn election_reasons_use_mongodb_names() {
    let all = [
        ElectionReason::ElectionTimeout,
        ElectionReason::PriorityTakeover,
        ElectionReason::StepUpRequest,
        ElectionReason::StepUpRequestSkipDryRun,
    ];
    let names = all.map(|reason| reason.to_string());
    let known = ["electionTimeout", "priorityTakeover", "stepUpRequest", "stepUpRequestSkipDryRun"];
    assert_eq!(names, known);
}
