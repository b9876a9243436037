//! Property tests: valid histories pass, and on small histories the search agrees with brute force.

use crate::RegisterAction::{Exchange, Insert, Read, Remove, Swap, Write};
use crate::{
    Model, ObservedOperation, Register, RegisterAction, SearchLimits, SearchVerdict, check,
};
use proptest::prelude::*;

/// Brute-force oracle: tries every order and every subset of the operations with unknown outcome.
fn is_linearizable_brute_force(history: &[ObservedOperation<RegisterAction>]) -> bool {
    fn from(
        history: &[ObservedOperation<RegisterAction>],
        done: &mut Vec<bool>,
        state: Option<i64>,
    ) -> bool {
        let left = |done: &[bool], position: usize| !done[position];
        let answered_left =
            (0..history.len()).any(|p| left(done, p) && history[p].returned.is_some());
        if !answered_left {
            return true;
        }
        (0..history.len()).any(|position| {
            let called = history[position].called;
            let too_early = |other: &usize| {
                left(done, *other) && history[*other].returned.is_some_and(|end| end < called)
            };
            if done[position] || (0..history.len()).any(|other| too_early(&other)) {
                return false;
            }
            let Some(after) = Register.step(&state, &history[position].action) else {
                return false;
            };
            done[position] = true;
            let explained = from(history, done, after);
            done[position] = false;
            explained
        })
    }
    from(history, &mut vec![false; history.len()], None)
}

fn any_action() -> impl Strategy<Value = RegisterAction> {
    prop_oneof![
        prop::option::of(0..3i64).prop_map(Read),
        (0..3i64).prop_map(Write),
        (0..3i64, 0..3i64, any::<bool>()).prop_map(|(from, to, swapped)| Swap {
            from,
            to,
            swapped: Some(swapped)
        }),
        (0..3i64, any::<bool>())
            .prop_map(|(value, inserted)| Insert { value, inserted: Some(inserted) }),
        (prop::option::of(0..3i64), prop::option::of(0..3i64))
            .prop_map(|(to, found)| Exchange { to, found: Some(found) }),
        any::<bool>().prop_map(|removed| Remove { removed: Some(removed) }),
    ]
}

fn any_operation() -> impl Strategy<Value = ObservedOperation<RegisterAction>> {
    (0..12u64, 0..6u64, prop::bool::weighted(0.25), any_action()).prop_map(
        |(called, length, unknown, action)| match (unknown, action) {
            (true, Swap { from, to, .. }) => {
                ObservedOperation::unknown(0, called, Swap { from, to, swapped: None })
            }
            (true, Insert { value, .. }) => {
                ObservedOperation::unknown(0, called, Insert { value, inserted: None })
            }
            (true, Exchange { to, .. }) => {
                ObservedOperation::unknown(0, called, Exchange { to, found: None })
            }
            (true, Remove { .. }) => {
                ObservedOperation::unknown(0, called, Remove { removed: None })
            }
            // A read without a response carries no information, so reads always complete.
            (true, action @ Write(_)) => ObservedOperation::unknown(0, called, action),
            (_, action) => ObservedOperation::completed(0, called, called + length, action),
        },
    )
}

#[derive(Clone, Debug)]
enum RequestKind {
    Read,
    Write,
    Swap,
}

type Plan = (RequestKind, u64, u64, u64, bool);

fn any_plan() -> impl Strategy<Value = Plan> {
    let kind = prop_oneof![3 => Just(RequestKind::Read), 2 => Just(RequestKind::Write), 2 => Just(RequestKind::Swap)];
    (kind, 0..4u64, 0..6u64, 0..6u64, prop::bool::weighted(0.04))
}

fn valid_history(clients: &[Vec<Plan>]) -> Vec<ObservedOperation<RegisterAction>> {
    let mut effects = Vec::new();
    for (client, plans) in clients.iter().enumerate() {
        let mut now = 0;
        for (kind, before, until, after, unknown) in plans {
            let called = now + before;
            let effective = called + until;
            now = effective + after + 1;
            effects.push((effective, client, called, now - 1, kind, *unknown));
        }
    }
    effects.sort_by_key(|(effective, client, ..)| (*effective, *client));
    let (mut state, mut next_value) = (None, 0);
    let mut history = Vec::new();
    for (_, client, called, returned, kind, unknown) in effects {
        let client = u32::try_from(client).expect("few clients");
        next_value += 1;
        let action = match kind {
            RequestKind::Read => Read(state),
            RequestKind::Write => {
                state = Some(next_value);
                Write(next_value)
            }
            RequestKind::Swap => {
                // Alternate the compare-and-set's expected value between a recent and a stale one.
                let from = next_value - 1 - next_value % 2;
                let swapped = state == Some(from);
                if swapped {
                    state = Some(next_value);
                }
                Swap { from, to: next_value, swapped: (!unknown).then_some(swapped) }
            }
        };
        history.push(match (unknown, &action) {
            (true, Write(_) | Swap { .. }) => ObservedOperation::unknown(client, called, action),
            _ => ObservedOperation::completed(client, called, returned, action),
        });
    }
    history
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4000))]

    #[test]
    fn search_agrees_with_brute_force(
        history in prop::collection::vec(any_operation(), 0..7),
    ) {
        let wanted = is_linearizable_brute_force(&history);
        let found = check(&Register, &history, SearchLimits::default());
        prop_assert_eq!(found == SearchVerdict::Linearizable, wanted, "{:?}", found);
        prop_assert_ne!(found, SearchVerdict::Undecided);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn correct_register_history_is_linearizable(
        clients in prop::collection::vec(prop::collection::vec(any_plan(), 60..120), 1..7),
    ) {
        let history = valid_history(&clients);
        prop_assert_eq!(check(&Register, &history, SearchLimits::default()), SearchVerdict::Linearizable);
    }

    #[test]
    fn single_corrupted_read_is_detected(
        clients in prop::collection::vec(prop::collection::vec(any_plan(), 40..80), 1..7),
        which in any::<prop::sample::Index>(),
    ) {
        let mut history = valid_history(&clients);
        let reads: Vec<usize> = (0..history.len())
            .filter(|position| matches!(history[*position].action, Read(_)))
            .collect();
        prop_assume!(!reads.is_empty());
        let wrong = reads[which.index(reads.len())];
        history[wrong].action = Read(Some(-1));
        let found = check(&Register, &history, SearchLimits::default());
        prop_assert!(matches!(found, SearchVerdict::Violation(_)), "{:?}", found);
    }
}
