//! Speaking to one member of the set, whatever the others say.
//!
//! Owns direct connections of the harness itself. They go to the node's own port, past its proxy: the
//! harness sees what is there even while nobody else can.

use crate::security::ClusterSecurity;
use mongodb::Client;
use mongodb::bson::{Document, doc};
use mongodb::error::ErrorKind;
use mongodb::options::{ClientOptions, ServerAddress};
use quire_tests::{TestFailure, TestResult};
use std::time::Duration;

/// How long one command may take.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) struct ClusterMember {
    client: Client,
    port: u16,
}

/// How a command was answered.
pub(crate) enum MemberAnswer {
    Ok(Document),
    /// With code and message.
    Refused(i32, String),
}

/// What a member says of itself.
#[derive(Clone, Debug)]
pub(crate) struct MemberHello {
    pub(crate) primary: bool,
    pub(crate) secondary: bool,
    /// Which of two that take themselves for the primary is the newer one.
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
        let client =
            Client::with_options(options).map_err(TestFailure::during("a direct client"))?;
        Ok(ClusterMember { client, port })
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Runs a command that is answered, by whatever.
    pub(crate) async fn answer(
        &self,
        database: &str,
        command: Document,
    ) -> TestResult<MemberAnswer> {
        let name = command.keys().next().cloned().unwrap_or_default();
        let failed = |error: &dyn std::fmt::Display| {
            TestFailure::new(format!("{name} on port {}: {error}", self.port))
        };
        let database = self.client.database(database);
        let running = database.run_command(command);
        match tokio::time::timeout(PATIENCE, running).await {
            Ok(Ok(reply)) => Ok(MemberAnswer::Ok(reply)),
            Ok(Err(error)) => match error.kind.as_ref() {
                ErrorKind::Command(refusal) => {
                    Ok(MemberAnswer::Refused(refusal.code, refusal.message.clone()))
                }
                _ => Err(failed(&error)),
            },
            Err(elapsed) => Err(failed(&elapsed)),
        }
    }

    /// Runs a command that must succeed.
    pub(crate) async fn run(&self, database: &str, command: Document) -> TestResult<Document> {
        let name = command.keys().next().cloned().unwrap_or_default();
        match self.answer(database, command).await? {
            MemberAnswer::Ok(reply) => Ok(reply),
            MemberAnswer::Refused(code, message) => {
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
    /// Larger for a later election.
    pub(crate) fn election(&self) -> [u8; 12] {
        self.election.unwrap_or_default()
    }
}
