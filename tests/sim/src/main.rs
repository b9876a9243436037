//! Command line of the simulator: `quire-sim [--seconds N] [--from N] [--count N]` explores seeds,
//! and `quire-sim --seed N` replays one.
//!
//! Prints each seed that violates an invariant, and then exits with an error.

use quire_sim::{RunStats, run};
use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

#[derive(Clone, Copy)]
struct Arguments {
    seconds: u64,
    seed: Option<u64>,
    from: Option<u64>,
    /// Number of seeds to run. Overrides the time limit.
    count: Option<u64>,
}

fn parse() -> Result<Arguments, String> {
    let mut arguments = Arguments { seconds: 60, seed: None, from: None, count: None };
    let mut given = std::env::args().skip(1);
    while let Some(name) = given.next() {
        let value = given.next().and_then(|value| value.parse().ok());
        let value = value.ok_or_else(|| format!("{name} requires a numeric value"))?;
        match name.as_str() {
            "--seconds" => arguments.seconds = value,
            "--seed" => arguments.seed = Some(value),
            "--from" => arguments.from = Some(value),
            "--count" => arguments.count = Some(value),
            _ => {
                return Err(format!("unknown: {name}; known: --seconds, --seed, --from, --count"));
            }
        }
    }
    Ok(arguments)
}

fn main() -> ExitCode {
    let done = parse().and_then(|arguments| match arguments.seed {
        Some(seed) => replay(seed),
        None => explore(arguments),
    });
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(what) => {
            let _ = writeln!(std::io::stderr().lock(), "{what}");
            ExitCode::FAILURE
        }
    }
}

fn replay(seed: u64) -> Result<(), String> {
    let outcome = run(seed, None, true);
    print_line(&format!("seed {seed}: trace {:016x}, {:?}", outcome.trace, outcome.stats));
    outcome.violation.map_or(Ok(()), |wrong| Err(format!("seed {seed}: {wrong}")))
}

/// Runs consecutive seeds until the limit. Starts from a clock-derived seed unless `--from` is
/// given.
fn explore(Arguments { seconds, from, count, .. }: Arguments) -> Result<(), String> {
    let clock = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let first = from.unwrap_or(clock.as_secs().wrapping_mul(1_000_000));
    // Silence panic messages: injected faults cause expected panics, and violations are reported in
    // the outcome. Replaying a seed still prints them.
    std::panic::set_hook(Box::new(|_| {}));
    let begun = Instant::now();
    let mut stats = RunStats::default();
    let mut seed = first;
    let mut failed = Vec::new();
    let has_more = |done: u64| match count {
        Some(count) => done < count,
        None => begun.elapsed() < Duration::from_secs(seconds),
    };
    while has_more(seed.wrapping_sub(first)) {
        let outcome = run(seed, None, false);
        stats.add(&outcome.stats);
        if let Some(wrong) = outcome.violation {
            print_line(&format!("seed {seed}: {wrong}"));
            failed.push(seed);
        }
        seed = seed.wrapping_add(1);
    }
    let seeds = seed.wrapping_sub(first);
    let spent = begun.elapsed().as_secs_f64();
    print_line(&format!(
        "seeds {first}..{seed}: {seeds} in {spent:.0} s, {:.0} seeds and {:.0} events per second",
        seeds as f64 / spent,
        stats.events as f64 / spent
    ));
    print_line(&format!("{stats:?}"));

    match failed.first() {
        Some(seed) => Err(format!("failed seeds: {failed:?}; to reproduce: make sim SEED={seed}")),
        None => Ok(()),
    }
}

fn print_line(line: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{line}");
}
