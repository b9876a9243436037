//! Reports the status of the backup, and queues users' requests for a base backup. Nothing in this
//! module waits for the bucket.
//!
//! A request for a base backup passes through three states:
//!
//! 1. **New:** it waits for the next archiving round. Concurrent requests are merged into it.
//! 2. **Accepted:** that round has confirmed that this member is the writer of the backup.
//! 3. **Answered:** maintenance has taken the base backup, or one of the two steps has failed.
//!
//! Requests are merged only in the first state, so a base backup always includes the writes that
//! preceded its request.

use super::BackupService;
use crate::manifest::{ArchivedPosition, Manifest};
use crate::{BackupError, BackupResult, BackupSummary, RestorePoint, format_millis};
use quire_log::LogIndex;
use std::sync::{Arc, OnceLock};

/// The interval at which an unchanged status is logged again while the backup is healthy.
const HEALTHY_LOG_INTERVAL_MILLIS: u64 = 600_000;

/// The interval at which an unchanged status is logged again while the backup is failing.
const FAILING_LOG_INTERVAL_MILLIS: u64 = 60_000;

/// The state of one member's backup service, as shown in `serverStatus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupState {
    /// The service is waiting for a base backup, or for the previous writer's lease to expire.
    Starting,
    /// This member is writing the backup, and the latest archived state can be restored.
    Archiving,
    /// Another member of this replica set is writing the backup.
    Standby,
    /// The last round of log archiving or of maintenance failed.
    Failing,
    /// The backup destination belongs to another cluster, so this one is not backed up.
    Conflict,
}

impl BackupState {
    pub fn name(self) -> &'static str {
        match self {
            BackupState::Starting => "starting",
            BackupState::Archiving => "archiving",
            BackupState::Standby => "standby",
            BackupState::Failing => "failing",
            BackupState::Conflict => "conflict",
        }
    }
}

/// The health and progress of the backup, as seen by one member.
#[derive(Clone, Debug)]
pub struct BackupStatus {
    pub state: BackupState,
    pub error: Option<BackupError>,
    /// The archive lag: an upper bound on the age of the oldest applied write that is not archived.
    pub lag_millis: i64,
    /// The index of the last archived log entry, if it is known.
    pub archived: Option<LogIndex>,
    /// The number of gaps in the backup: periods that cannot be restored. An ongoing gap counts
    /// too.
    pub gaps: usize,
    pub summary: BackupSummary,
}

/// A pending request for a base backup, shared by all clients that are waiting for it.
#[derive(Default)]
pub(super) struct BaseRequest {
    /// Whether to claim the backup destination even if it belongs to another cluster.
    pub takes_over: bool,
    outcome: Arc<OnceLock<BackupResult<RestorePoint>>>,
}

impl BaseRequest {
    /// Delivers the outcome of the base backup to the waiting clients.
    fn answer(self, outcome: BackupResult<RestorePoint>) {
        self.outcome.get_or_init(|| outcome);
    }
}

impl Drop for BaseRequest {
    /// Fails an unanswered request, so that its clients do not wait forever if a round panics.
    fn drop(&mut self) {
        self.outcome.get_or_init(|| Err(BackupError::Interrupted));
    }
}

/// The time, applied index and role of this member at the start of a round of log archiving.
#[derive(Clone, Copy)]
pub(super) struct ArchiveRound {
    pub started_millis: i64,
    pub applied: LogIndex,
    pub is_leader: bool,
}

/// The status that was last written to the server log, kept to avoid repeating it.
struct LoggedStatus {
    millis: i64,
    status: BackupStatus,
}

impl LoggedStatus {
    /// Returns whether `current` should be logged, because it has changed or a reminder is due.
    fn is_outdated(&self, current: &BackupStatus, now_millis: i64) -> bool {
        let interval = match current.error {
            Some(_) => FAILING_LOG_INTERVAL_MILLIS,
            None => HEALTHY_LOG_INTERVAL_MILLIS,
        };

        self.millis.abs_diff(now_millis) >= interval
            || self.status.state != current.state
            || self.status.gaps != current.gaps
            || self.status.summary.damaged != current.summary.damaged
            || self.status.summary.verification != current.summary.verification
    }
}

