//! Index build commit quorums (`commitQuorum`): the members that must have an index before
//! `createIndexes` returns.
//!
//! Members build an index as they apply its log entries, so the quorum is awaited after the last
//! entry, like a write concern.

use parking_lot::Mutex;
use quire_bson::{RawValue, call_checkpoint_hook};
use quire_documents::Namespace;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, Signal, race};
use quire_replset::write_concern::{W, WriteConcern};
use quire_replset::{ReplicaSet, ReplicaSetConfig};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The members that an index build waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitQuorum(WriteConcern);

/// The commit quorums of the index builds in progress.
#[derive(Debug, Default)]
pub struct CommitQuorums {
    running: Mutex<Vec<Arc<Running>>>,
    changed: Signal,
}

#[derive(Debug)]
struct Running {
    collection: Namespace,
    indexes: Vec<String>,
    /// The build's commit quorum, or `None` if the build does not wait for other members.
    quorum: Mutex<Option<CommitQuorum>>,
}

/// Registers an index build's commit quorum until dropped.
pub struct BuildCommitQuorum<'a> {
    quorums: &'a CommitQuorums,
    build: Arc<Running>,
}

impl CommitQuorums {
    pub fn begin(
        &self,
        collection: &Namespace,
        indexes: Vec<String>,
        quorum: Option<CommitQuorum>,
    ) -> BuildCommitQuorum<'_> {
        let quorum = Mutex::new(quorum);
        let build = Arc::new(Running { collection: collection.clone(), indexes, quorum });
        self.running.lock().push(build.clone());
        BuildCommitQuorum { quorums: self, build }
    }

    /// Changes the commit quorum of each running build that includes all the indexes in `names`. Returns
    /// whether there is one.
    pub fn set(
        &self,
        collection: &Namespace,
        names: &BTreeSet<&str>,
        quorum: &CommitQuorum,
    ) -> bool {
        // The names can be long, so compare them without the lock that all builds share.
        let mut builds = self.running.lock().clone();
        builds.retain(|build| {
            call_checkpoint_hook();
            build.collection == *collection
                && !names.is_empty()
                && names.iter().all(|name| build.indexes.iter().any(|own| own == name))
        });

        for build in &builds {
            *build.quorum.lock() = Some(quorum.clone());
        }
        self.changed.notify();
        !builds.is_empty()
    }
}

impl BuildCommitQuorum<'_> {
    /// Waits until the members of the commit quorum have replicated everything that this member has
    /// applied. `setIndexCommitQuorum` may change the quorum during the wait.
    pub async fn wait(&self, set: Option<&ReplicaSet>) -> Result<()> {
        loop {
            let generation = self.quorums.changed.generation();
            let Some(quorum) = self.build.quorum.lock().clone() else { return Ok(()) };
            match race(quorum.wait(set), self.quorums.changed.changed_since(generation)).await {
                Either::First(waited) => return waited,
                Either::Second(()) => {}
            }
        }
    }
}

impl Drop for BuildCommitQuorum<'_> {
    fn drop(&mut self) {
        self.quorums.running.lock().retain(|build| !Arc::ptr_eq(build, &self.build));
    }
}

/// The commit quorum of all data-bearing voting members.
const ALL_VOTERS: &str = "votingMembers";

impl CommitQuorum {
    /// Parses and validates a `commitQuorum` argument. A standalone server rejects it.
    pub fn read(
        set: Option<&ReplicaSet>,
        value: Option<RawValue<'_>>,
    ) -> Result<Option<CommitQuorum>> {
        let Some(value) = value else { return Ok(None) };
        let Some(set) = set else {
            return Err(CommandError::bad_value("Standalones can't specify commitQuorum"));
        };
        let detail = set.local_status().bound_config;
        let detail = detail.ok_or_else(quire_replset::status::not_initialized)?;
        let w = members(value, &detail.config)?;
        let concern = WriteConcern { w: Some(w), ..WriteConcern::default() };
        match concern.check_satisfiable(&detail.config) {
            Ok(()) => Ok(Some(CommitQuorum(concern))),
            Err(error) => Err(CommandError::new(
                Code::UnsatisfiableCommitQuorum,
                format!(
                    "Commit quorum cannot be satisfied with the current replica set \
                     configuration: {}",
                    error.message()
                ),
            )),
        }
    }

    /// Waits until the quorum has replicated everything applied locally.
    pub async fn wait(&self, set: Option<&ReplicaSet>) -> Result<()> {
        match set {
            Some(set) => set.await_replication(&self.0, None).await,
            None => Ok(()),
        }
    }
}

fn members(value: RawValue<'_>, config: &ReplicaSetConfig) -> Result<W> {
    if value.as_str() == Some(ALL_VOTERS) {
        let all = u32::try_from(config.writable_voter_count()).unwrap_or(u32::MAX);
        return Ok(W::Count(all));
    }
    let document = quire_bson::DocBuf::from(&quire_bson::doc! { "w": value.to_bson() });
    let is_allowed = value.is_number() || value.as_str().is_some();
    match WriteConcern::parse(document.as_raw()).map(|concern| concern.w) {
        Ok(Some(w)) if is_allowed => Ok(w),
        _ => Err(CommandError::failed_to_parse(format!(
            "commitQuorum has to be a non-negative number, \"majority\", \"{ALL_VOTERS}\" or a \
             write concern mode; found: {}",
            quire_bson::shell_value(value)
        ))),
    }
}
