//! Short chaos rounds for `cargo test`: each kind of fault is injected once.

use quire_chaos::{Chaos, block_on};
use quire_tests::{binary, figure};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Long enough for every kind of fault; the whole takes about half as much again.
const TIME: Duration = Duration::from_secs(40);

/// The same where little is done beside it.
const FORGETFUL_TIME: Duration = Duration::from_secs(20);

/// A fixed fault schedule keeps the test reproducible. `make chaos` uses fresh seeds.
const SEED: u64 = 1;

/// What a round must have done to have shown anything, on a machine that is busy with other tests.
const OPERATIONS: u64 = 500;

/// Two sets at once would only be slow.
static TURN: Mutex<()> = Mutex::new(());

fn run(time: Duration, log_forgets: bool, secured: bool) {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let chaos = Chaos {
        quired: binary(),
        directory: std::env::temp_dir(),
        time,
        seed: figure("CHAOS_SEED", SEED),
        log_forgets,
        secured,
    };
    let report = block_on(chaos.run()).unwrap_or_else(|failure| panic!("no verdict: {failure}"));
    assert!(report.findings.is_empty(), "{report}");
    assert_eq!(report.shortfall(1, OPERATIONS), None, "{report}");
}

#[test]
fn a_set_under_faults_loses_nothing_doubles_nothing_and_reads_nothing_stale() {
    run(TIME, false, false);
}

#[test]
fn faults_lose_nothing_with_key_file_users_and_tls() {
    run(TIME, false, true);
}

#[test]
fn streams_catch_up_under_faults_where_the_log_has_forgotten_their_place() {
    run(FORGETFUL_TIME, true, false);
}
