//! Hand-written histories with known verdicts.

use crate::RegisterAction::{Exchange, Insert, Read, Remove, Swap, Write};
use crate::{
    ObservedOperation, Register, RegisterAction, SearchLimits, SearchVerdict, by_key, check,
};

type History = Vec<ObservedOperation<RegisterAction>>;

fn op(called: u64, returned: u64, action: RegisterAction) -> ObservedOperation<RegisterAction> {
    ObservedOperation::completed(0, called, returned, action)
}

fn lost(called: u64, action: RegisterAction) -> ObservedOperation<RegisterAction> {
    ObservedOperation::unknown(0, called, action)
}

fn swap(from: i64, to: i64, swapped: bool) -> RegisterAction {
    Swap { from, to, swapped: Some(swapped) }
}

fn insert(value: i64, inserted: bool) -> RegisterAction {
    Insert { value, inserted: Some(inserted) }
}

fn exchange(to: Option<i64>, found: Option<i64>) -> RegisterAction {
    Exchange { to, found: Some(found) }
}

fn remove(removed: bool) -> RegisterAction {
    Remove { removed: Some(removed) }
}

fn verdict(history: &History) -> SearchVerdict {
    check(&Register, history, SearchLimits::default())
}

#[test]
fn linearizable_histories_pass() {
    let unknown_swap = Swap { from: 1, to: 2, swapped: None };
    let good: &[(&str, History)] = &[
        ("empty history", vec![]),
        ("nothing was ever written", vec![op(0, 1, Read(None))]),
        ("sequential operations", vec![op(0, 1, Write(1)), op(2, 3, Read(Some(1)))]),
        (
            "two writes at once, in either order",
            vec![op(0, 9, Write(1)), op(0, 9, Write(2)), op(10, 11, Read(Some(1)))],
        ),
        (
            "a read during a write sees it or not",
            vec![op(0, 9, Write(1)), op(1, 2, Read(None)), op(3, 4, Read(Some(1)))],
        ),
        ("an unknown write never happens", vec![lost(0, Write(1)), op(5, 6, Read(None))]),
        (
            "an unknown write happens late",
            vec![
                lost(0, Write(1)),
                op(1, 2, Write(2)),
                op(3, 4, Read(Some(2))),
                op(5, 6, Read(Some(1))),
            ],
        ),
        (
            "an unknown swap happened",
            vec![op(0, 1, Write(1)), lost(2, unknown_swap.clone()), op(3, 4, Read(Some(2)))],
        ),
        (
            "an unknown swap never happens",
            vec![op(0, 1, Write(1)), lost(2, unknown_swap), op(3, 4, Read(Some(1)))],
        ),
        (
            "one of two swaps wins",
            vec![op(0, 1, Write(1)), op(2, 9, swap(1, 2, false)), op(2, 9, swap(1, 3, true))],
        ),
        (
            "a chain of overlaps",
            vec![
                op(0, 4, Write(1)),
                op(3, 8, Write(2)),
                op(5, 6, Read(Some(1))),
                op(7, 12, Read(Some(2))),
            ],
        ),
        ("operations with equal times overlap", vec![op(0, 5, Write(1)), op(5, 6, Read(None))]),
        (
            "one of two inserts wins, and the next one after a removal",
            vec![
                op(0, 9, insert(1, true)),
                op(0, 9, insert(2, false)),
                op(10, 11, remove(true)),
                op(12, 13, remove(false)),
                op(14, 15, insert(3, true)),
            ],
        ),
        (
            "each exchange finds what the one before it left",
            vec![
                op(0, 9, exchange(Some(1), None)),
                op(0, 9, exchange(Some(2), Some(1))),
                op(10, 11, exchange(None, Some(2))),
                op(12, 13, exchange(None, None)),
            ],
        ),
        (
            "a removal and an insert of unknown outcome both happened",
            vec![
                op(0, 1, Write(1)),
                lost(2, Remove { removed: None }),
                lost(2, Insert { value: 2, inserted: None }),
                op(3, 4, Read(Some(2))),
            ],
        ),
        (
            "an exchange of unknown outcome happened, or never",
            vec![
                op(0, 1, Write(1)),
                lost(2, Exchange { to: None, found: None }),
                lost(2, Exchange { to: Some(5), found: None }),
                op(3, 4, Read(None)),
            ],
        ),
    ];
    for (story, history) in good {
        assert_eq!(verdict(history), SearchVerdict::Linearizable, "{story}");
    }
}

