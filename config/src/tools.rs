//! Argument parsing for the subcommands that work with request recordings: `quired replay`, `quired
//! lint` and `quired matrix`.

use std::path::PathBuf;

use crate::launch::Launch;
use crate::refusal::InvalidConfig;
use crate::replica_set::SeedAddress;

/// A `quired` subcommand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tool {
    /// Replays recorded requests against a server and reports the replies that differ.
    Replay { recordings: Vec<PathBuf>, against: ReplayedAgainst },
    /// Reports the recorded requests that other MongoDB versions (by default, all) answer
    /// differently.
    Lint { recordings: Vec<PathBuf>, versions: Vec<String> },
    /// Runs a test suite against each emulated version and reports the requests whose replies
    /// differ.
    Matrix(MatrixSetting),
}

/// The server that a recording is replayed against.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplayedAgainst {
    /// Quire itself, emulating the given version or else the recorded one.
    ThisProgram { version: Option<String> },
    /// A running server, as `host:port`.
    Server(String),
}

/// Options of `quired matrix`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MatrixSetting {
    /// The versions to test; empty means all. The first is the baseline.
    pub versions: Vec<String>,
    /// Run all versions concurrently.
    pub at_once: bool,
    /// The port of each server; 0 picks a free port.
    pub port: u16,
    /// The directory in which to keep recordings and output, if any.
    pub directory: Option<PathBuf>,
    /// The test command and its arguments.
    pub command: Vec<String>,
}

/// The subcommands' usage lines, for `--help`.
pub(crate) const USAGE: &str = "       quired replay RECORDING... [--against host:port | --emulateVersion arg]\n\
     \x20      quired lint RECORDING... [--versions 7.0,9.0]\n\
     \x20      quired matrix [--versions 8.0,9.0] [--atOnce | --port arg] [--record arg] -- npm test\n";

/// Parses the arguments as a subcommand. Returns `None` if they do not start with one.
pub(crate) fn read(words: &[String]) -> Result<Option<Launch>, InvalidConfig> {
    let Some((name, words)) = words.split_first() else { return Ok(None) };
    let read = match name.as_str() {
        "replay" => replay,
        "lint" => lint,
        "matrix" => matrix,
        _ => return Ok(None),
    };
    if words.first().is_some_and(|word| word == "--help" || word == "-h") {
        return Ok(Some(Launch::Help));
    }
    read(words).map(|tool| Some(Launch::Tool(tool)))
}

fn replay(words: &[String]) -> Result<Tool, InvalidConfig> {
    let mut given = ToolWords::read(words, &["against", "emulateVersion"], &[])?;
    let against = match (given.take("against"), given.take("emulateVersion")) {
        (Some(_), Some(_)) => {
            return Err(InvalidConfig::command_line(
                "'--against' conflicts with '--emulateVersion'",
            ));
        }
        (Some(text), None) => {
            let address = SeedAddress::parse(&text)
                .map_err(|why| InvalidConfig::new(format!("Bad value for --against: {why}")))?;
            ReplayedAgainst::Server(address.to_string())
        }
        (None, version) => ReplayedAgainst::ThisProgram { version },
    };
    Ok(Tool::Replay { recordings: given.recordings()?, against })
}

fn lint(words: &[String]) -> Result<Tool, InvalidConfig> {
    let mut given = ToolWords::read(words, &["versions"], &[])?;
    Ok(Tool::Lint { versions: given.versions(), recordings: given.recordings()? })
}

fn matrix(words: &[String]) -> Result<Tool, InvalidConfig> {
    let mut given = ToolWords::read(words, &["versions", "port", "record"], &["atOnce"])?;
    if let Some(word) = given.plain.first() {
        return Err(InvalidConfig::command_line(format!(
            "unexpected argument '{word}': put the test command after --"
        )));
    }
    if given.command.is_empty() {
        return Err(InvalidConfig::command_line("missing test command, as in: quired matrix -- npm test"));
    }
    let port: u16 = match given.take("port") {
        None => 0,
        Some(text) => text.parse().map_err(|_| {
            InvalidConfig::new(format!("Bad value for --port: '{text}': expected a port"))
        })?,
    };
    let at_once = given.take("atOnce").is_some();
    if at_once && port != 0 {
        return Err(InvalidConfig::command_line("'--atOnce' conflicts with '--port'"));
    }
    Ok(Tool::Matrix(MatrixSetting {
        versions: given.versions(),
        at_once,
        port,
        directory: given.take("record").map(PathBuf::from),
        command: given.command,
    }))
}

