//! Tests of the snapshot isolation checker on hand-written histories with known verdicts.

use super::{Lists, append, at, see, transaction, with_outcome};
use crate::AnomalyKind::{
    AbortedRead, AbortedWrite, CircularFlow, DirtyWrite, DuplicateWrite, ForeignValue,
    FracturedRead, IntermediateRead, LongFork, LostUpdate, LostWrite, PartialCommit, ReadSkew,
    StaleRead, StaleSnapshot, UnknownVersion, UnrepeatableRead, UnseenOwnWrite, WrongStream,
};
use crate::CommitOutcome::{Aborted, Unknown};
use crate::Recency::{Any, Newest, Session};
use crate::{AnomalyKind, ObservedStream, ObservedTransaction, anomalies};

fn lists([one, other]: [&[i64]; 2]) -> Lists {
    [(1, one.to_vec()), (2, other.to_vec())].into()
}

/// Asserts which anomalies a history has, given the final lists of keys 1 and 2.
fn assert_anomalies(
    what: &str,
    history: &[ObservedTransaction],
    end: [&[i64]; 2],
    wanted: &[AnomalyKind],
) {
    let found = anomalies(history, &lists(end), &[]);
    let kinds: Vec<AnomalyKind> = found.iter().map(|anomaly| anomaly.kind).collect();
    assert_eq!(kinds, wanted, "{what}: {found:?}");
}

#[test]
fn valid_histories_pass() {
    assert_anomalies("nothing happened", &[], [&[], &[]], &[]);
    assert_anomalies(
        "serial transactions see earlier and own writes",
        &[
            transaction(&[see(1, &[]), append(1, 10), see(1, &[10]), append(1, 11)]),
            transaction(&[append(1, 12), see(1, &[10, 11, 12]), see(1, &[10, 11, 12])]),
        ],
        [&[10, 11, 12], &[]],
        &[],
    );
    assert_anomalies(
        "write skew: each writes what the other has only read",
        &[
            transaction(&[see(1, &[]), see(2, &[]), append(1, 10)]),
            transaction(&[see(1, &[]), see(2, &[]), append(2, 20)]),
        ],
        [&[10], &[20]],
        &[],
    );
    assert_anomalies(
        "one of two unknown commits took effect",
        &[
            with_outcome(Unknown, &[append(1, 10), append(2, 20)]),
            with_outcome(Unknown, &[append(1, 11), append(2, 21)]),
            transaction(&[see(1, &[]), see(2, &[])]),
        ],
        [&[11], &[21]],
        &[],
    );
    assert_anomalies(
        "an aborted transaction read a valid state and wrote nothing",
        &[
            transaction(&[append(1, 10), append(2, 20)]),
            with_outcome(Aborted, &[see(1, &[10]), append(2, 21), see(2, &[20, 21])]),
        ],
        [&[10], &[20]],
        &[],
    );
}

#[test]
fn stale_reads_pass_when_allowed() {
    for (written, read) in [
        (at(0, Any, &[append(1, 10)]), at(2, Any, &[see(1, &[])])),
        (at(0, Session(1), &[append(1, 10)]), at(2, Session(2), &[see(1, &[])])),
        (at(0, Any, &[append(1, 10)]), at(1, Newest, &[see(1, &[])])),
    ] {
        assert_anomalies("an old state", &[written, read], [&[10], &[]], &[]);
    }
}

