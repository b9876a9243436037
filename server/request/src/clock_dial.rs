//! An adjustable wall clock for tests.
//!
//! It applies process-wide to the expiry of documents, sessions, cursors and transactions, to
//! `$$NOW` and to log timestamps. Timers, time limits and elections use the real clock. Reading an
//! unadjusted clock costs one atomic load.

use std::sync::atomic::{AtomicI64, Ordering};

/// A wall clock setting. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockSetting {
    /// The system clock.
    Real,
    /// Set to this time and running.
    Runs(i64),
    /// Frozen at this time.
    Stands(i64),
}

/// A wall clock that tests can shift or freeze. Stored in one atomic word: zero for the system
/// clock, otherwise an offset or a frozen time, distinguished by the lowest bit.
#[derive(Debug, Default)]
pub struct ClockDial(AtomicI64);

const STANDS: i64 = 1;

impl ClockDial {
    pub const fn new() -> ClockDial {
        ClockDial(AtomicI64::new(0))
    }

    /// Returns the adjusted time for a given system time.
    pub fn read(&self, machine_millis: i64) -> i64 {
        match self.setting(|| machine_millis) {
            ClockSetting::Real => machine_millis,
            ClockSetting::Runs(now) | ClockSetting::Stands(now) => now,
        }
    }

    /// Returns the current setting. Reads the system clock only if needed.
    pub fn setting(&self, machine_millis: impl FnOnce() -> i64) -> ClockSetting {
        match self.0.load(Ordering::Relaxed) {
            0 => ClockSetting::Real,
            word if word & STANDS == 0 => {
                ClockSetting::Runs(machine_millis().saturating_add(word >> 1))
            }
            word => ClockSetting::Stands(word >> 1),
        }
    }

    pub fn set(&self, setting: ClockSetting, machine_millis: i64) {
        let word = match setting {
            ClockSetting::Real => 0,
            ClockSetting::Runs(now) => now.saturating_sub(machine_millis) << 1,
            ClockSetting::Stands(at) => at << 1 | STANDS,
        };
        self.0.store(word, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::{ClockDial, ClockSetting};

    #[test]
    fn clock_runs_from_setting_or_stays_frozen() {
        let dial = ClockDial::new();
        for (setting, at_once, later) in [
            (ClockSetting::Real, 1_000, 1_007),
            (ClockSetting::Runs(5_000), 5_000, 5_007),
            (ClockSetting::Runs(400), 400, 407),
            (ClockSetting::Stands(5_000), 5_000, 5_000),
            (ClockSetting::Stands(0), 0, 0),
            (ClockSetting::Stands(-3), -3, -3),
            (ClockSetting::Real, 1_000, 1_007),
        ] {
            dial.set(setting, 1_000);
            assert_eq!(dial.setting(|| 1_000), setting);
            assert_eq!((dial.read(1_000), dial.read(1_007)), (at_once, later), "{setting:?}");
        }
    }
}
