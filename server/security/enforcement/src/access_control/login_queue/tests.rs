//! Tests of the login queue, with a simulated clock.

use super::*;

const RATE: f64 = 10.0;
const TOKEN_INTERVAL: Duration = Duration::from_millis(101);

fn source(address: u32, user: u8, client: u8) -> LoginSource {
    let address = Some(Ipv4Addr::from_bits(address).into());
    LoginSource { address, user: [user; 32], client: [client; 32] }
}

/// Lets attackers, who retry immediately, compete with a pool of 300 legitimate logins that arrive
/// after them. Returns how many guesses fail until the whole pool has logged in.
fn failures_before(
    mut queue: LoginQueue,
    legitimate: LoginSource,
    attackers: impl IntoIterator<Item = LoginSource>,
) -> usize {
    for attacker in attackers {
        queue.join(attacker, Arc::default());
    }
    let mut pool: BTreeSet<_> = (0..300).map(|_| queue.join(legitimate, Arc::default())).collect();

    let mut now = Instant::now();
    let mut failures = 0;
    while !pool.is_empty() {
        let first = queue.order.first().unwrap().id;
        let source = queue.waiters[&first].source;
        assert_eq!(queue.poll(first, RATE, now), LoginTurn::Granted);

        if pool.remove(&first) {
            queue.refund_token();
            queue.record_success(source);
        } else {
            queue.record_failure(source);
            queue.join(source, Arc::default());
            now += TOKEN_INTERVAL;
            failures += 1;
            assert!(failures < 1000, "the pool is starved");
        }
    }
    failures
}

#[test]
fn failures_are_limited_across_addresses_and_disconnects() {
    let mut queue = LoginQueue::default();
    let start = Instant::now();

    let mut guesses = 0;
    for millis in 0..10_050 {
        let attacker = source(millis, 1, 1);
        let id = queue.join(attacker, Arc::default());
        if queue.poll(id, RATE, start + Duration::from_millis(millis.into())) == LoginTurn::Granted
        {
            queue.record_failure(attacker);
            guesses += 1;
        }
        queue.leave(id);
    }

    assert_eq!(guesses, 105);
    assert!(queue.waiters.is_empty() && queue.order.is_empty());
}

#[test]
fn failures_after_a_refund_take_the_remaining_tokens_but_leave_no_debt() {
    let mut queue = LoginQueue::default();
    let now = Instant::now();
    for _ in 0..100 {
        let id = queue.join(source(1, 1, 1), Arc::default());
        assert_eq!(queue.poll(id, RATE, now), LoginTurn::Granted);
        queue.refund_token();
    }
    (0..100).for_each(|_| queue.revoke_refund(RATE, now));

    let id = queue.join(source(0, 0, 0), Arc::default());
    assert!(matches!(queue.poll(id, RATE, now), LoginTurn::After(_)));
    assert_eq!(queue.poll(id, RATE, now + TOKEN_INTERVAL), LoginTurn::Granted);
}

#[test]
fn attacker_with_many_connections_gets_one_turn() {
    let failures = |attacker: fn(u8) -> LoginSource| {
        failures_before(LoginQueue::default(), source(0, 0, 0), (1..200).map(attacker))
    };

    assert_eq!(failures(|n| source(1, n, n)), 1, "another address");
    assert_eq!(failures(|n| source(0, 1, n)), 1, "another user at the same address");
    assert_eq!(failures(|_| source(0, 0, 1)), 1, "the same user and address");
}

#[test]
fn familiar_client_goes_first() {
    let mut queue = LoginQueue::default();
    queue.record_success(source(0, 0, 0));

    let attackers = (1..200).flat_map(|n| [source(0, 0, n), source(n.into(), 0, 0)]);
    assert_eq!(failures_before(queue, source(0, 0, 0), attackers), 0);
}

#[test]
fn familiar_client_loses_its_priority_when_it_fails() {
    let mut queue = LoginQueue::default();
    queue.record_success(source(1, 1, 1));

    assert_eq!(failures_before(queue, source(0, 0, 0), [source(1, 1, 1); 50]), 1);
}

#[test]
fn indistinguishable_attacker_cannot_starve_a_client() {
    let shared = source(0, 0, 0);
    assert_eq!(failures_before(LoginQueue::default(), shared, [shared; 50]), 50);
}

/// Returns how many guesses fail before a first login of `source(0, 0, 0)`, if each of the attacker's
/// connections uses a new identity for every guess.
fn failures_with_new_identities(
    connections: usize,
    mut identity: impl FnMut(&mut LoginQueue, u8) -> LoginSource,
) -> usize {
    let mut queue = LoginQueue::default();
    let mut numbers = (1..=u8::MAX).cycle();
    let mut guess = |queue: &mut LoginQueue| {
        let attacker = identity(queue, numbers.next().unwrap());
        queue.join(attacker, Arc::default());
    };
    (0..connections).for_each(|_| guess(&mut queue));
    let victim = queue.join(source(0, 0, 0), Arc::default());

    for failures in 0..10_000 {
        let first = queue.order.first().unwrap().id;
        if first == victim {
            return failures;
        }
        let failed = queue.waiters[&first].source;
        queue.leave(first);
        queue.record_failure(failed);
        guess(&mut queue);
    }
    panic!("the login is starved");
}

#[test]
fn attacker_with_an_account_cannot_take_all_turns() {
    let failures = failures_with_new_identities(100, |queue, n| {
        queue.record_success(source(1, n, n));
        source(1, n, n)
    });
    assert!(failures <= 3, "{failures}");
}

#[test]
fn delay_is_at_most_linear_in_the_waiting_connections() {
    let failures =
        failures_with_new_identities(60, |_, n| source(0, if n <= 30 { 0 } else { n }, n));
    assert!(failures <= 3 * 60, "{failures}");
}

#[test]
fn next_waiter_is_notified_when_the_first_leaves() {
    let mut queue = LoginQueue::default();
    let signal = Arc::new(Signal::default());
    let first = queue.join(source(0, 0, 0), Arc::default());
    let second = queue.join(source(0, 0, 0), signal.clone());
    assert_eq!(queue.poll(second, RATE, Instant::now()), LoginTurn::Queued);

    queue.leave(first);
    assert_eq!(signal.generation(), 1);
}

#[test]
fn addresses_of_one_host_count_as_one() {
    let network_of = |address: &str| network(address.parse().unwrap());
    assert_eq!(network_of("127.1.2.3"), network_of("::1"));
    assert_eq!(network_of("2001:db8::1"), network_of("2001:db8::2"));
    assert_ne!(network_of("10.0.0.1"), network_of("10.0.0.2"));
}
