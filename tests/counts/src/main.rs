//! Repeats one operation in memory, so that valgrind can count its instructions.
//!
//! No socket, disk or RocksDB is involved, so a count reflects only this repository's code.
//! `tests/bench/compare --instructions` compares the counts of two revisions.

mod apply;
mod host;
mod node;
mod requests;
mod transactions;

use std::process::ExitCode;

type Case = fn(u32) -> Result<(), String>;

const CASES: &[(&str, Case)] = &[
    ("find", requests::find),
    ("find-by-index", requests::find_by_index),
    ("insert", requests::insert),
    ("update", requests::update),
    ("update-16k", requests::update_long),
    ("scan-10000", requests::scan),
    ("transaction", transactions::transaction),
    ("apply-1000", apply::apply),
    ("apply-update-16k", apply::apply_update),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match arguments.as_slice() {
        [name, times] => run(name, times),
        _ => Err("quire-counts NAME TIMES".to_owned()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            use std::io::Write;
            // Standard error may be closed; the exit code still reports the failure.
            let _ = writeln!(std::io::stderr().lock(), "{message}");
            ExitCode::FAILURE
        }
    }
}

fn run(name: &str, times: &str) -> Result<(), String> {
    let (_, case) = CASES
        .iter()
        .find(|(own, _)| *own == name)
        .ok_or_else(|| format!("{name}: there is no such case"))?;
    let times = times.parse().map_err(|_| format!("{times}: not a number"))?;
    case(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_case_does_what_it_says() {
        for (name, _) in CASES {
            assert_eq!(run(name, "2"), Ok(()), "{name}");
        }
    }
}
