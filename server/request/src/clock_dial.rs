//! How a test has set the wall clock.
//!
//! Owns that all who tell the time of a process tell the same one: what documents, sessions, cursors and
//! transactions expire by, `$$NOW`, and the time of the log. Timers, time limits and elections keep that of the
//! machine. A clock that nobody has set costs one look at a word that nobody writes.

use std::sync::atomic::{AtomicI64, Ordering};

/// A wall clock as a test wants it. Times are in milliseconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockSetting {
    /// It is the machine's.
    Real,
    /// It is this time now, and goes on.
    Runs(i64),
    /// It stands still there.
    Stands(i64),
}

/// See the module. One word, so that nobody reads half of a setting: nothing for the machine's clock; else by how much
/// it is ahead of that, or where it stands, with the lowest bit to tell which.
#[derive(Debug, Default)]
pub struct ClockDial(AtomicI64);

const STANDS: i64 = 1;

impl ClockDial {
    pub const fn new() -> ClockDial {
        ClockDial(AtomicI64::new(0))
    }

    /// The time, while it is that for the machine.
    pub fn read(&self, machine_millis: i64) -> i64 {
        match self.setting(|| machine_millis) {
            ClockSetting::Real => machine_millis,
            ClockSetting::Runs(now) | ClockSetting::Stands(now) => now,
        }
    }

    /// What it would have to be set to for what it shows. The machine is asked only if that matters.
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
    fn a_clock_goes_on_from_where_it_was_set_or_stands_there() {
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
