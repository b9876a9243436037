//! Replica set reconfiguration faults: removing a member, raising its priority, and restoring the
//! initial configuration.

use super::{Cluster, HEALTH_TIMEOUT, SET};
use crate::member::MemberCommandResult;
use mongodb::bson::{Document, doc};
use quire_harness::{TestFailure, TestResult};
use std::time::{Duration, Instant};

const PREFERRED_PRIORITY: i32 = 3;

impl Cluster {
    pub(super) async fn initiate(&self) -> TestResult<()> {
        let command = doc! { "replSetInitiate": self.configuration(1, &self.all_members()) };
        self.members[0].run("admin", command).await.map(|_| ())
    }

    /// Removes a node from the replica set. Its process keeps running.
    pub(crate) async fn remove_member(&mut self, node: usize) -> TestResult<()> {
        let mut members = self.all_members();
        members.remove(node);
        self.reconfigure(&members).await
    }

    /// Raises a node's priority, so that it takes over once it has caught up.
    pub(crate) async fn prefer_member(&mut self, node: usize) -> TestResult<()> {
        let mut members = self.all_members();
        members[node].insert("priority", PREFERRED_PRIORITY);
        self.reconfigure(&members).await
    }

    /// Restores the initial replica set configuration. Once this returns, an earlier
    /// reconfiguration whose outcome was unknown can no longer take effect.
    pub(super) async fn restore_members(&mut self) -> TestResult<()> {
        let deadline = Instant::now() + HEALTH_TIMEOUT;
        while self.is_reconfigured {
            match self.reconfigure(&self.all_members()).await {
                Ok(()) => self.is_reconfigured = false,
                Err(failure) if Instant::now() > deadline => {
                    return Err(TestFailure::during("restoring the members")(failure));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
        Ok(())
    }

    async fn reconfigure(&mut self, members: &[Document]) -> TestResult<()> {
        self.is_reconfigured = true;
        let none = || TestFailure::new("there is no primary".to_owned());
        let primary = &self.members[self.current_primary().await.ok_or_else(none)?];
        let reply = primary.run("admin", doc! { "replSetGetConfig": 1 }).await?;
        let version = reply.get_document("config").and_then(|config| config.get_i32("version"));
        let version = version.map_err(TestFailure::during("reading the configuration"))?;
        let configuration = self.configuration(version + 1, members);
        match primary.try_run("admin", doc! { "replSetReconfig": configuration }).await? {
            MemberCommandResult::Ok(_) => Ok(()),
            MemberCommandResult::Rejected(code, message) => {
                Err(TestFailure::new(format!("{code} {message}")))
            }
        }
    }

    fn configuration(&self, version: i32, members: &[Document]) -> Document {
        doc! { "_id": SET, "version": version, "members": members.to_vec() }
    }

    fn all_members(&self) -> Vec<Document> {
        let members = (0..).zip(&self.public_ports);
        let member =
            |(id, port): (i32, &u16)| doc! { "_id": id, "host": format!("127.0.0.1:{port}") };
        members.map(member).collect()
    }
}
