//! Tests of the simulator: invariants hold, runs are deterministic, and planted bugs are detected.

#![allow(clippy::print_stdout)]

use quire_sim::{Planted, RunOutcome, RunStats, run, run_on_slow_disks};

/// Seeds that run on every change. `make sim` tries fresh ones.
const SEEDS: std::ops::Range<u64> = 1..33;

/// Number of seeds within which a planted bug must be detected (under a minute).
const FOUND_WITHIN: u64 = 200;

#[test]
fn invariants_hold_under_fault_injection() {
    let mut sum = RunStats::default();
    for seed in SEEDS {
        let RunOutcome { figures, wrong, .. } = run(seed, None, false);
        assert_eq!(wrong, None, "seed {seed}; to reproduce: make sim SEED={seed}");
        sum.add(&figures);
    }
    println!("{sum:?}");
    // Guard against passing vacuously: every kind of event must have occurred.
    let RunStats { elections, crashes, wipes, damages, copies, memberships, .. } = sum;
    let RunStats { forced, given_up, acknowledged, reads, overtaken, forgotten, .. } = sum;
    let writes = [forced, given_up, acknowledged, reads, overtaken, forgotten];
    let transactions = [sum.transactions, sum.cut];
    let happened = [elections, crashes, wipes, damages, copies, memberships];
    let mut happened = happened.iter().chain(&writes).chain(&transactions);
    assert!(happened.all(|times| *times >= 3), "{sum:?}");
}

#[test]
fn slow_disks_cause_no_election() {
    for seed in 1..33 {
        let RunOutcome { figures, wrong, .. } = run_on_slow_disks(seed);
        assert_eq!(wrong, None, "seed {seed}");
        assert_eq!(figures.elections, 1, "seed {seed}: {figures:?}");
    }
}

/// Regression seed: the log is full and the data store is unwritable during a snapshot install.
#[test]
fn unwritable_member_backs_off_before_retrying() {
    let outcome = run(1_795_214_908_000_107, None, false);
    assert_eq!(outcome.wrong, None);
}

#[test]
fn same_seed_produces_same_trace() {
    for seed in [3, 14] {
        let (first, again) = (run(seed, None, false), run(seed, None, false));
        assert_eq!((first.trace, first.figures), (again.trace, again.figures), "seed {seed}");
    }
    assert_ne!(run(3, None, false).trace, run(4, None, false).trace);
}

fn is_found(planted: Planted, words: &[&str]) {
    for seed in 0..FOUND_WITHIN {
        if let Some(wrong) = run(seed, Some(planted), false).wrong {
            println!("{planted:?}: seed {seed}: {wrong}");
            assert!(words.iter().any(|word| wrong.contains(word)), "{planted:?}: {wrong}");
            return;
        }
    }
    panic!("planted bug {planted:?} was not detected");
}

/// Defines one test per planted bug. The violation message must contain one of the given words.
macro_rules! found {
    ($($name:ident: $planted:ident by $($word:literal),+;)+) => {$(
        #[test]
        fn $name() {
            is_found(Planted::$planted, &[$($word),+]);
        }
    )+};
}

found! {
    a_member_that_votes_twice: VoteTwice by "voted for", "leaders";
    a_member_that_votes_for_one_whose_log_ends_before_its_own: VoteForLess by "without", "voted for";
    a_log_that_answers_before_it_has_synced: UnsyncedIsEnough by "synced";
    a_member_that_claims_an_entry_more_than_it_has: ClaimMore by "synced", "served";
    a_vote_that_is_forgotten_with_its_process: ForgetVote by "voted for", "leaders";
    a_term_that_is_forgotten_with_its_process: ForgetTerm by "term";
    a_leader_that_counts_entries_of_earlier_terms: CountOldTerms by "takes", "commits";
    entries_applied_in_another_order: ApplyOutOfOrder by "state", "effects", "lost";
    an_entry_that_is_left_out: SkipEntry by "state", "effects", "lost";
    an_entry_that_takes_effect_twice: ApplyTwice by "state", "effects", "lost", "counts";
    a_state_that_depends_on_a_clock: OwnClock by "state";
    a_state_that_depends_on_the_order_of_a_map: OwnOrder by "state";
    a_copy_that_lacks_a_piece: CopyLosesPiece by "state", "everything";
    a_copy_without_the_records_of_sessions: CopyForgetsSessions by "state", "twice", "counts";
    a_log_that_keeps_what_contradicts_the_leader: KeepTail by "synced", "log", "another entry", "state";
    a_session_that_is_forgotten_while_it_is_used: ForgetTooEarly by "twice", "effects", "counts";
    a_statement_that_is_carried_out_again: RepeatStatements by "twice", "counts";
    a_plan_that_does_not_know_what_is_on_its_way: PlanWithoutPending by "lost", "effects", "stale", "half";
    a_plan_over_what_was_lost: KeepLost by "lost", "effects", "twice", "half";
    a_write_over_what_somebody_else_wrote: WriteOverOthers by "lost", "twice", "stale", "half";
    a_batch_that_is_split: SplitBatch by "half";
    a_transaction_that_is_split: SplitTransaction by "half", "money";
    a_commit_of_which_only_a_part_takes_effect: PublishFirst by "half", "money", "effects", "counts";
    a_transaction_that_does_not_know_when_it_began: ForgetSnapshot by "lost", "money", "unrepeatable", "(G", "half";
    a_transaction_that_sees_what_comes_meanwhile: SeeNewest by "unrepeatable";
    a_client_that_is_answered_before_the_commit: AnswerEarly by "lost", "did not see";
    a_member_that_reads_without_asking: ReadAtOnce by "did not see", "never there";
}
