//! Index build commit quorums (`commitQuorum`): the members that must have an index before
//! `createIndexes` returns.
//!
//! Members build an index as they apply its log entries, so the quorum is awaited after the last
//! entry, like a write concern.

use parking_lot::Mutex;
use quire_bson::RawValue;
use quire_documents::Namespace;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, Signal, race};
use quire_replset::write_concern::{W, WriteConcern};
use quire_replset::{ReplicaSet, ReplicaSetConfig};
use std::collections::BTreeSet;

/// The members that an index build waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitQuorum(WriteConcern);

/// The commit quorums of the index builds in progress.
#[derive(Debug, Default)]
pub struct CommitQuorums {
    running: Mutex<Vec<Running>>,
    changed: Signal,
}

#[derive(Debug)]
struct Running {
    collection: Namespace,
    indexes: Vec<String>,
    /// The build's commit quorum, or `None` if the build does not wait for other members.
    quorum: Option<CommitQuorum>,
}

/// Registers an index build's commit quorum until dropped.
pub struct BuildCommitQuorum<'a> {
    quorums: &'a CommitQuorums,
    collection: &'a Namespace,
    first: String,
}

impl CommitQuorums {
    pub fn begin<'a>(
        &'a self,
        collection: &'a Namespace,
        indexes: Vec<String>,
        quorum: Option<CommitQuorum>,
    ) -> BuildCommitQuorum<'a> {
        let first = indexes.first().cloned().unwrap_or_default();
        self.running.lock().push(Running { collection: collection.clone(), indexes, quorum });
        BuildCommitQuorum { quorums: self, collection, first }
    }

    /// Changes an index build's commit quorum. Returns false unless one running build includes all
    /// the indexes in `names`.
    pub fn set(
        &self,
        collection: &Namespace,
        names: &BTreeSet<&str>,
        quorum: &CommitQuorum,
    ) -> bool {
        let matches_build = |running: &&mut Running| {
            running.collection == *collection
                && !names.is_empty()
                && names.iter().all(|name| running.indexes.iter().any(|own| own == name))
        };
        if let Some(running) = self.running.lock().iter_mut().find(matches_build) {
            running.quorum = Some(quorum.clone());
        } else {
            return false;
        }
        self.changed.notify();
        true
    }
}

impl BuildCommitQuorum<'_> {
    fn position(&self, running: &[Running]) -> Option<usize> {
        let own = |one: &Running| {
            one.collection == *self.collection && one.indexes.first() == Some(&self.first)
        };
        running.iter().position(own)
    }

    /// Waits until the members of the commit quorum have replicated everything that this member has
    /// applied. `setIndexCommitQuorum` may change the quorum during the wait.
    pub async fn wait(&self, set: Option<&ReplicaSet>) -> Result<()> {
        loop {
            let generation = self.quorums.changed.generation();
            let quorum = {
                let running = self.quorums.running.lock();
                self.position(&running).and_then(|at| running.get(at)?.quorum.clone())
            };
            let Some(quorum) = quorum else { return Ok(()) };
            match race(quorum.wait(set), self.quorums.changed.changed_since(generation)).await {
                Either::First(waited) => return waited,
                Either::Second(()) => {}
            }
        }
    }
}

impl Drop for BuildCommitQuorum<'_> {
    fn drop(&mut self) {
        let mut running = self.quorums.running.lock();
        if let Some(own) = self.position(&running) {
            running.swap_remove(own);
        }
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