#[test]
fn cycles_are_found_and_classified() {
    assert_anomalies(
        "transactions overwrote each other",
        &[
            transaction(&[append(1, 10), append(2, 20)]),
            transaction(&[append(1, 11), append(2, 21)]),
        ],
        [&[10, 11], &[21, 20]],
        &[DirtyWrite],
    );
    assert_anomalies(
        "an intermediate version was read",
        &[transaction(&[append(1, 10), append(1, 11)]), transaction(&[see(1, &[10])])],
        [&[10, 11], &[]],
        &[IntermediateRead],
    );
    assert_anomalies(
        "each saw the other's write",
        &[
            transaction(&[append(1, 10), see(2, &[20])]),
            transaction(&[append(2, 20), see(1, &[10])]),
        ],
        [&[10], &[20]],
        &[CircularFlow],
    );
    assert_anomalies(
        "a transaction read its own future write",
        &[transaction(&[see(1, &[10]), append(1, 10)])],
        [&[10], &[]],
        &[CircularFlow],
    );
    assert_anomalies(
        "both read the same version and wrote",
        &[transaction(&[see(1, &[]), append(1, 10)]), transaction(&[see(1, &[]), append(1, 11)])],
        [&[10, 11], &[]],
        &[LostUpdate],
    );
    assert_anomalies(
        "one write of a transaction was seen, the other was not",
        &[transaction(&[append(1, 10), append(2, 20)]), transaction(&[see(1, &[10]), see(2, &[])])],
        [&[10], &[20]],
        &[FracturedRead],
    );
    assert_anomalies(
        "a write was seen without the write it depends on",
        &[
            transaction(&[append(1, 10)]),
            transaction(&[see(1, &[10]), append(2, 20)]),
            transaction(&[see(1, &[]), see(2, &[20])]),
        ],
        [&[10], &[20]],
        &[ReadSkew],
    );
    assert_anomalies(
        "two readers saw two writes in different orders",
        &[
            transaction(&[append(1, 10)]),
            transaction(&[append(2, 20)]),
            transaction(&[see(1, &[10]), see(2, &[])]),
            transaction(&[see(1, &[]), see(2, &[20])]),
        ],
        [&[10], &[20]],
        &[LongFork],
    );
}

#[test]
fn recency_violations_are_detected() {
    assert_anomalies(
        "a session does not see its own write",
        &[at(0, Session(1), &[append(1, 10)]), at(2, Session(1), &[see(1, &[])])],
        [&[10], &[]],
        &[StaleRead],
    );
    assert_anomalies(
        "a session goes back in time",
        &[
            transaction(&[append(1, 10)]),
            at(2, Session(1), &[see(1, &[10])]),
            at(4, Session(1), &[see(1, &[])]),
        ],
        [&[10], &[]],
        &[StaleRead],
    );
    assert_anomalies(
        "a read of the newest state misses an acknowledged write",
        &[at(0, Any, &[append(1, 10)]), at(2, Newest, &[see(1, &[])])],
        [&[10], &[]],
        &[StaleSnapshot],
    );
    assert_anomalies(
        "a writer's snapshot misses an acknowledged write",
        &[
            at(0, Any, &[append(1, 10)]),
            at(2, Any, &[append(2, 20)]),
            at(4, Any, &[see(1, &[]), append(2, 21)]),
        ],
        [&[10], &[20, 21]],
        &[StaleSnapshot],
    );
    assert_anomalies(
        "a write is ordered before an earlier acknowledged write",
        &[at(0, Any, &[append(1, 10)]), at(2, Any, &[append(1, 11)])],
        [&[11, 10], &[]],
        &[StaleSnapshot],
    );
}

#[test]
fn final_list_anomalies_are_detected() {
    let written = [transaction(&[append(1, 10)])];
    assert_anomalies("a write is lost", &written, [&[], &[]], &[LostWrite]);
    assert_anomalies("a write was applied twice", &written, [&[10, 10], &[]], &[DuplicateWrite]);
    assert_anomalies("a value was never written", &written, [&[10, 11], &[]], &[ForeignValue]);
    assert_anomalies(
        "a value is in the wrong list",
        &written,
        [&[], &[10]],
        &[ForeignValue, LostWrite],
    );
    let aborted = [with_outcome(Aborted, &[append(1, 10)])];
    assert_anomalies("an aborted write took effect", &aborted, [&[10], &[]], &[AbortedWrite]);
    let in_both = [with_outcome(Unknown, &[append(1, 10), append(2, 20)])];
    assert_anomalies("part of a transaction took effect", &in_both, [&[10], &[]], &[PartialCommit]);
}

#[test]
fn lost_write_names_overwriting_transaction() {
    let history =
        [transaction(&[see(1, &[]), append(1, 10)]), transaction(&[see(1, &[]), append(1, 11)])];
    let found = anomalies(&history, &lists([&[11], &[]]), &[]);
    assert!(found.len() == 1 && found[0].transactions == [0, 1], "{found:?}");
}

