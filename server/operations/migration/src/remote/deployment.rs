//! Detects the topology and version of a MongoDB deployment.

use super::Remote;
use crate::error::{is_transient, malformed};
use quire_bson::doc;
use quire_errors::Result;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeploymentKind {
    Standalone,
    ReplicaSet,
    Sharded,
}

/// A MongoDB release series, such as 6.0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SourceVersion {
    pub(crate) major: u32,
    pub(crate) minor: u32,
}

impl SourceVersion {
    pub(crate) const fn new(major: u32, minor: u32) -> SourceVersion {
        SourceVersion { major, minor }
    }

    fn parse(text: &str) -> Option<SourceVersion> {
        let mut numbers = text.split('.').filter_map(|part| part.parse().ok());
        let major = numbers.next()?;
        let minor = numbers.next()?;
        Some(SourceVersion { major, minor })
    }
}

/// The topology and version of a MongoDB deployment.
#[derive(Clone, Copy)]
pub(crate) struct Deployment {
    pub(crate) topology: DeploymentKind,
    /// The feature compatibility version or, if that is unavailable, the server binary's version.
    pub(crate) version: SourceVersion,
}

impl Deployment {
    pub(crate) fn is_standalone(self) -> bool {
        self.topology == DeploymentKind::Standalone
    }

    pub(crate) fn is_sharded(self) -> bool {
        self.topology == DeploymentKind::Sharded
    }

    /// Returns whether MongoDB has `setUserWriteBlockMode`, which makes it reject client writes.
    pub(crate) fn has_write_block(self) -> bool {
        self.version >= SourceVersion::new(6, 0)
    }

    /// Returns whether the oplog records the documents that a full capped collection evicts.
    pub(crate) fn logs_capped_evictions(self) -> bool {
        self.version >= SourceVersion::new(5, 0)
    }
}

impl Remote {
    /// Asks MongoDB for its topology and version.
    pub(crate) async fn deployment(&self) -> Result<Deployment> {
        let hello = self.hello().await?;
        let topology = match hello.get_str("msg") {
            Ok("isdbgrid") => DeploymentKind::Sharded,
            _ if hello.contains_key("setName") => DeploymentKind::ReplicaSet,
            _ => DeploymentKind::Standalone,
        };

        let version = self.version(topology).await?;
        Ok(Deployment { topology, version })
    }

    async fn version(&self, topology: DeploymentKind) -> Result<SourceVersion> {
        let command = doc! { "getParameter": 1, "featureCompatibilityVersion": 1 };
        let reported = match self.run("admin", command).await {
            Ok(reply) => {
                reply.get_document("featureCompatibilityVersion").cloned().unwrap_or(reply)
            }
            Err(error) if is_transient(&error) && topology != DeploymentKind::Sharded => {
                return Err(error);
            }
            // Fall back to the binary's version: `mongos` reports no feature compatibility version,
            // and elsewhere the user may not be allowed to read it.
            Err(_) => self.run("admin", doc! { "buildInfo": 1 }).await?,
        };

        let text = reported.get_str("version").unwrap_or_default();
        SourceVersion::parse(text).ok_or_else(|| malformed("version"))
    }
}
