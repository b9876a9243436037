//! The process-wide wall clock, which tests can set.
//!
//! Commands, log timestamps and the replica set all read this clock.

use quire_execution::Clock;
use quire_execution::wait::BoxedFuture;
use quire_request::adjustable_clock::{AdjustableClock, ClockSetting};
use std::time::{Duration, SystemTime};

static DIAL: AdjustableClock = AdjustableClock::new();

/// The system time, as adjusted by tests.
pub struct WallClock;

impl WallClock {
    #[inline]
    pub fn now(&self) -> SystemTime {
        let millis = u64::try_from(self.now_millis()).unwrap_or_default();
        SystemTime::UNIX_EPOCH + Duration::from_millis(millis)
    }

    pub fn setting(&self) -> ClockSetting {
        DIAL.setting(machine_millis)
    }

    pub fn set(&self, setting: ClockSetting) {
        DIAL.set(setting, machine_millis());
    }
}

impl Clock for WallClock {
    #[inline]
    fn now_millis(&self) -> i64 {
        DIAL.read(machine_millis())
    }

    fn pause(&self, duration: Duration) -> BoxedFuture<'static, ()> {
        Box::pin(async move {
            // The command line tools have no runtime.
            if tokio::runtime::Handle::try_current().is_ok() {
                tokio::time::sleep(duration).await;
            }
        })
    }
}

fn machine_millis() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
