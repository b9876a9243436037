//! The replica set's backup directory: its outages, and the final verification and restore.

use crate::member::ClusterMember;
use mongodb::bson::{Timestamp, doc};
use quire_harness::{TestFailure, TestResult};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const KEY: &str = "the key that encrypts the backup of the chaos set";

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(90);

pub(crate) struct ClusterBackup {
    quired: PathBuf,
    /// A symbolic link to the directory, which dangles during an outage. A member that starts
    /// during an outage therefore cannot create an empty directory in its place.
    url: PathBuf,
    key_flag: Option<String>,
}

impl ClusterBackup {
    pub(crate) fn new(quired: &Path, parent: &Path, encrypted: bool) -> TestResult<ClusterBackup> {
        let (url, key_file) = (parent.join("backup"), parent.join("backup.key"));
        fs::create_dir(url.with_extension("online"))?;
        std::os::unix::fs::symlink("backup.online", &url)?;
        fs::write(&key_file, KEY)?;
        fs::set_permissions(&key_file, Permissions::from_mode(0o400))?;
        let key_flag = encrypted.then(|| format!("--backupKeyFile={}", key_file.display()));
        Ok(ClusterBackup { quired: quired.to_owned(), url, key_flag })
    }

    pub(crate) fn server_flags(&self) -> impl Iterator<Item = String> {
        [format!("--backupUrl={}", self.url.display())].into_iter().chain(self.key_flag.clone())
    }

    /// Replaces the link atomically.
    pub(crate) fn set_reachable(&self, is_reachable: bool) -> TestResult<()> {
        let target = if is_reachable { "backup.online" } else { "backup.offline" };
        let link = self.url.with_extension("next");
        std::os::unix::fs::symlink(target, &link)?;
        Ok(fs::rename(link, &self.url)?)
    }

    /// Checks that the backup catches up, passes verification, and restores the primary's state.
    pub(crate) async fn check(&self, primary: &ClusterMember) -> TestResult<()> {
        // The current time is not restorable until a base backup has ended the last gap.
        wait_until_archived(primary, Timestamp { time: 0, increment: 0 }).await?;
        let state = primary.run("admin", doc! { "quireStateHash": 1 }).await?;
        let (Ok(hash), Ok(at)) = (state.get_str("hash"), state.get_timestamp("at")) else {
            return Err(TestFailure::new(format!("unexpected reply to quireStateHash: {state}")));
        };
        wait_until_archived(primary, at).await?;
        let (url, to) = (self.url.to_string_lossy(), format!("{}:{}", at.time, at.increment));
        self.run(&["backup", "verify", &url])?;
        let data = self.url.with_file_name("restored").display().to_string();
        let output = self.run(&["restore", &url, "--dbpath", &data, "--to", &to, "--stateHash"])?;
        if !output.lines().any(|line| line.strip_prefix("State hash: ") == Some(hash)) {
            return Err(TestFailure::new(format!("expected state hash {hash} at {to}: {output}")));
        }
        Ok(())
    }

    /// Runs a subcommand of `quired`, and returns its standard output.
    fn run(&self, arguments: &[&str]) -> TestResult<String> {
        let output = Command::new(&self.quired).args(arguments).args(&self.key_flag).output()?;
        if !output.status.success() {
            return Err(TestFailure::new(format!("quired {arguments:?} failed: {output:?}")));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

async fn wait_until_archived(member: &ClusterMember, time: Timestamp) -> TestResult<()> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        let status = member.run("admin", doc! { "serverStatus": 1 }).await?;
        let backup = status.get_document("backup").map_err(TestFailure::during("serverStatus"))?;
        if matches!(backup.get_str("state"), Ok("archiving" | "standby"))
            && backup.get_timestamp("latestRestorableClusterTime").is_ok_and(|it| it >= time)
        {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(TestFailure::new(format!("the archive did not catch up: {backup}")));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
