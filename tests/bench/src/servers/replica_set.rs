//! The replica set under test: several server processes on one machine.

use super::instance::{ServerInstance, ServerLaunch};
use crate::client::BenchClient;
use quire_bson::{Document, doc};
use quire_harness::{SET_NAME, TestFailure, TestResult};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// A long election timeout, so that a busy machine does not trigger elections.
const ELECTION_TIMEOUT_MILLIS: i32 = 10_000;

pub(crate) struct Members {
    members: Vec<ServerInstance>,
}

impl Members {
    pub(crate) fn start(
        launch: &ServerLaunch,
        parent: &Path,
        name: &str,
        count: usize,
    ) -> TestResult<Members> {
        let launch = launch.with(&["--replSet", SET_NAME]);
        let start = |place| ServerInstance::start(&launch, parent, &format!("{name}{place}"));
        let members = Members { members: (0..count).map(start).collect::<TestResult<_>>()? };
        members.initiate()?;
        Ok(members)
    }

    pub(crate) fn process_ids(&self) -> Vec<u32> {
        self.members.iter().map(ServerInstance::process_id).collect()
    }

    pub(crate) fn primary(&self) -> TestResult<SocketAddr> {
        for member in &self.members {
            let hello = admin_command(member, doc! { "hello": 1 })?;
            if hello.get_bool("isWritablePrimary").unwrap_or(false) {
                return Ok(member.address);
            }
        }
        Err(TestFailure::new("the replica set has no primary"))
    }

    fn initiate(&self) -> TestResult<()> {
        let Some(first) = self.members.first() else { return Ok(()) };
        let members: Vec<Document> = (0..)
            .zip(&self.members)
            .map(|(id, member): (i32, _)| doc! { "_id": id, "host": member.address.to_string() })
            .collect();
        let settings = doc! { "electionTimeoutMillis": ELECTION_TIMEOUT_MILLIS };
        let config = doc! { "_id": SET_NAME, "members": members, "settings": settings };
        admin_command(first, doc! { "replSetInitiate": config })?;
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        while !self.is_healthy()? {
            if Instant::now() > deadline {
                return Err(TestFailure::new(
                    "timed out waiting for the replica set to become healthy",
                ));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    }

    fn is_healthy(&self) -> TestResult<bool> {
        let mut primaries = 0;
        for member in &self.members {
            let hello = admin_command(member, doc! { "hello": 1 })?;
            let is = |field| hello.get_bool(field).unwrap_or(false);
            if !is("isWritablePrimary") && !is("secondary") {
                return Ok(false);
            }
            primaries += usize::from(is("isWritablePrimary"));
            let status = admin_command(member, doc! { "replSetGetStatus": 1 })?;
            // Quire adds the members to the Raft configuration one by one.
            let voters = status.get_document("quire").and_then(|own| own.get_array("voters"));
            if voters.is_ok_and(|voters| voters.len() != self.members.len()) {
                return Ok(false);
            }
        }
        Ok(primaries == 1)
    }
}

fn admin_command(member: &ServerInstance, command: Document) -> TestResult<Document> {
    BenchClient::connect(member.address)?.command("admin", command)
}
