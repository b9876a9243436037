//! A backup destination, and the commands that use it.

use crate::directory;
use quire_bson::{Document, Timestamp, doc};
use quire_harness::{
    Connection, DaemonLaunch, FinishedProcess, HANG_TIMEOUT, S3Server, TestReplicaSet,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tempfile::TempDir;

pub(super) struct TestDestination {
    pub(super) url: String,
    key_file: Option<String>,
    s3: Option<S3Server>,
    files: TempDir,
}

impl TestDestination {
    pub(super) fn directory() -> TestDestination {
        let files = directory();
        let url = files.path().join("backup").display().to_string();
        TestDestination { url, key_file: None, s3: None, files }
    }

    pub(super) fn s3() -> Option<TestDestination> {
        let url = format!("s3://{}/some/prefix", S3Server::BUCKET);
        Some(TestDestination { url, s3: Some(S3Server::start()?), ..TestDestination::directory() })
    }

    pub(super) fn encrypted(self) -> TestDestination {
        TestDestination { key_file: Some(self.key("a")), ..self }
    }

    /// Writes a key file, and returns its path.
    pub(super) fn key(&self, letter: &str) -> String {
        let path = self.path(letter);
        std::fs::write(&path, letter.repeat(32)).expect("a key file");
        path.display().to_string()
    }

    /// Returns a path for the test's own files.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    fn environment(&self) -> Vec<(&'static str, String)> {
        self.s3.iter().flat_map(S3Server::environment).collect()
    }

    fn key_flags(&self) -> Vec<&str> {
        self.key_file.iter().flat_map(|file| ["--backupKeyFile", file]).collect()
    }

    pub(super) fn flags(&self) -> Vec<&str> {
        [vec!["--backupUrl", &self.url, "--setParameter=enableTestCommands=1"], self.key_flags()]
            .concat()
    }

    pub(super) fn server(&self, name: &str) -> DaemonLaunch {
        std::fs::create_dir_all(self.path(name)).expect("a data directory");
        DaemonLaunch::on(&self.path(name)).with(&self.flags()).variables(&self.environment())
    }

    pub(super) fn replica_set(&self, count: usize, flags: &[&str]) -> TestReplicaSet {
        let mut set = TestReplicaSet::uninitiated(0, &[]);
        set.set_environment(self.environment());
        (0..count).for_each(|_| _ = set.add_started(&[&self.flags(), flags].concat()));
        set.initiate(|_| ());
        set.wait_for_state(0, "PRIMARY");
        set
    }

    pub(super) fn tool(&self, args: &[&str]) -> DaemonLaunch {
        DaemonLaunch::bare(args)
            .with(&[&self.url])
            .with(&self.key_flags())
            .variables(&self.environment())
    }

    pub(super) fn restore(&self, into: &Path, flags: &[&str]) -> FinishedProcess {
        self.tool(&["restore"]).with(&[Path::new("--dbpath"), into]).with(flags).finish()
    }

    pub(super) fn assert_restores(&self, state: &State) {
        let output =
            succeeded(self.restore(directory().path(), &["--stateHash", "--to", &state.time()]));
        assert!(output.contains(&state.hash), "expected {state:?}: {output}");
    }

    pub(super) fn set_reachable(&self, is_reachable: bool) {
        let (here, away) = (self.path("backup"), self.path("unmounted"));
        match &self.s3 {
            Some(s3) => s3.set_paused(!is_reachable),
            None if is_reachable => std::fs::rename(away, here).expect("a rename"),
            None => std::fs::rename(here, away).expect("a rename"),
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) struct State {
    pub(super) at: Timestamp,
    pub(super) hash: String,
}

impl State {
    pub(super) fn of(client: &mut Connection) -> State {
        let reply = client.ok("admin", doc! { "quireStateHash": 1 });
        let hash = reply.get_str("hash").expect("a hash").to_owned();
        State { at: reply.get_timestamp("at").expect("a cluster time"), hash }
    }

    /// Returns the current state once it is restorable.
    pub(super) fn archived(client: &mut Connection) -> State {
        wait_for_status(client, |status| {
            matches!(status.get_str("state"), Ok("archiving" | "standby"))
        });
        let state = State::of(client);
        wait_for_status(client, |status| {
            status.get_timestamp("latestRestorableClusterTime").is_ok_and(|at| at >= state.at)
        });
        state
    }

    pub(super) fn time(&self) -> String {
        format!("{}:{}", self.at.time, self.at.increment)
    }
}

pub(super) fn wait_for_status(
    client: &mut Connection,
    holds: impl Fn(&Document) -> bool,
) -> Document {
    let started = Instant::now();
    loop {
        let reply = client.ok("admin", doc! { "serverStatus": 1 });
        let status = reply.get_document("backup").expect("a backup section");
        if holds(status) {
            return status.clone();
        }
        assert!(started.elapsed() < HANG_TIMEOUT, "unexpected backup status: {status}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

pub(super) fn wait_for_state(client: &mut Connection, state: &str) -> Document {
    wait_for_status(client, |status| status.get_str("state").is_ok_and(|found| found == state))
}

/// Returns the standard output.
pub(super) fn succeeded(process: FinishedProcess) -> String {
    assert_eq!(process.code, Some(0), "{process:?}");
    process.stdout
}

pub(super) fn assert_fails(process: FinishedProcess, message: &str) {
    assert!(process.code != Some(0) && process.stderr.contains(message), "{message}: {process:?}");
}
