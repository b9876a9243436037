//! Short chaos rounds for `cargo test`: each kind of fault is injected once.

use quire_chaos::{Chaos, OPERATIONS_MIN, block_on};
use quire_harness::{binary, env_number};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// The duration of a chaos run, long enough to inject every kind of fault. The whole test takes
/// about 1.5 times as long.
const TIME: Duration = Duration::from_secs(40);

/// The duration of the run that tests log truncation.
const TRUNCATING_TIME: Duration = Duration::from_secs(20);

/// A fixed fault schedule keeps the test reproducible. `make chaos` uses fresh seeds.
const SEED: u64 = 1;

/// Serialises the tests under `cargo test`, as `.config/nextest.toml` does for nextest. Running two
/// replica sets at once would only slow both down.
static SERIAL: Mutex<()> = Mutex::new(());

fn run(time: Duration, truncates_log: bool, secured: bool) {
    let _guard = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
    let chaos = Chaos {
        quired: binary(),
        directory: std::env::temp_dir(),
        members: 3,
        time,
        seed: env_number("CHAOS_SEED", SEED),
        truncates_log,
        secured,
    };
    let report = block_on(chaos.run())
        .unwrap_or_else(|failure| panic!("the chaos run could not complete: {failure}"));
    assert!(report.findings.is_empty(), "{report}");
    assert_eq!(report.shortfall(1, OPERATIONS_MIN), None, "{report}");
}

#[test]
fn replica_set_stays_consistent_under_faults() {
    run(TIME, false, false);
}

/// The second tier; see `.config/nextest.toml`.
mod slow {
    use super::*;

    #[test]
    fn secured_replica_set_stays_consistent_under_faults() {
        run(TIME, false, true);
    }

    #[test]
    fn change_streams_catch_up_after_log_truncation() {
        run(TRUNCATING_TIME, true, false);
    }
}