/// The latest outcomes of log archiving and maintenance, and the pending requests for a base
/// backup.
#[derive(Default)]
pub(super) struct ServiceProgress {
    /// The outcome of the last round of log archiving, or `None` before the first round.
    archive_outcome: Option<BackupResult<()>>,
    /// Whether this member was the leader in the last round of log archiving.
    is_leader: bool,
    maintenance_error: Option<BackupError>,
    /// The Unix time at which the service was created.
    started_millis: i64,
    /// The latest Unix time up to which all applied entries are known to be archived.
    caught_up_millis: i64,
    /// A request for a base backup that waits for this member to be confirmed as the backup's
    /// writer.
    new_request: Option<BaseRequest>,
    /// A request for a base backup that the next round of maintenance will execute.
    accepted_request: Option<BaseRequest>,
    last_logged: Option<LoggedStatus>,
}

impl ServiceProgress {
    pub fn new(started_millis: i64) -> ServiceProgress {
        ServiceProgress { started_millis, ..ServiceProgress::default() }
    }

    /// Dequeues a new request for a base backup, unless an earlier request is still waiting to run.
    pub fn take_new_request(&mut self) -> Option<BaseRequest> {
        if self.accepted_request.is_some() {
            return None;
        }
        self.new_request.take()
    }

    pub fn take_accepted_request(&mut self) -> Option<BaseRequest> {
        self.accepted_request.take()
    }

    /// Returns whether this member is the leader, and its last round of log archiving succeeded.
    pub fn is_archiving_leader(&self) -> bool {
        self.is_leader && matches!(self.archive_outcome, Some(Ok(())))
    }

    /// Returns the error to show in the status. Omits the errors that are normal on a secondary:
    /// not being the backup's writer, and finding no backup yet.
    fn error(&self) -> Option<BackupError> {
        match &self.archive_outcome {
            None | Some(Err(BackupError::NotWriter | BackupError::NoBackup)) => None,
            Some(Err(error)) => Some(error.clone()),
            Some(Ok(())) => self.maintenance_error.clone(),
        }
    }
}

impl BackupService {
    /// Requests a base backup, and returns a cell that will receive the outcome. Concurrent
    /// requests share one base backup. `takes_over` claims the destination even if another cluster
    /// owns it.
    pub fn request_base(&self, takes_over: bool) -> Arc<OnceLock<BackupResult<RestorePoint>>> {
        let mut progress = self.progress.lock();
        let request = progress.new_request.get_or_insert_default();
        request.takes_over |= takes_over;
        request.outcome.clone()
    }

    /// Returns whether a request for a base backup is waiting for the next call of
    /// [`Self::archive`].
    pub fn has_request(&self) -> bool {
        let progress = self.progress.lock();
        progress.new_request.is_some() && progress.accepted_request.is_none()
    }

