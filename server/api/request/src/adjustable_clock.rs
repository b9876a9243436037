//! An adjustable wall clock for tests.
//!
//! It applies process-wide to the expiry of documents, sessions, cursors and transactions, to
//! `$$NOW` and to log timestamps. Timers, time limits and elections use the real clock. Reading an
//! unadjusted clock costs one atomic load.

use std::sync::atomic::{AtomicI64, Ordering};

/// A wall clock setting. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockSetting {
    Real,
    /// The wall clock advances from the given time.
    Running(i64),
    /// The wall clock is stopped at the given time.
    Frozen(i64),
}

/// A wall clock that tests can shift or freeze. Stored in one atomic word: zero for the system
/// clock, otherwise an offset or a frozen time, distinguished by the lowest bit.
#[derive(Debug, Default)]
pub struct AdjustableClock(AtomicI64);

const FROZEN: i64 = 1;

impl AdjustableClock {
    pub const fn new() -> AdjustableClock {
        AdjustableClock(AtomicI64::new(0))
    }

    /// Returns the adjusted time for a given system time.
    pub fn read(&self, system_millis: i64) -> i64 {
        match self.setting(|| system_millis) {
            ClockSetting::Real => system_millis,
            ClockSetting::Running(now) | ClockSetting::Frozen(now) => now,
        }
    }

    pub fn setting(&self, system_millis: impl FnOnce() -> i64) -> ClockSetting {
        match self.0.load(Ordering::Relaxed) {
            0 => ClockSetting::Real,
            word if word & FROZEN == 0 => {
                ClockSetting::Running(system_millis().saturating_add(word >> 1))
            }
            word => ClockSetting::Frozen(word >> 1),
        }
    }

    pub fn set(&self, setting: ClockSetting, system_millis: i64) {
        let word = match setting {
            ClockSetting::Real => 0,
            ClockSetting::Running(now) => now.saturating_sub(system_millis) << 1,
            ClockSetting::Frozen(at) => at << 1 | FROZEN,
        };
        self.0.store(word, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::{AdjustableClock, ClockSetting};

    #[test]
    fn clock_runs_from_setting_or_stays_frozen() {
        let clock = AdjustableClock::new();
        for (setting, at_once, later) in [
            (ClockSetting::Real, 1_000, 1_007),
            (ClockSetting::Running(5_000), 5_000, 5_007),
            (ClockSetting::Running(400), 400, 407),
            (ClockSetting::Frozen(5_000), 5_000, 5_000),
            (ClockSetting::Frozen(0), 0, 0),
            (ClockSetting::Frozen(-3), -3, -3),
            (ClockSetting::Real, 1_000, 1_007),
        ] {
            clock.set(setting, 1_000);
            assert_eq!(clock.setting(|| 1_000), setting);
            assert_eq!((clock.read(1_000), clock.read(1_007)), (at_once, later), "{setting:?}");
        }
    }
}
