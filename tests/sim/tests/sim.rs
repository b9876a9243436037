//! Tests of the simulator: invariants hold, runs are deterministic, and planted bugs are detected.

#![allow(clippy::print_stdout)]

use quire_sim::{Planted, RunOutcome, RunStats, run, run_on_slow_disks, run_tiering_alone};

/// Seeds that run on every change. `make sim` tries fresh ones.
const SEEDS: std::ops::Range<u64> = 1..33;

/// Seeds with rare backup events: the seeding of new members, and gaps.
const BACKUP_SEEDS: [u64; 5] = [44, 46, 62, 210, 221];

/// The simulator must detect each planted bug within this many seeds. Running them takes under a
/// minute.
const FOUND_WITHIN: u64 = 200;

#[test]
fn invariants_hold_under_fault_injection() {
    let mut sum = RunStats::default();
    for seed in SEEDS.chain(BACKUP_SEEDS) {
        let RunOutcome { stats, violation, .. } = run(seed, None, false);
        assert_eq!(violation, None, "seed {seed}; to reproduce: make sim SEED={seed}");
        sum.add(&stats);
    }
    println!("{sum:?}");
    // Guard against passing vacuously: every kind of event must have occurred.
    let RunStats { elections, crashes, wipes, damages, snapshots, memberships, .. } = sum;
    let RunStats {
        forced,
        lost_by_force,
        acknowledged,
        reads,
        write_conflicts,
        expired_sessions,
        ..
    } = sum;
    let writes = [forced, lost_by_force, acknowledged, reads, write_conflicts, expired_sessions];
    let transactions = [sum.transactions, sum.split_transactions];
    let buckets =
        [sum.restores, sum.backup_gaps, sum.seedings, sum.adoptions, sum.collected_objects];
    let happened =
        [elections, crashes, wipes, damages, sum.restored_copies, snapshots, memberships];
    let mut happened = happened.iter().chain(&writes).chain(&transactions).chain(&buckets);
    assert!(happened.all(|times| *times >= 3), "{sum:?}");
}

#[test]
fn slow_disks_cause_no_election() {
    for seed in 1..33 {
        let RunOutcome { stats, violation, .. } = run_on_slow_disks(seed);
        assert_eq!(violation, None, "seed {seed}");
        assert_eq!(stats.elections, 1, "seed {seed}: {stats:?}");
    }
}

/// Regression seed: a late append makes Raft look up a term in a corrupt, applied segment.
#[test]
fn corrupt_applied_entry_counts_as_purged() {
    assert_eq!(run(1_000_979, None, false).violation, None);
}

/// Regression seed: the log alone is rolled back to a longer one from before a force.
#[test]
fn log_of_an_abandoned_history_is_restarted_after_the_data() {
    assert_eq!(run(4_001_558, None, false).violation, None);
}

#[test]
fn same_seed_produces_same_trace() {
    for seed in [3, 14] {
        let (first, again) = (run(seed, None, false), run(seed, None, false));
        assert_eq!((first.trace, first.stats), (again.trace, again.stats), "seed {seed}");
    }
    assert_ne!(run(3, None, false).trace, run(4, None, false).trace);
}

#[test]
fn tiering_survives_membership_churn() {
    for seed in 0..100 {
        assert_eq!(run_tiering_alone(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn detects_tiering_bugs() {
    for (planted, word) in [
        (Planted::AdoptBeforeRegistering, "needs it"),
        (Planted::ReportDuringUpload, "needs it"),
        (Planted::ListHoldersFirst, "needs it"),
        (Planted::NeverExpireHolders, "leaked"),
        (Planted::KeepSupersededHolder, "leaked"),
    ] {
        let found = (0..FOUND_WITHIN)
            .find_map(|seed| Some((seed, run_tiering_alone(seed, Some(planted)).err()?)));
        println!("{planted:?}: {found:?}");
        assert!(found.is_some_and(|it| it.1.contains(word)), "{planted:?}");
    }
}

fn assert_detected(planted: Planted, words: &[&str]) {
    for seed in 0..FOUND_WITHIN {
        if let Some(wrong) = run(seed, Some(planted), false).violation {
            println!("{planted:?}: seed {seed}: {wrong}");
            // The bug may have other symptoms, but the invariant that is meant for it must find it.
            if words.iter().any(|word| wrong.contains(word)) {
                return;
            }
        }
    }
    panic!("planted bug {planted:?} was not detected");
}

/// Defines one test per planted bug. A violation message must contain one of the given words.
macro_rules! found {
    ($($name:ident: $planted:ident by $($word:literal),+;)+) => {$(
        #[test]
        fn $name() {
            assert_detected(Planted::$planted, &[$($word),+]);
        }
    )+};
}

found! {
    detects_double_vote: VoteTwice by "voted for", "leaders";
    detects_vote_for_stale_log: VoteForLess by "without", "voted for";
    detects_unsynced_append: UnsyncedIsEnough by "synced";
    detects_overstated_acknowledgement: OverstateAcknowledgement by "synced", "served";
    detects_lost_vote: ForgetVote by "voted for", "leaders";
    detects_lost_term: ForgetTerm by "term";
    detects_unstable_quorum: RecoverFromPeers by "no majority has synced";
    detects_commit_of_earlier_term: CountOldTerms by "takes", "commits";
    detects_out_of_order_apply: ApplyOutOfOrder by "state", "effects", "lost";
    detects_skipped_entry: SkipEntry by "state", "effects", "lost";
    detects_double_apply: ApplyTwice by "state", "effects", "lost", "counts";
    detects_clock_dependent_state: OwnClock by "state";
    detects_order_dependent_state: OwnOrder by "state";
    detects_missing_snapshot_chunk: CopyLosesPiece by "state", "everything";
    detects_snapshot_without_sessions: CopyForgetsSessions by "state", "twice", "counts";
    detects_untruncated_log_tail: KeepTail by "synced", "log", "another entry", "state";
    detects_premature_session_expiry: ForgetTooEarly by "twice", "effects", "counts";
    detects_repeated_statement: RepeatStatements by "twice", "counts";
    detects_ignored_pending_writes: PlanWithoutPending by "lost", "effects", "stale", "half", "partial commit";
    detects_use_of_lost_writes: KeepLost by "lost", "effects", "twice", "half", "partial commit";
    detects_lost_update: WriteOverOthers by "lost", "twice", "stale", "half", "partial commit";
    detects_split_batch: SplitBatch by "half", "partial commit";
    detects_split_transaction: SplitTransaction by "half", "partial commit", "money";
    detects_partial_commit: PublishFirst by "half", "partial commit", "money", "effects", "counts";
    detects_missed_write_conflict: ForgetSnapshot by "lost", "money", "unrepeatable", "(G", "half", "partial commit";
    detects_unrepeatable_read: SeeNewest by "unrepeatable";
    detects_early_acknowledgement: AnswerEarly by "lost", "did not see";
    detects_stale_read: ReadAtOnce by "did not see", "never existed";
    detects_stale_tiering_membership: CollectWithoutBarrier by "needs it";
}
