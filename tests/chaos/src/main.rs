//! The `quire-chaos` command, which runs the chaos or failover test.
//!
//! Exit codes: 0 if the test passed, 1 if it found a problem or missed a goal, 2 if the harness
//! failed, 3 if the run had insufficient coverage.

mod arguments;

use arguments::ChaosInvocation;
use quire_chaos::{OPERATIONS_MIN, TestResult, block_on};
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

const EXIT_PROBLEM_FOUND: u8 = 1;
const EXIT_HARNESS_FAILED: u8 = 2;
const EXIT_LOW_COVERAGE: u8 = 3;

/// A chaos run at least this long must also reach minimum counts of each kind of fault and of
/// completed operations.
const FULL_LENGTH: Duration = Duration::from_secs(600);
const TIMES_EACH: u32 = 3;
const OPERATIONS: u64 = 10_000;

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(failure) => {
            let _ = writeln!(std::io::stderr().lock(), "quire-chaos: {failure}");
            ExitCode::from(EXIT_HARNESS_FAILED)
        }
    }
}

fn run() -> TestResult<ExitCode> {
    let mut out = std::io::stdout().lock();
    match arguments::parse(std::env::args().skip(1))? {
        ChaosInvocation::Help => {
            write!(out, "{}", arguments::HELP)?;
            Ok(ExitCode::SUCCESS)
        }
        ChaosInvocation::Failover(failover) => {
            let stats = block_on(failover.run())?;
            write!(out, "{stats}")?;
            Ok(if stats.missed().is_empty() {
                ExitCode::SUCCESS
            } else {
                ExitCode::from(EXIT_PROBLEM_FOUND)
            })
        }
        ChaosInvocation::Chaos(chaos) => {
            let report = block_on(chaos.run())?;
            writeln!(out, "{report}")?;
            if !report.findings.is_empty() {
                return Ok(ExitCode::from(EXIT_PROBLEM_FOUND));
            }
            let (times, operations) = if chaos.time >= FULL_LENGTH {
                (TIMES_EACH, OPERATIONS)
            } else {
                (1, OPERATIONS_MIN)
            };
            match report.shortfall(times, operations) {
                Some(shortfall) => {
                    writeln!(out, "INSUFFICIENT COVERAGE: {shortfall}")?;
                    Ok(ExitCode::from(EXIT_LOW_COVERAGE))
                }
                None => Ok(ExitCode::SUCCESS),
            }
        }
    }
}