#[test]
fn violations_report_offending_operation() {
    let bad: &[(&str, History, usize)] = &[
        ("a stale read", vec![op(0, 1, Write(1)), op(2, 3, Write(2)), op(4, 5, Read(Some(1)))], 2),
        ("a lost write", vec![op(0, 1, Write(1)), op(2, 3, Read(None))], 1),
        (
            "a read of a value that was never written",
            vec![op(0, 1, Write(1)), op(2, 3, Read(Some(7)))],
            1,
        ),
        ("a read of a future write", vec![op(0, 1, Read(Some(1))), op(2, 3, Write(1))], 0),
        (
            "a write applied twice",
            vec![
                op(0, 1, Write(1)),
                op(2, 3, Write(2)),
                op(4, 5, Read(Some(1))),
                op(6, 7, Read(Some(2))),
            ],
            2,
        ),
        (
            "an unknown write applied twice",
            vec![
                lost(0, Write(1)),
                op(1, 2, Read(Some(1))),
                op(3, 4, Write(2)),
                op(5, 6, Read(Some(1))),
            ],
            3,
        ),
        (
            "two primaries respond alternately",
            vec![
                op(0, 9, Write(1)),
                op(0, 9, Write(2)),
                op(10, 11, Read(Some(1))),
                op(12, 13, Read(Some(2))),
                op(14, 15, Read(Some(1))),
            ],
            3,
        ),
        (
            "a read that goes back in time during a write",
            vec![op(0, 20, Write(1)), op(1, 2, Read(Some(1))), op(3, 4, Read(None))],
            2,
        ),
        (
            "two swaps from one value both win",
            vec![op(0, 1, Write(1)), op(2, 9, swap(1, 2, true)), op(2, 9, swap(1, 3, true))],
            2,
        ),
        (
            "a swap fails without a concurrent write",
            vec![op(0, 1, Write(1)), op(2, 3, swap(1, 2, false))],
            1,
        ),
        (
            "a swap succeeds on a mismatched value",
            vec![op(0, 1, Write(1)), op(2, 3, swap(5, 6, true))],
            1,
        ),
        (
            "a failed swap changed the value",
            vec![op(0, 1, Write(5)), op(2, 3, swap(1, 2, false)), op(4, 5, Read(Some(2)))],
            2,
        ),
        (
            "an acknowledged write rolled back by a new primary",
            vec![
                op(0, 1, Write(1)),
                op(2, 3, Write(2)),
                op(4, 5, Read(Some(2))),
                op(6, 7, Read(Some(1))),
            ],
            3,
        ),
        (
            "two inserts of one key both win",
            vec![op(0, 9, insert(1, true)), op(0, 9, insert(2, true))],
            1,
        ),
        ("an insert fails on an empty register", vec![op(0, 1, insert(1, false))], 0),
        (
            "a removed value reappears",
            vec![op(0, 1, Write(1)), op(2, 3, remove(true)), op(4, 5, Read(Some(1)))],
            2,
        ),
        (
            "a removal misses an existing value",
            vec![op(0, 1, Write(1)), op(2, 3, remove(false))],
            1,
        ),
        (
            "one value is taken twice",
            vec![
                op(0, 1, Write(1)),
                op(2, 9, exchange(None, Some(1))),
                op(2, 9, exchange(None, Some(1))),
            ],
            2,
        ),
        (
            "an exchange returns a stale value",
            vec![op(0, 1, Write(1)), op(2, 3, Write(2)), op(4, 5, exchange(Some(3), Some(1)))],
            2,
        ),
    ];
    for (story, history, stuck) in bad {
        match verdict(history) {
            SearchVerdict::Violation(witness) => {
                assert_eq!(witness.stuck, *stuck, "{story}: {witness:?}")
            }
            other => panic!("{story}: {other:?}"),
        }
    }
}

#[test]
fn keys_are_checked_independently() {
    // Each key is linearizable alone, but the combined history is not.
    let parts = by_key([
        ("a", op(0, 1, Write(1))),
        ("b", op(2, 3, Read(None))),
        ("a", op(4, 5, Read(Some(1)))),
    ]);
    assert_eq!(parts.len(), 2);
    assert!(parts.values().all(|part| verdict(part) == SearchVerdict::Linearizable));
    let together: History = parts.into_values().flatten().collect();
    assert!(matches!(verdict(&together), SearchVerdict::Violation(_)));
}

#[test]
fn search_over_limit_is_undecided() {
    let writes = (0..20).map(|value| op(0, 100, Write(value)));
    let history: History = writes.chain([op(200, 201, Read(Some(77)))]).collect();
    assert_eq!(
        check(&Register, &history, SearchLimits { configurations: 100 }),
        SearchVerdict::Undecided
    );
}