#[test]
fn invalid_reads_are_detected() {
    for outcome in [Aborted, Unknown] {
        let gone = with_outcome(outcome, &[append(1, 10)]);
        let history = [gone, transaction(&[see(1, &[10])])];
        assert_anomalies("an uncommitted write was read", &history, [&[], &[]], &[AbortedRead]);
    }
    assert_anomalies(
        "a transaction misses its own write",
        &[transaction(&[append(1, 10), see(1, &[])])],
        [&[10], &[]],
        &[UnseenOwnWrite],
    );
    assert_anomalies(
        "a transaction sees a concurrent write",
        &[transaction(&[append(1, 10)]), transaction(&[see(1, &[]), see(1, &[10])])],
        [&[10], &[]],
        &[UnrepeatableRead],
    );
    assert_anomalies(
        "the version never existed",
        &[transaction(&[append(1, 10), append(1, 11)]), transaction(&[see(1, &[11])])],
        [&[10, 11], &[]],
        &[UnknownVersion],
    );
}

fn stream_anomalies(reported: &[i64]) -> Vec<String> {
    let history = [
        transaction(&[append(1, 10), append(2, 20)]),
        transaction(&[see(2, &[20]), append(1, 11)]),
        transaction(&[see(1, &[10, 11]), append(2, 21)]),
        with_outcome(Unknown, &[append(2, 22)]),
    ];
    let stream = ObservedStream { name: "the stream", reported: reported.to_vec() };
    let found = anomalies(&history, &lists([&[10, 11], &[20, 21]]), &[stream]);
    assert!(found.iter().all(|anomaly| anomaly.kind == WrongStream), "{found:?}");
    found.into_iter().map(|anomaly| anomaly.description).collect()
}

#[test]
fn stream_must_report_commits_once_in_order() {
    assert_eq!(stream_anomalies(&[10, 20, 11, 21]), [""; 0]);
    for (reported, wanted) in [
        (&[10, 20, 11][..], "the stream missed 21 of T2"),
        (&[], "the stream missed 10 of T0"),
        (
            &[10, 20, 11, 11, 21],
            "the stream reported 11, for the second time, after 3 other values",
        ),
        (&[10, 11, 20, 21], "the stream reported 10, without the rest of its transaction, after 0"),
        (
            &[10, 20, 21, 22],
            "the stream reported 22, which was never committed, after 3 other values",
        ),
        (&[10, 20, 9], "the stream reported 9, which no transaction wrote, after 2 other values"),
        (&[11], "the stream reported 11, skipping an earlier value, after 0 other values"),
        (&[10, 20, 21, 11], "a change stream reported T2 before T1"),
    ] {
        let found = stream_anomalies(reported);
        assert!(found.len() == 1 && found[0].contains(wanted), "{reported:?}: {found:?}");
    }
}

#[test]
fn anomaly_report_lists_transactions_by_start() {
    let long: Vec<i64> = (0..10).collect();
    let writes: Vec<_> = long.iter().map(|value| append(7, *value)).collect();
    let mut history = vec![
        transaction(&[see(7, &long), append(7, 11)]),
        transaction(&[see(7, &long), append(7, 12)]),
        at(0, Any, &writes),
    ];
    for (index, transaction) in history.iter_mut().enumerate().take(2) {
        (transaction.client, transaction.started) = (4, 30 - index as u64);
    }
    let end = Lists::from([(7, (0..10).chain([11, 12]).collect())]);
    let found = anomalies(&history, &end, &[]);
    let reports: Vec<String> = found
        .iter()
        .map(|anomaly| anomaly.describe(&history, |time| format!("{time} s")))
        .collect();
    let wanted = "\
lost update (G-single): T0 wrote to 7 before T1; T1 did not see what T0 wrote to 7
  T1 client 4 29 s .. 100 s committed: see [2 others, 2 3 4 5 6 7 8 9] in 7, append 12 to 7
  T0 client 4 30 s .. 100 s committed: see [2 others, 2 3 4 5 6 7 8 9] in 7, append 11 to 7";
    assert_eq!(reports, [wanted]);
}
