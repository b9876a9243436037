//! The service's status, its log messages, and requests for a base backup. Nothing here blocks.

use super::BackupService;
use crate::{BackupError, BackupResult, BackupSummary, RestorePoint, format_millis};
use quire_log::{LogIndex, StateMachine};
use std::sync::{Arc, OnceLock};

/// The status is logged when it changes, and at these intervals.
const HEALTHY_REPORT_MILLIS: u64 = 600_000;
const FAILING_REPORT_MILLIS: u64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupState {
    /// Waiting for the previous writer's lease to end, or for a base backup.
    Starting,
    Archiving,
    /// Another member is responsible for the backup.
    Standby,
    Failing,
    /// The destination belongs to another cluster.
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

#[derive(Clone, Debug)]
pub struct BackupStatus {
    pub state: BackupState,
    pub error: Option<BackupError>,
    /// An upper bound on the age of the oldest applied write that is not archived.
    pub lag_millis: i64,
    /// The last archived entry, if known.
    pub archived: Option<LogIndex>,
    /// Includes a gap that has not ended yet.
    pub gaps: usize,
    pub summary: BackupSummary,
}

type BaseOutcome = Arc<OnceLock<BackupResult<RestorePoint>>>;

#[derive(Default)]
pub(super) struct BaseRequest {
    pub(super) takes_over: bool,
    outcome: BaseOutcome,
}

#[derive(Default)]
pub(super) struct ServiceProgress {
    /// The outcome of the last call of `archive`.
    archived: Option<BackupResult<()>>,
    is_leader: bool,
    maintenance_error: Option<BackupError>,
    started_millis: i64,
    /// When all applied entries were last known to be archived.
    caught_up_millis: i64,
    /// A request first waits for `archive` to claim the destination, and then for `maintain`.
    new_request: Option<BaseRequest>,
    accepted_request: Option<BaseRequest>,
    reported: Option<(i64, BackupStatus)>,
}

impl ServiceProgress {
    pub(super) fn new(started_millis: i64) -> ServiceProgress {
        ServiceProgress { started_millis, ..ServiceProgress::default() }
    }

    fn conflict(&self) -> Option<BackupError> {
        self.archived.clone()?.err().filter(|error| matches!(error, BackupError::Conflict(_)))
    }

    pub(super) fn take_request(&mut self) -> Option<BaseRequest> {
        self.new_request.take_if(|_| self.accepted_request.is_none())
    }

    /// Returns `None` if maintenance must not run, and otherwise the waiting request, if any.
    pub(super) fn begin_maintenance(&mut self) -> Option<Option<BaseRequest>> {
        let is_active = self.is_leader && matches!(self.archived, Some(Ok(())));
        (is_active || self.accepted_request.is_some()).then(|| self.accepted_request.take())
    }
}

impl BackupService {
    /// Requests a base backup, and returns a cell that receives its outcome. Concurrent requests
    /// share one backup. With `takes_over`, another cluster's claim on the destination is overridden.
    pub fn request_base(&self, takes_over: bool) -> Arc<OnceLock<BackupResult<RestorePoint>>> {
        let mut progress = self.progress.lock();
        let request = progress.new_request.get_or_insert_default();
        request.takes_over |= takes_over;
        request.outcome.clone()
    }

    /// Returns whether a request is waiting for the next call of `archive`.
    pub fn has_request(&self) -> bool {
        let progress = self.progress.lock();
        progress.new_request.is_some() && progress.accepted_request.is_none()
    }

    pub fn status(&self) -> BackupStatus {
        let progress = self.progress.lock();
        let is_emptied = matches!(progress.archived, Some(Err(BackupError::NoBackup)));
        let is_own = !is_emptied && progress.conflict().is_none();
        let manifest = self.repository.cached_manifest().filter(|_| is_own);
        let head = manifest.as_ref().and_then(|it| it.timelines.last()).map(|it| it.head);
        let is_current = manifest.as_ref().is_some_and(|it| it.current_base().is_some())
            && head.is_some_and(|head| head.index + 1 >= self.source.log.first_index().0);
        let is_listed =
            manifest.as_ref().is_some_and(|it| it.writer.members.contains(&self.source.node));
        let error = match &progress.archived {
            None | Some(Err(BackupError::NotWriter | BackupError::NoBackup)) => None,
            Some(Err(error)) => Some(error.clone()),
            Some(Ok(())) => progress.maintenance_error.clone(),
        };
        let state = match (&error, &progress.archived) {
            (Some(BackupError::Conflict(_)), _) => BackupState::Conflict,
            (Some(_), _) => BackupState::Failing,
            (None, Some(Ok(()))) if is_current => BackupState::Archiving,
            (None, Some(_)) if is_current && is_listed && !progress.is_leader => {
                BackupState::Standby
            }
            (None, _) => BackupState::Starting,
        };
        let lag_millis = match head {
            Some(head) if head.index >= self.source.documents.applied().index.0 => 0,
            Some(head) => {
                self.now().saturating_sub(head.point.millis.max(progress.caught_up_millis))
            }
            None => self.now().saturating_sub(progress.started_millis),
        };
        let summary = manifest.map(|manifest| manifest.summary()).unwrap_or_default();
        let gaps = summary.ranges.len().saturating_sub(usize::from(is_current));
        let archived = head.map(|head| LogIndex(head.index));
        BackupStatus { state, error, lag_millis: lag_millis.max(0), archived, gaps, summary }
    }

    pub(super) fn note_archived(
        &self,
        outcome: BackupResult<()>,
        is_leader: bool,
        (started, applied): (i64, LogIndex),
        request: Option<BaseRequest>,
    ) {
        let mut progress = self.progress.lock();
        match (request, &outcome) {
            (Some(request), Ok(())) => progress.accepted_request = Some(request),
            (Some(request), Err(error)) => _ = request.outcome.set(Err(error.clone())),
            (None, _) => {}
        }
        (progress.archived, progress.is_leader) = (Some(outcome), is_leader);
        drop(progress);
        let status = self.status();
        let mut progress = self.progress.lock();
        if status.archived >= Some(applied) {
            progress.caught_up_millis = started;
        }
        let interval =
            if status.error.is_some() { FAILING_REPORT_MILLIS } else { HEALTHY_REPORT_MILLIS };
        let is_known = progress.reported.as_ref().is_some_and(|(millis, old)| {
            millis.abs_diff(started) < interval
                && (old.state, old.gaps) == (status.state, status.gaps)
                && old.summary.damaged == status.summary.damaged
                && old.summary.verification == status.summary.verification
        });
        if !is_known {
            log(&status);
            progress.reported = Some((started, status));
        }
    }

    pub(super) fn note_maintained(
        &self,
        outcome: BackupResult<Option<RestorePoint>>,
        request: Option<BaseRequest>,
    ) {
        let is_expected = |it: &_| matches!(it, BackupError::NotWriter | BackupError::Interrupted);
        self.progress.lock().maintenance_error =
            outcome.clone().err().filter(|it| !is_expected(it));
        if let Some((request, outcome)) = request.zip(outcome.transpose()) {
            _ = request.outcome.set(outcome);
        }
    }
}

fn log(status: &BackupStatus) {
    let summary = &status.summary;
    let verification = summary.verification.as_ref();
    tracing::info!(
        target: "STORAGE",
        id = 7_300_004,
        state = status.state.name(),
        archiveLagMillis = status.lag_millis,
        oldestRestorableTime = summary.ranges.first().map(|it| format_millis(it.from.millis)),
        gaps = status.gaps,
        lastVerification = verification.map(|it| format_millis(it.millis)),
        verificationError = verification.and_then(|it| it.error.as_deref()),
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
