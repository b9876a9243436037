//! The command-line options of `quire-chaos`.

use quire_chaos::{Chaos, Failover, TestFailure, TestResult};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) enum ChaosInvocation {
    Help,
    Chaos(Chaos),
    Failover(Failover),
}

pub(crate) const HELP: &str = "Runs fault injection tests on a replica set of quired processes.

Usage: quire-chaos COMMAND [OPTIONS]

Commands:
  chaos              Inject faults under load, then check the history for consistency violations
  failover           Measure how long writes are unavailable after the primary fails

Options:
  --quired PATH      Server binary [default: $QUIRE_BIN]
  --directory PATH   Data directory; must not be a tmpfs [default: the temporary directory]

Options for chaos:
  --members N        Size of the replica set: 3 or 5 [default: 3]
  --seconds S        Duration of the run [default: 900]
  --seed N           Seed for the faults and the client operations [default: the current time]
  --short-log        Truncate the Raft log aggressively, and test change streams that catch up
  --secured          Run with a key file, authentication and TLS

Options for failover:
  --rounds N         Number of rounds for each kind of failure [default: 50]
";

pub(crate) fn parse(mut arguments: impl Iterator<Item = String>) -> TestResult<ChaosInvocation> {
    let command = arguments.next().unwrap_or_default();
    let mut chaos = Chaos {
        quired: std::env::var_os("QUIRE_BIN").map(PathBuf::from).unwrap_or_default(),
        directory: std::env::temp_dir(),
        members: 3,
        time: Duration::from_secs(900),
        seed: SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |since| since.as_secs()),
        truncates_log: false,
        secured: false,
    };
    let mut rounds = 50;
    while let Some(flag) = arguments.next() {
        match flag.as_str() {
            "--short-log" => {
                chaos.truncates_log = true;
                continue;
            }
            "--secured" => {
                chaos.secured = true;
                continue;
            }
            "--help" | "-h" => return Ok(ChaosInvocation::Help),
            _ => {}
        }
        let value =
            arguments.next().ok_or_else(|| TestFailure::new(format!("{flag} requires a value")))?;
        let invalid = || TestFailure::new(format!("invalid value for {flag}: {value}; see --help"));
        match flag.as_str() {
            "--quired" => chaos.quired = PathBuf::from(value),
            "--directory" => chaos.directory = PathBuf::from(value),
            "--members" => {
                let members = value.parse().ok().filter(|members| matches!(members, 3 | 5));
                chaos.members = members.ok_or_else(invalid)?;
            }
            "--seconds" => {
                let seconds = value.parse().ok().filter(|seconds| (1..=86_400).contains(seconds));
                chaos.time = Duration::from_secs(seconds.ok_or_else(invalid)?);
            }
            "--seed" => chaos.seed = value.parse().map_err(|_| invalid())?,
            "--rounds" => {
                let number = value.parse().ok().filter(|rounds| (1..=10_000).contains(rounds));
                rounds = number.ok_or_else(invalid)?;
            }
            _ => return Err(TestFailure::new(format!("unknown option {flag}; see --help"))),
        }
    }
    let Chaos { quired, directory, .. } = chaos.clone();
    let invocation = match command.as_str() {
        "chaos" => ChaosInvocation::Chaos(chaos),
        "failover" => ChaosInvocation::Failover(Failover { quired, directory, rounds }),
        "--help" | "-h" | "help" => return Ok(ChaosInvocation::Help),
        _ => {
            return Err(TestFailure::new(format!(
                "unknown command '{command}'; expected 'chaos' or 'failover'"
            )));
        }
    };
    Ok(invocation)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> TestResult<ChaosInvocation> {
        parse(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn flags_are_parsed() {
        let Ok(ChaosInvocation::Chaos(chaos)) =
            parsed("chaos --short-log --quired q --seconds 60 --seed 7 --members 5")
        else {
            panic!()
        };
        assert_eq!(
            (chaos.time, chaos.seed, chaos.truncates_log),
            (Duration::from_secs(60), 7, true)
        );
        assert_eq!(chaos.members, 5);

        let Ok(ChaosInvocation::Failover(failover)) = parsed("failover --rounds 3") else {
            panic!()
        };
        assert_eq!(failover.rounds, 3);
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            "",
            "dance",
            "chaos --seconds 0",
            "chaos --seed",
            "chaos --members 2",
            "failover --rounds x",
        ] {
            assert!(parsed(line).is_err(), "{line}");
        }
    }
}