/// The parsed arguments of a subcommand.
#[derive(Default)]
struct ToolWords {
    plain: Vec<String>,
    flags: Vec<(&'static str, String)>,
    /// The arguments after `--`.
    command: Vec<String>,
}

impl ToolWords {
    /// Separates flags with a value, boolean flags and positional arguments.
    fn read(
        words: &[String],
        take_arguments: &[&'static str],
        stand_alone: &[&'static str],
    ) -> Result<ToolWords, InvalidConfig> {
        let mut given = ToolWords::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if word == "--" {
                given.command = words.by_ref().cloned().collect();
                continue;
            }
            let Some(flag) = word.strip_prefix("--") else {
                given.plain.push(word.clone());
                continue;
            };
            let (name, attached) = match flag.split_once('=') {
                Some((name, argument)) => (name, Some(argument.to_owned())),
                None => (flag, None),
            };
            let known = |names: &[&'static str]| names.iter().find(|own| **own == name).copied();
            let (name, argument) = match (known(take_arguments), known(stand_alone), attached) {
                (Some(name), _, Some(argument)) => (name, argument),
                (Some(name), _, None) => (name, next_argument(&mut words, name)?),
                (None, Some(name), None) => (name, String::new()),
                (None, _, _) => {
                    return Err(InvalidConfig::command_line(format!(
                        "unrecognised option '{word}'"
                    )));
                }
            };
            if given.flags.iter().any(|(seen, _)| *seen == name) {
                return Err(InvalidConfig::command_line(format!(
                    "option '--{name}' cannot be specified more than once"
                )));
            }
            given.flags.push((name, argument));
        }
        Ok(given)
    }

    fn take(&mut self, name: &str) -> Option<String> {
        let place = self.flags.iter().position(|(own, _)| *own == name)?;
        Some(self.flags.swap_remove(place).1)
    }

    fn versions(&mut self) -> Vec<String> {
        let text = self.take("versions").unwrap_or_default();
        let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
        words.map(str::to_owned).collect()
    }

    fn recordings(self) -> Result<Vec<PathBuf>, InvalidConfig> {
        if let Some(word) = self.command.first() {
            return Err(InvalidConfig::command_line(format!("unexpected argument '{word}' after --")));
        }
        if self.plain.is_empty() {
            return Err(InvalidConfig::command_line("missing recording file"));
        }
        Ok(self.plain.into_iter().map(PathBuf::from).collect())
    }
}

fn next_argument<'a>(
    words: &mut impl Iterator<Item = &'a String>,
    name: &str,
) -> Result<String, InvalidConfig> {
    words.next().cloned().ok_or_else(|| {
        InvalidConfig::command_line(format!(
            "the required argument for option '--{name}' is missing"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::{MatrixSetting, ReplayedAgainst, Tool, read};
    use crate::launch::Launch;

    fn launch(line: &str) -> Result<Option<Launch>, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        read(&words).map_err(|refusal| refusal.message)
    }

    fn tool(line: &str) -> Tool {
        match launch(line) {
            Ok(Some(Launch::Tool(tool))) => tool,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn parses_replay_and_lint_arguments() {
        let this = |version: Option<&str>| ReplayedAgainst::ThisProgram {
            version: version.map(str::to_owned),
        };
        for (line, against) in [
            ("replay a.bson b.bson", this(None)),
            ("replay a.bson --emulateVersion 9.0 b.bson", this(Some("9.0"))),
            ("replay --against=db:27018 a.bson b.bson", ReplayedAgainst::Server("db:27018".into())),
            ("replay --against [::1] a.bson b.bson", ReplayedAgainst::Server("[::1]:27017".into())),
        ] {
            let recordings = vec!["a.bson".into(), "b.bson".into()];
            assert_eq!(tool(line), Tool::Replay { recordings, against }, "{line}");
        }
        let versions = vec!["7.0".to_owned(), "9.0".to_owned()];
        let lint = Tool::Lint { recordings: vec!["a".into()], versions };
        assert_eq!(tool("lint a --versions 7.0,9.0,"), lint);
    }

    #[test]
    fn matrix_passes_test_command_through() {
        let matrix = |at_once: bool, port: u16, directory: Option<&str>| {
            Tool::Matrix(MatrixSetting {
                versions: vec!["8.0".to_owned()],
                at_once,
                port,
                directory: directory.map(Into::into),
                command: ["npm", "test", "--", "--port"].map(str::to_owned).to_vec(),
            })
        };
        for (flags, expected) in [
            ("--atOnce", matrix(true, 0, None)),
            ("--port 27017 --record kept", matrix(false, 27017, Some("kept"))),
        ] {
            let line = format!("matrix {flags} --versions 8.0 -- npm test -- --port");
            assert_eq!(tool(&line), expected, "{line}");
        }
    }

    #[test]
    fn invalid_subcommand_arguments_are_rejected() {
        for (line, says) in [
            ("replay", "missing recording file"),
            ("lint --versions 9.0", "missing recording file"),
            ("lint a -- b", "'b' stands behind --"),
            ("lint a --port 1", "unrecognised option '--port'"),
            ("lint a --versions", "the required argument for option '--versions' is missing"),
            ("lint a --versions 1 --versions 2", "more than once"),
            ("replay a --against b --emulateVersion 9.0", "conflicts"),
            ("replay a --against db:", "expected a port"),
            ("matrix", "a suite is missing"),
            ("matrix npm test", "the suite stands behind --"),
            ("matrix --atOnce --port 1 -- a", "conflicts"),
            ("matrix --atOnce=1 -- a", "unrecognised option '--atOnce=1'"),
            ("matrix --port many -- a", "expected a port"),
        ] {
            let refusal = launch(line).expect_err(line);
            assert!(refusal.contains(says), "{line}: {refusal}");
        }
        assert_eq!((launch(""), launch("--port 1")), (Ok(None), Ok(None)));
        assert_eq!(launch("matrix --help"), Ok(Some(Launch::Help)));
    }
}
