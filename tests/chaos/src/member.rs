//! The harness's direct connection to one replica set member.
//!
//! It bypasses the proxy, so the harness can inspect a partitioned node.

use crate::security::ClusterSecurity;
use mongodb::Client;
use mongodb::bson::{Document, doc};
use mongodb::error::ErrorKind;
use mongodb::options::{ClientOptions, ServerAddress};
use quire_harness::{TestFailure, TestResult};
use std::time::Duration;

/// Timeout for one command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) struct ClusterMember {
    client: Client,
    port: u16,
}

pub(crate) enum MemberCommandResult {
    Ok(Document),
    Rejected(i32, String),
}

#[derive(Clone, Debug)]
pub(crate) struct MemberHello {
    pub(crate) primary: bool,
    pub(crate) secondary: bool,
    /// The `electionId`. If two members claim to be primary, the higher id is newer.
    election: Option<[u8; 12]>,
}

pub(crate) fn address(port: u16) -> ServerAddress {
    ServerAddress::Tcp { host: "127.0.0.1".to_owned(), port: Some(port) }
}

impl ClusterMember {
    pub(crate) fn at(port: u16, security: Option<&ClusterSecurity>) -> TestResult<ClusterMember> {
        let mut options = ClientOptions::builder()
            .hosts(vec![address(port)])
            .direct_connection(true)
            .retry_writes(false)
            .retry_reads(false)
            .connect_timeout(Duration::from_secs(2))
            .server_selection_timeout(Duration::from_secs(2))
            .build();
        if let Some(security) = security {
            security.configure_harness(&mut options);
        }
        let client = Client::with_options(options)
            .map_err(TestFailure::during("creating a direct client"))?;
        Ok(ClusterMember { client, port })
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Runs a command and returns its reply or command error. Fails only on a network error or
    /// timeout.
    pub(crate) async fn try_run(
        &self,
        database: &str,
        command: Document,
    ) -> TestResult<MemberCommandResult> {
        let name = command.keys().next().cloned().unwrap_or_default();
        let failed = |error: &dyn std::fmt::Display| {
            TestFailure::new(format!("{name} on port {}: {error}", self.port))
        };
        let database = self.client.database(database);
        let running = database.run_command(command);
        match tokio::time::timeout(COMMAND_TIMEOUT, running).await {
            Ok(Ok(reply)) => Ok(MemberCommandResult::Ok(reply)),
            Ok(Err(error)) => match error.kind.as_ref() {
                ErrorKind::Command(rejection) => {
                    Ok(MemberCommandResult::Rejected(rejection.code, rejection.message.clone()))
                }
                _ => Err(failed(&error)),
            },
            Err(elapsed) => Err(failed(&elapsed)),
        }
    }

    pub(crate) async fn run(&self, database: &str, command: Document) -> TestResult<Document> {
        let name = command.keys().next().cloned().unwrap_or_default();
        match self.try_run(database, command).await? {
            MemberCommandResult::Ok(reply) => Ok(reply),
            MemberCommandResult::Rejected(code, message) => {
                Err(TestFailure::new(format!("{name} on port {}: {code} {message}", self.port)))
            }
        }
    }

    pub(crate) async fn hello(&self) -> TestResult<MemberHello> {
        let reply = self.run("admin", doc! { "hello": 1 }).await?;
        Ok(MemberHello {
            primary: reply.get_bool("isWritablePrimary").unwrap_or(false),
            secondary: reply.get_bool("secondary").unwrap_or(false),
            election: reply.get_object_id("electionId").ok().map(|id| id.bytes()),
        })
    }
}

impl MemberHello {
    /// Returns the election id, which is larger for a later election.
    pub(crate) fn election(&self) -> [u8; 12] {
        self.election.unwrap_or_default()
    }
}
