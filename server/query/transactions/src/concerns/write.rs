//! Write concern on a replica set member.
//!
//! Selects the effective write concern before a write, and afterwards waits for any replication
//! that it requires beyond the Raft commit. `wtimeout` also covers the wait for the commit, so a
//! write that does not commit in time gets the same timeout error.

use super::WriteActivity;
use super::defaults::{self, Provenance};
use crate::TransactionManager;
use quire_bson::{DocBuf, doc};
use quire_errors::{Code, CommandError, Result};
use quire_execution::CommitDeadline;
use quire_replset::ReplicaSet;
use quire_replset::write_concern::{WriteConcern, timed_out};
use std::time::Duration;

/// Minimum time that a write may wait for a prerequisite, such as collection creation, regardless
/// of `wtimeout`.
const START_WAIT_MIN: Duration = Duration::from_secs(1);

/// The effective write concern and its provenance.
pub(super) struct EffectiveWriteConcern {
    concern: WriteConcern,
    origin: Provenance,
}

/// Completes the client's write concern with defaults. Returns `None` if `w` is missing and the
/// replica set is not initiated.
pub(super) fn choose(
    manager: &TransactionManager,
    set: &ReplicaSet,
    requested: Option<WriteConcern>,
) -> Result<Option<EffectiveWriteConcern>> {
    let partial = match requested {
        Some(concern) if concern.w.is_some() => {
            return Ok(Some(EffectiveWriteConcern { concern, origin: Provenance::Client }));
        }
        partial => partial,
    };
    let Some(detail) = set.bound_config() else { return Ok(None) };
    let (mut concern, origin) = defaults::write_concern(manager, &detail.config)?;
    if let Some(partial) = partial {
        concern.journal = partial.journal;
        concern.timeout_millis = partial.timeout_millis;
    }
    Ok(Some(EffectiveWriteConcern { concern, origin }))
}

impl EffectiveWriteConcern {
    /// Returns the commit deadline derived from `wtimeout`.
    pub(super) fn deadline(&self, manager: &TransactionManager) -> CommitDeadline {
        let millis = u64::from(self.concern.timeout_millis);
        if millis == 0 {
            return CommitDeadline::unlimited();
        }
        let host = manager.host.clone();
        let timer = Box::new(move |limit| host.sleep(limit));
        CommitDeadline::of(Duration::from_millis(millis), timer)
            .with_prerequisite_timeout(START_WAIT_MIN)
    }

    /// Returns whether the write concern needs checking after the Raft commit: it has a `wtimeout`,
    /// or requires more than the commit guarantees.
    pub(super) fn needs_more_than_commit(&self, set: &ReplicaSet) -> bool {
        self.concern.timeout_millis > 0 || !set.is_satisfied_by_commit(&self.concern)
    }

    /// Waits until the write concern is satisfied.
    pub(super) async fn wait(
        &self,
        set: &ReplicaSet,
        deadline: &CommitDeadline,
        activity: WriteActivity,
    ) -> Result<()> {
        if set.is_satisfied_by_commit(&self.concern) && !deadline.has_expired() {
            return Ok(());
        }
        let Some(detail) = set.bound_config() else { return Ok(()) };
        let waited = match self.concern.check_satisfiable(&detail.config) {
            Ok(()) if deadline.has_expired() => Err(timed_out()),
            Ok(()) => self.await_members(set, deadline, activity).await,
            Err(error) => Err(error),
        };
        waited.map_err(|error| self.with_err_info(error))
    }

    async fn await_members(
        &self,
        set: &ReplicaSet,
        deadline: &CommitDeadline,
        activity: WriteActivity,
    ) -> Result<()> {
        // A commit proves that the command read current data. Without one, a result such as "no match"
        // or "duplicate key" could come from a deposed primary.
        if activity != WriteActivity::Writes {
            deadline.wait(set.confirm_primary()).await.ok_or_else(timed_out)??;
        }

        if activity == WriteActivity::InvalidRequest {
            return Ok(());
        }
        set.await_replication(&self.concern, deadline.left()).await
    }

    /// Attaches the write concern and its provenance to an error as `errInfo`.
    fn with_err_info(&self, error: CommandError) -> CommandError {
        let mut shown = self.concern.to_document();
        shown.insert("provenance", self.origin.provenance());
        let timed_out = error.code() == Code::WriteConcernFailed;
        let info = match timed_out {
            true => doc! { "wtimeout": true, "writeConcern": shown },
            false => doc! { "writeConcern": shown },
        };
        error.with_extra(DocBuf::from(&doc! { "errInfo": info }).into_bytes())
    }
}