    /// Returns the error of the last round of log archiving, unless it is normal on a secondary.
    pub(crate) fn archive_outcome(&self) -> BackupResult<()> {
        let progress = self.progress.lock();
        match (&progress.archive_outcome, progress.error()) {
            (Some(Err(_)), Some(error)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the error of the last maintenance, if this member is still responsible for it.
    pub(crate) fn maintenance_outcome(&self) -> BackupResult<()> {
        let progress = self.progress.lock();
        match &progress.maintenance_error {
            Some(error) if progress.is_archiving_leader() => Err(error.clone()),
            _ => Ok(()),
        }
    }

    /// Returns the status of the backup, from the cached manifest and without sending a request.
    pub fn status(&self) -> BackupStatus {
        let progress = self.progress.lock();

        // Ignore the cached manifest if the backup was deleted or belongs to another cluster.
        let cached = match progress.archive_outcome {
            Some(Err(BackupError::NoBackup | BackupError::Conflict(_))) => None,
            _ => self.repository.cached_manifest(),
        };
        let manifest = cached.as_deref();
        let is_continuous = manifest.is_some_and(|manifest| self.is_continuous(manifest));
        let is_listed = manifest.is_some_and(|manifest| self.is_listed_member(manifest));

        let error = progress.error();
        let state = match (&error, &progress.archive_outcome) {
            (Some(BackupError::Conflict(_)), _) => BackupState::Conflict,
            (Some(_), _) => BackupState::Failing,
            (None, Some(Ok(()))) if is_continuous => BackupState::Archiving,
            (None, Some(_)) if is_continuous && is_listed && !progress.is_leader => {
                BackupState::Standby
            }
            (None, _) => BackupState::Starting,
        };

        // A gap follows every restorable range, except for a last range that is still growing.
        let summary = manifest.map(Manifest::summary).unwrap_or_default();
        let gaps = summary.ranges.len().saturating_sub(usize::from(is_continuous));

        let head = manifest.and_then(Manifest::head);
        let lag_millis = self.lag_millis(head, &progress);
        let archived = head.map(|head| LogIndex(head.index));
        BackupStatus { state, error, lag_millis, archived, gaps, summary }
    }

    /// Returns whether the backup can continue without a gap: its latest state is restorable, and
    /// this member's log still has all entries that are not archived yet.
    fn is_continuous(&self, manifest: &Manifest) -> bool {
        manifest.latest_source().is_some_and(|source| {
            let next_to_archive = source.timeline.head.index + 1;
            next_to_archive >= self.source.log.first_index().0
        })
    }

    fn lag_millis(&self, head: Option<ArchivedPosition>, progress: &ServiceProgress) -> i64 {
        let behind_since = match head {
            Some(head) if head.index >= self.applied_index() => return 0,
            Some(head) => head.point.millis.max(progress.caught_up_millis),
            None => progress.started_millis,
        };
        self.now().saturating_sub(behind_since).max(0)
    }

    /// Records the outcome of a round of log archiving. A pending request for a base backup is
    /// passed on to maintenance if the round succeeded, and fails otherwise.
    pub(super) fn record_archive_round(
        &self,
        round: ArchiveRound,
        outcome: BackupResult<()>,
        request: Option<BaseRequest>,
    ) {
        let mut progress = self.progress.lock();
        if let Some(request) = request {
            debug_assert!(progress.accepted_request.is_none());
            match &outcome {
                Ok(()) => progress.accepted_request = Some(request),
                Err(error) => request.answer(Err(error.clone())),
            }
        }
        progress.archive_outcome = Some(outcome);
        progress.is_leader = round.is_leader;
        drop(progress);

        self.refresh_status(round);
    }

    /// Updates the archive lag after a round of log archiving, and logs the status if that is due.
    fn refresh_status(&self, round: ArchiveRound) {
        let status = self.status();
        let millis = round.started_millis;

        let mut progress = self.progress.lock();
        if status.archived.is_some_and(|archived| archived >= round.applied) {
            progress.caught_up_millis = millis;
        }

        if progress.last_logged.as_ref().is_none_or(|logged| logged.is_outdated(&status, millis)) {
            log_status(&status);
            progress.last_logged = Some(LoggedStatus { millis, status });
        }
    }

    /// Records the outcome of a round of maintenance, and answers its request for a base backup, if
    /// any.
    pub(super) fn record_maintenance(
        &self,
        outcome: BackupResult<Option<RestorePoint>>,
        request: Option<BaseRequest>,
    ) {
        // An election or a shutdown interrupts maintenance, but is not a failure of the backup.
        self.progress.lock().maintenance_error = match &outcome {
            Ok(_) | Err(BackupError::NotWriter | BackupError::Interrupted) => None,
            Err(error) => Some(error.clone()),
        };

        let Some(request) = request else { return };
        debug_assert!(!matches!(outcome, Ok(None)), "a requested base backup is never skipped");
        if let Some(base_outcome) = outcome.transpose() {
            request.answer(base_outcome);
        }
    }
}

fn log_status(status: &BackupStatus) {
    let summary = &status.summary;
    let verification = summary.verification.as_ref();
    tracing::info!(
        target: "STORAGE",
        id = 7_300_004,
        state = status.state.name(),
        archiveLagMillis = status.lag_millis,
        oldestRestorableTime = summary.ranges.first().map(|range| format_millis(range.from.millis)),
        gaps = status.gaps,
        lastVerification = verification.map(|verification| format_millis(verification.millis)),
        verificationError = verification.and_then(|verification| verification.error.as_deref()),
        "Backup status"
    );

    if let Some(error) = &status.error {
        tracing::error!(target: "STORAGE", id = 7_300_005, error = %error, "The backup is failing");
    }

    if let Some((object, problem)) = summary.damaged.first_key_value() {
        tracing::error!(
            target: "STORAGE",
            id = 7_300_006,
            object,
            problem,
            damagedObjects = summary.damaged.len(),
            "The backup has missing or corrupt objects"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::{BackupError, BaseRequest};

    #[test]
    fn dropped_request_fails_its_clients() {
        let outcome = BaseRequest::default().outcome.clone();
        assert!(matches!(outcome.get(), Some(Err(BackupError::Interrupted))));
    }
}
