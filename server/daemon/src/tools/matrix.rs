//! `quired matrix`: a test suite against one version after another, or against all at once.
//!
//! Owns how the suite finds its server, and where its questions are kept meanwhile. A suite that starts servers itself
//! need not be told: whatever starts this program with the suite's environment gets the version, and is recorded.

use super::{files, lint, own_server::OwnServer, versions};
use crate::process::exit::{self, FatalError};
use quire_config::exit::{ABRUPT, FAILURE};
use quire_config::{MatrixSetting, TestServer};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

/// The variables in which suites look for their server.
const ADDRESSES: [&str; 3] = ["MONGODB_URI", "MONGO_URI", "MONGO_URL"];

/// What a suite said that ran beside others.
const OUTPUT: &str = "output.txt";

pub(super) fn run(setting: &MatrixSetting) -> Result<(), FatalError> {
    let versions = versions::known(&setting.versions)?;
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
    let ended: Vec<Result<ExitStatus, FatalError>> = match setting.at_once {
        false => versions.iter().map(run).collect(),
        true => std::thread::scope(|scope| {
            let runs: Vec<_> =
                versions.iter().map(|version| scope.spawn(move || run(version))).collect();
            let gave_up = |_| Err(FatalError::new(ABRUPT, "a run gave up"));
            runs.into_iter().map(|run| run.join().unwrap_or_else(gave_up)).collect()
        }),
    };
    let ended = ended.into_iter().collect::<Result<Vec<ExitStatus>, FatalError>>()?;
    if setting.at_once {
        for version in versions {
            exit::print(&format!("--- {version}\n"));
            let told = File::open(directory.join(version).join(OUTPUT));
            let _ = told.and_then(|mut told| io::copy(&mut told, &mut io::stdout().lock()));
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
        false => {
            Err(FatalError::new(FAILURE, format!("the suite fails with {}", failed.join(", "))))
        }
    }
}

/// Runs the suite against a server of this version, and gives how it ended.
fn run_suite(
    recordings: &Path,
    version: &str,
    setting: &MatrixSetting,
) -> Result<ExitStatus, FatalError> {
    let failed = |what: &Path, error: &io::Error| {
        FatalError::new(FAILURE, format!("{}: {error}", what.display()))
    };
    // What another run has left there would be taken for this one's.
    let parent = recordings.parent().unwrap_or(recordings);
    let made = fs::create_dir_all(parent).and_then(|()| fs::create_dir(recordings));
    made.map_err(|error| failed(recordings, &error))?;
    let recordings = recordings.canonicalize().map_err(|error| failed(recordings, &error))?;
    let server = TestServer {
        version: version.to_owned(),
        port: setting.port,
        recordings: Some(recordings.clone()),
    };
    let running = OwnServer::start(&server)?;
    let Some((program, words)) = setting.command.split_first() else {
        return Err(FatalError::new(FAILURE, "there is no suite"));
    };
    let address = format!("mongodb://{}/", running.address());
    let mut suite = Command::new(program);
    suite.args(words).envs(server.variables()).envs(ADDRESSES.map(|name| (name, &address)));
    if setting.at_once {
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

/// Asks the first version what the suite has asked each other one. That tells more than comparing what two runs asked:
/// a suite makes ids and times anew, and goes other ways where it is answered differently.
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
