//! Delays the replies to repeated failed logins.
//!
//! A correct password is never delayed or rejected. Attempts are not limited, since that could lock
//! out a legitimate client that shares an address with failing ones. Like PostgreSQL's
//! `auth_delay`, the delay slows clients that wait for replies and keeps misconfigured ones from
//! flooding the log. It does not stop an attacker who disconnects instead of waiting.

use parking_lot::Mutex;
use quire_privileges::{UserName, digest_of};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// Failed logins per address before replies are delayed: for one user, and for all users.
const UNDELAYED_PER_USER: u32 = 10;
const UNDELAYED_PER_ADDRESS: u32 = 100;

/// Throttled replies to failed logins are queued, and sent this far apart.
const DELAY_STEP: Duration = Duration::from_millis(200);

/// The failure count resets after this long without another failure.
const FAILURE_TTL: Duration = Duration::from_secs(60);

/// Maximum delay of the reply to a failed login. It is below the drivers' connection timeout, so
/// that a client still learns that its password is wrong.
const DELAY_MAX: Duration = Duration::from_secs(5);

/// Maximum number of tracked sources of failed logins. Above it, the oldest are evicted.
const SOURCES_MAX: usize = 10_000;

/// A source of failed logins: an address, optionally with a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Source {
    address: Option<IpAddr>,
    /// A fixed-size digest of the user name, used because a client can send a name of any length.
    user: Option<[u8; 32]>,
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    last: Instant,
    /// When the delayed reply to the most recent failed login may be sent.
    answered: Instant,
}

#[derive(Debug, Default)]
pub(super) struct LoginAttempts {
    sources: Mutex<HashMap<Source, Failures>>,
}

impl LoginAttempts {
    /// Records a failed login, and returns how long its reply is delayed.
    #[must_use]
    pub(super) fn failed(
        &self,
        address: Option<IpAddr>,
        user: &UserName,
        now: Instant,
    ) -> Duration {
        let (address, digest) = (address.map(network), digest_of(&user.user, &user.database));
        let mut sources = self.sources.lock();
        let mut delay = Duration::ZERO;
        for (user, free) in [(Some(digest), UNDELAYED_PER_USER), (None, UNDELAYED_PER_ADDRESS)] {
            let source = Source { address, user };
            if sources.len() >= SOURCES_MAX && !sources.contains_key(&source) {
                evict(&mut sources, now);
            }
            let failures =
                sources.entry(source).or_insert(Failures { count: 0, last: now, answered: now });
            if now.saturating_duration_since(failures.last) > FAILURE_TTL {
                failures.count = 0;
            }
            failures.count = failures.count.saturating_add(1);
            failures.last = now;
            if failures.count > free {
                failures.answered = (failures.answered.max(now) + DELAY_STEP).min(now + DELAY_MAX);
                delay = delay.max(failures.answered.saturating_duration_since(now));
            }
        }
        delay
    }
}

/// Maps an IPv6 address to its /64 network, which one host usually controls.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)))
        }
        v4 => v4,
    }
}

/// Evicts expired failed-login records. If the table is still full, evicts its older half.
fn evict(sources: &mut HashMap<Source, Failures>, now: Instant) {
    sources.retain(|_, known| now.saturating_duration_since(known.last) <= FAILURE_TTL);
    if sources.len() < SOURCES_MAX {
        return;
    }
    let mut times: Vec<Instant> = sources.values().map(|known| known.last).collect();
    times.sort_unstable();
    let middle = times.get(times.len() / 2).copied().unwrap_or(now);
    sources.retain(|_, known| known.last > middle);
}

#[cfg(test)]
mod tests {
    use super::{DELAY_MAX, DELAY_STEP, FAILURE_TTL, Failures, LoginAttempts, SOURCES_MAX, Source};
    use quire_privileges::UserName;
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
    use std::time::{Duration, Instant};

    const HERE: Option<IpAddr> = Some(IpAddr::V4(Ipv4Addr::LOCALHOST));

    fn user(name: &str) -> UserName {
        UserName::new(name, "admin")
    }

    #[test]
    fn repeated_failures_are_delayed_per_user_and_address() {
        let (attempts, now) = (LoginAttempts::default(), Instant::now());
        let fail = |name: &str, from| attempts.failed(from, &user(name), now);
        for _ in 0..10 {
            assert_eq!(fail("a", HERE), Duration::ZERO);
        }
        assert_eq!(fail("a", HERE), DELAY_STEP);
        assert_eq!(fail("a", HERE), DELAY_STEP * 2);
        assert_eq!(fail("b", HERE), Duration::ZERO);
        assert_eq!(fail("a", None), Duration::ZERO);
        assert_eq!(
            attempts.failed(HERE, &user("a"), now + FAILURE_TTL + DELAY_STEP),
            Duration::ZERO
        );
    }

    #[test]
    fn delay_is_bounded() {
        let (attempts, now) = (LoginAttempts::default(), Instant::now());
        let longest = (0..1000).map(|_| attempts.failed(HERE, &user("a"), now)).max();
        assert_eq!(longest, Some(DELAY_MAX));
    }

    #[test]
    fn failures_for_many_users_are_delayed() {
        let (attempts, now) = (LoginAttempts::default(), Instant::now());
        for n in 0..100 {
            assert_eq!(attempts.failed(HERE, &user(&n.to_string()), now), Duration::ZERO);
        }
        assert_eq!(attempts.failed(HERE, &user("new"), now), DELAY_STEP);
    }

    /// Returns the size of `T`. The `Copy` bound proves that it owns no heap memory.
    fn bytes_of<T: Copy>() -> usize {
        size_of::<T>()
    }

    #[test]
    fn memory_is_bounded() {
        let (attempts, now) = (LoginAttempts::default(), Instant::now());
        for n in 0..2 * SOURCES_MAX as u64 {
            let from = IpAddr::V6(Ipv6Addr::from_bits(u128::from(n) << 64));
            let _ = attempts.failed(Some(from), &user("a"), now + Duration::from_micros(n));
        }
        assert!(attempts.sources.lock().len() <= SOURCES_MAX + 1);
        assert!(bytes_of::<(Source, Failures)>() <= 128, "the size is independent of name length");
    }
}
