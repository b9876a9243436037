//! Waits for a condition, so that a test does not depend on the speed of the machine.

use crate::HANG_TIMEOUT;
use std::time::{Duration, Instant};

/// The delay between probes doubles up to this limit, so that waiting tests leave the CPUs to others.
const DELAY_MAX: Duration = Duration::from_millis(40);

/// Calls `probe` until it succeeds, and returns its value.
///
/// # Panics
///
/// Panics with the last error after [`HANG_TIMEOUT`].
#[track_caller]
pub fn eventually<T>(what: &str, mut probe: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + HANG_TIMEOUT;
    let mut delay = Duration::from_millis(1);

    loop {
        match probe() {
            Ok(value) => return value,
            Err(last) => assert!(Instant::now() < deadline, "timed out waiting for {what}: {last}"),
        }
        std::thread::sleep(delay);
        delay = (2 * delay).min(DELAY_MAX);
    }
}

/// Waits until `condition` holds. Panics after [`HANG_TIMEOUT`].
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    eventually(
        what,
        || if condition() { Ok(()) } else { Err("the condition is false".to_owned()) },
    );
}
