//! `quired matrix`: runs a test suite against several emulated versions, sequentially or in
//! parallel.
//!
//! The suite finds its server through environment variables. A suite that starts `quired` itself
//! inherits the version and the recording settings in the same way.

use super::{child_server::ChildServer, files, lint, versions};
use crate::process::exit::{self, FatalError};
use quire_config::exit::{ABRUPT, FAILURE};
use quire_config::{MatrixSetting, TestServer};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

/// The environment variables from which test suites read the connection string.
const URI_VARIABLES: [&str; 3] = ["MONGODB_URI", "MONGO_URI", "MONGO_URL"];

/// The file that captures a suite's output in a parallel run.
const OUTPUT: &str = "output.txt";

pub(super) fn run(setting: &MatrixSetting) -> Result<(), FatalError> {
    let versions = versions::resolve(&setting.versions)?;
    let directory = match &setting.directory {
        Some(directory) => directory.clone(),
        None => std::env::temp_dir().join(format!("quired-matrix-{}", std::process::id())),
    };
    let outcome = run_in(&directory, &versions, setting);
    if setting.directory.is_none() {
        let _ = fs::remove_dir_all(&directory);
    }
    outcome
}

fn run_in(
    directory: &Path,
    versions: &[String],
    setting: &MatrixSetting,
) -> Result<(), FatalError> {
    let run = |version: &String| run_suite(&directory.join(version), version, setting);
    let ended: Vec<Result<ExitStatus, FatalError>> = match setting.concurrent {
        false => versions.iter().map(run).collect(),
        true => std::thread::scope(|scope| {
            let runs: Vec<_> =
                versions.iter().map(|version| scope.spawn(move || run(version))).collect();
            let panicked = |_| Err(FatalError::new(ABRUPT, "a test suite thread panicked"));
            runs.into_iter().map(|run| run.join().unwrap_or_else(panicked)).collect()
        }),
    };
    let ended = ended.into_iter().collect::<Result<Vec<ExitStatus>, FatalError>>()?;
    if setting.concurrent {
        for version in versions {
            exit::print(&format!("--- {version}\n"));
            let captured = File::open(directory.join(version).join(OUTPUT));
            let _ =
                captured.and_then(|mut captured| io::copy(&mut captured, &mut io::stdout().lock()));
        }
    }
    compare(directory, versions)?;
    let mut failed = Vec::new();
    for (version, status) in versions.iter().zip(&ended) {
        let outcome =
            if status.success() { "passed".to_owned() } else { format!("failed, {status}") };
        exit::print(&format!("{version}: {outcome}\n"));
        if !status.success() {
            failed.push(version.as_str());
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(FatalError::new(
            FAILURE,
            format!("the test suite failed on these versions: {}", failed.join(", ")),
        )),
    }
}

fn run_suite(
    recordings: &Path,
    version: &str,
    setting: &MatrixSetting,
) -> Result<ExitStatus, FatalError> {
    let failed = |what: &Path, error: &io::Error| {
        FatalError::new(FAILURE, format!("{}: {error}", what.display()))
    };
    // Require a new directory, so that recordings of an earlier run are not mixed in.
    let parent = recordings.parent().unwrap_or(recordings);
    let made = fs::create_dir_all(parent).and_then(|()| fs::create_dir(recordings));
    made.map_err(|error| failed(recordings, &error))?;
    let recordings = recordings.canonicalize().map_err(|error| failed(recordings, &error))?;
    let server = TestServer {
        version: version.to_owned(),
        port: setting.port,
        recordings: Some(recordings.clone()),
    };
    let running = ChildServer::start(&server)?;
    let Some((program, arguments)) = setting.command.split_first() else {
        return Err(FatalError::new(FAILURE, "no test suite command was given"));
    };
    let address = format!("mongodb://{}/", running.address());
    let mut suite = Command::new(program);
    suite.args(arguments).envs(server.variables()).envs(URI_VARIABLES.map(|name| (name, &address)));
    if setting.concurrent {
        let output = recordings.join(OUTPUT);
        let to_file = || -> io::Result<(File, File)> {
            let file = File::create(&output)?;
            Ok((file.try_clone()?, file))
        };
        let (output, errors) = to_file().map_err(|error| failed(&output, &error))?;
        suite.stdin(Stdio::null()).stdout(output).stderr(errors);
    } else {
        exit::print(&format!("--- {version}\n"));
    }
    suite.status().map_err(|error| failed(Path::new(program), &error))
}

/// Replays each version's recording against that version and against `versions[0]`, and reports
/// differing replies. Recordings cannot be compared directly, because ids and timestamps differ
/// between runs.
fn compare(directory: &Path, versions: &[String]) -> Result<(), FatalError> {
    let Some((first, others)) = versions.split_first() else { return Ok(()) };
    for version in others {
        let recordings = directory.join(version);
        let found = files::recordings_in(&recordings);
        let found = found.map_err(|error| FatalError::new(FAILURE, error.to_string()))?;
        for path in found {
            lint::compare(&path, first, std::slice::from_ref(version))?;
        }
    }
    Ok(())
}
