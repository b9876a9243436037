//! A token bucket rate limiter.

use parking_lot::Mutex;
use quire_compat::parameters::TokenRate;
use std::time::{Duration, Instant};

/// Upper bound on the wait for a token.
const WAIT_MAX_SECS: f64 = 86_400.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TakenToken {
    Now,
    /// A token is reserved and becomes available after this delay.
    After(Duration),
    Nothing,
}

#[derive(Clone, Copy, Debug)]
struct State {
    rate: TokenRate,
    /// The number of available tokens; negative when future tokens are reserved.
    tokens: f64,
    at: Instant,
}

/// A token bucket. It starts full and refills completely when the rate changes.
#[derive(Debug, Default)]
pub struct TokenBucket(Mutex<Option<State>>);

impl TokenBucket {
    /// Takes a token. If none is available and `may_wait` is set, reserves the next one.
    pub fn take(&self, rate: TokenRate, now: Instant, may_wait: bool) -> TakenToken {
        let mut held = self.0.lock();
        let mut state = refilled(*held, rate, now);
        let taken = if state.tokens >= 1.0 {
            TakenToken::Now
        } else if may_wait {
            let seconds = (1.0 - state.tokens) / rate.per_second;
            TakenToken::After(Duration::from_secs_f64(seconds.clamp(0.0, WAIT_MAX_SECS)))
        } else {
            TakenToken::Nothing
        };
        if taken != TakenToken::Nothing {
            state.tokens -= 1.0;
        }
        *held = Some(state);
        taken
    }

    /// Returns a token that was taken earlier.
    pub fn refund(&self) {
        if let Some(state) = self.0.lock().as_mut() {
            state.tokens += 1.0;
        }
    }

    pub fn available(&self, rate: TokenRate, now: Instant) -> f64 {
        refilled(*self.0.lock(), rate, now).tokens.max(0.0)
    }
}

/// Returns the bucket's state after adding the tokens accrued since the last update.
fn refilled(state: Option<State>, rate: TokenRate, now: Instant) -> State {
    let full = State { rate, tokens: rate.capacity(), at: now };
    let Some(state) = state.filter(|state| state.rate == rate) else { return full };
    let accrued = now.saturating_duration_since(state.at).as_secs_f64() * rate.per_second;
    State { tokens: (state.tokens + accrued).min(rate.capacity()), ..full }
}

#[cfg(test)]
mod tests {
    use super::{TakenToken, TokenBucket};
    use quire_compat::parameters::TokenRate;
    use std::time::{Duration, Instant};

    const RATE: TokenRate = TokenRate { per_second: 10.0, burst_seconds: 0.5 };

    #[test]
    fn allows_burst_then_steady_rate() {
        let (bucket, now) = (TokenBucket::default(), Instant::now());
        let taken = |now| bucket.take(RATE, now, false);
        assert!((0..5).all(|_| taken(now) == TakenToken::Now));
        assert_eq!(taken(now), TakenToken::Nothing);
        let later = now + Duration::from_millis(250);
        assert!((0..2).all(|_| taken(later) == TakenToken::Now));
        assert_eq!(taken(later), TakenToken::Nothing);
        let much_later = now + Duration::from_secs(60);
        assert!((0..5).all(|_| taken(much_later) == TakenToken::Now));
        assert_eq!(taken(much_later), TakenToken::Nothing);
    }

    #[test]
    fn waiter_reserves_future_token() {
        let (bucket, now) = (TokenBucket::default(), Instant::now());
        while bucket.take(RATE, now, false) == TakenToken::Now {}
        assert_eq!(bucket.take(RATE, now, true), TakenToken::After(Duration::from_millis(100)));
        assert_eq!(bucket.take(RATE, now, true), TakenToken::After(Duration::from_millis(200)));
        let then = now + Duration::from_millis(250);
        assert_eq!(bucket.take(RATE, then, false), TakenToken::Nothing);
    }

    #[test]
    fn rate_change_refills_bucket() {
        let (bucket, now) = (TokenBucket::default(), Instant::now());
        while bucket.take(RATE, now, false) == TakenToken::Now {}
        let faster = TokenRate { per_second: 20.0, ..RATE };
        assert!((0..10).all(|_| bucket.take(faster, now, false) == TakenToken::Now));
        assert_eq!(bucket.available(faster, now), 0.0);
    }

    #[test]
    fn maximum_rate_admits_everything() {
        let rate = TokenRate { per_second: f64::from(i32::MAX), burst_seconds: f64::MAX };
        let (bucket, now) = (TokenBucket::default(), Instant::now());
        assert!((0..1_000).all(|_| bucket.take(rate, now, false) == TakenToken::Now));
    }
}
