//! Runs the job for the migration's current phase on Quire's primary, and handles its failures.
//!
//! | Phase | Writable | Job | Next phase | After a fatal error |
//! |---|---|---|---|---|
//! | `Following` | MongoDB | copy data, apply changes | `CuttingOver`, on request | stop |
//! | `CuttingOver` | MongoDB, until blocked | block and drain MongoDB | `Switched` | `Aborting` |
//! | `Aborting` | MongoDB, once unblocked | unblock MongoDB | `Following` | stop |
//! | `Switched` | Quire | replicate to MongoDB | `CatchingUp`, on request | stop |
//! | `CatchingUp` | Quire | reduce MongoDB's lag | `Returning` | `Switched` |
//! | `Returning` | neither | send the last changes | `Unblocking` | `Switched` |
//! | `Unblocking` | MongoDB, once unblocked | unblock MongoDB | `Returned` | stop |
//! | `Returned` | MongoDB | none | | |
//! | `Finishing` | Quire | delete the migration's metadata | | stop |
//!
//! The operator enters `Finishing` to end or abandon the migration. The copy of a standalone goes
//! directly from `Following` to `Switched`, and relies on the operator to stop MongoDB's writers.
//!
//! **Invariant:** until a live migration is finished, at most one side accepts the applications'
//! writes, and that side has all earlier writes. This assumes that MongoDB stays blocked; see
//! [`crate::cutover`]. Before MongoDB 6.0, the block ends when the operator releases
//! the fsync lock.
//!
//! - Quire's write block is committed in the same log entry as the phase, so they always agree.
//! - Quire first accepts writes in `Switched`, after MongoDB was blocked and drained.
//! - MongoDB is unblocked only in `Aborting`, when Quire has accepted no write, and in
//!   `Unblocking`, when MongoDB has all of Quire's writes. Quire is blocked in both.
//! - A phase is committed before its job acts on MongoDB, so a new primary knows what to complete
//!   or undo. The commit is a compare-and-swap, so an outdated job cannot overwrite a newer state.

use crate::error::{fatal, is_transient};
use crate::follower::SourceFollower;
use crate::local_primary::{Executor, LocalPrimary};
use crate::principals::PrincipalType;
use crate::remote::Remote;
use crate::reverse::ReverseReplicator;
use crate::state::{
    LogPosition, MigrationProgress, MigrationState, Phase, RECOPY_ALL, records_namespace,
};
use crate::{check, cutover, time_series, verify};
use quire_bson::doc;
use quire_errors::{CommandError, Result};
use quire_query::background_job;
use quire_security::secrets::SealedSecret;
use quire_server_state::{Server, write_block};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// How often the primary checks whether the running job must be cancelled.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs the migration's jobs until it ends or this member steps down. After an error, the caller
/// retries. Jobs read the disk synchronously, so the calling thread must be allowed to block.
pub(crate) async fn run(server: &Arc<Server>, execute: Executor) -> Result<()> {
    let local = LocalPrimary::new(server);
    let mut runner = JobRunner { local: local.clone(), execute, connection: None };

    while local.is_primary() {
        // Wait for any writes that the previous job proposed, so that the next job sees them.
        local.sequencer().caught_up().await;
        let Some(state) = MigrationState::read(server)? else { break };

        // The job decodes MongoDB's replies, so it needs the memory limits of a request.
        let job = background_job::run_job(Box::pin(runner.run_job(state.clone())));
        let outcome = tokio::select! {
            biased;
            () = wait_until_superseded(&local, state.version) => Ok(()),
            outcome = job => outcome,
        };

        if let Err(error) = outcome
            && local.is_primary()
        {
            runner.handle_failure(state, error).await?;
        }
    }
    Ok(())
}

/// Waits until this member steps down, or the stored state no longer has the given version.
async fn wait_until_superseded(local: &LocalPrimary, version: i64) {
    while local.is_primary()
        && MigrationState::stored_version(&local.server).is_ok_and(|stored| stored == Some(version))
    {
        sleep(CANCEL_POLL_INTERVAL).await;
    }
}

/// Waits forever. A job with nothing left to do calls this, and the next state change cancels it.
async fn idle<T>() -> T {
    std::future::pending().await
}

/// The resources that consecutive jobs share while this member is the primary.
struct JobRunner {
    local: LocalPrimary,
    execute: Executor,
    /// The connection to MongoDB. It is reused so that a cut-over does not wait for a handshake.
    connection: Option<CachedConnection>,
}

struct CachedConnection {
    uri: SealedSecret,
    remote: Remote,
}

impl JobRunner {
    /// Does the work that the migration's state calls for, then commits the next state.
    async fn run_job(&mut self, state: MigrationState) -> Result<()> {
        let next = match state.phase {
            Phase::Finishing => return self.delete_records().await,
            _ if state.stopped.is_some() => idle().await,
            Phase::Following if !state.is_started => self.initialise(state).await?,
            Phase::Following if !state.recopy.is_empty() => {
                return self.schedule_recopy(state).await;
            }
            Phase::Following => self.follow_or_verify(state).await?,
            Phase::CuttingOver => self.cut_over(state).await?,
            Phase::Aborting => self.unblock_source(state, Phase::Following).await?,
            Phase::Switched if state.cutover.lock && state.may_unlock => {
                self.unlock_source(state).await?
            }
            Phase::Switched => return self.replicate_back(&state).await,
            Phase::CatchingUp => self.reduce_reverse_lag(state).await?,
            Phase::Returning => self.cut_back(state).await?,
            Phase::Unblocking => self.unblock_source(state, Phase::Returned).await?,
            Phase::Returned => idle().await,
        };

        next.commit(&self.local).await
    }

    /// Confirms that the migration will overwrite no collection in Quire, and records Quire's
    /// existing users and roles so that they are preserved.
    async fn initialise(&self, mut state: MigrationState) -> Result<MigrationState> {
        // The `start` command looked for conflicting collections before Quire's writes were
        // blocked. Look again, because a client may have created one in between.
        self.wait_for_client_writes().await;
        let conflicts = check::namespace_conflicts(&self.local, &state.filter);
        if let Some(conflict) = conflicts.last() {
            return Err(fatal(conflict));
        }

        for kind in PrincipalType::ALL {
            let existing = kind.read_local(&self.local)?;
            state.own_principals.extend(existing.keys().map(|id| kind.label(id)));
        }

        state.is_started = true;
        Ok(state)
    }

    /// Moves the operator's `--recopy` requests from the state record to the progress record, where
    /// the copy picks them up.
    async fn schedule_recopy(&self, mut state: MigrationState) -> Result<()> {
        let requested = std::mem::take(&mut state.recopy);

        let mut progress = MigrationProgress::read(&self.local.server)?;
        progress.stale.extend(requested);
        if progress.stale.contains(RECOPY_ALL) {
            progress = MigrationProgress::new(progress.total_bytes, self.local.server.now_millis());
        }

        state.commit_with_progress(&self.local, &progress).await
    }

    /// Runs a verification if the operator requested one. Otherwise replicates from MongoDB until
    /// the job is cancelled.
    async fn follow_or_verify(&mut self, state: MigrationState) -> Result<MigrationState> {
        let source = self.connect(&state).await?;
        let mut follower = SourceFollower::open(&self.local, self.execute, &source, &state).await?;

        let Some(queries) = &state.verifying else {
            follower.follow().await?;
            return idle().await;
        };

        let report = verify::run(&mut follower, queries).await?;
        Ok(MigrationState { verifying: None, verification: Some(report), ..state })
    }

    /// Blocks MongoDB's writes and applies the last of them, so that Quire can take over.
    async fn cut_over(&mut self, mut state: MigrationState) -> Result<MigrationState> {
        let source = self.connect(&state).await?;
        let drain = async {
            let mut follower =
                SourceFollower::open(&self.local, self.execute, &source, &state).await?;
            cutover::block_and_drain(&mut follower).await
        };
        let blocked_at = self.with_deadline(&state, drain).await?;
        state.pause_millis = Some(blocked_at.elapsed().as_millis() as i64);

        let applied = self.local.sequencer().replica().applied();
        state.switched_at = LogPosition { index: applied.index.0, term: applied.term.0, step: 0 };
        state.phase = Phase::Switched;
        Ok(state)
    }

    /// Lets MongoDB accept writes again, and returns the state with the phase set to `next`.
    async fn unblock_source(
        &mut self,
        state: MigrationState,
        next: Phase,
    ) -> Result<MigrationState> {
        let source = self.connect(&state).await?;
        cutover::unblock(&source, &state).await?;

        Ok(MigrationState { phase: next, ..state })
    }

    /// Releases MongoDB's fsync lock after a cut-over, so that reverse replication can write there.
    async fn unlock_source(&mut self, mut state: MigrationState) -> Result<MigrationState> {
        let source = self.connect(&state).await?;
        cutover::discard_writes_and_unlock(&source).await?;

        state.cutover.lock = false;
        Ok(state)
    }

    /// Replicates Quire's writes to MongoDB until the job is cancelled. Idles instead if MongoDB is
    /// locked, or the operator has turned reverse replication off.
    async fn replicate_back(&mut self, state: &MigrationState) -> Result<()> {
        // The copies of MongoDB's time series buckets are only needed until the cut-over.
        self.local.drop_collections(time_series::all_bucket_collections).await?;
        if state.cutover.lock || !state.cutover.keeps_way_back {
            return idle().await;
        }

        let target = self.connect(state).await?;
        let mut replicator = ReverseReplicator::open(&self.local, &target, state).await?;
        replicator.follow().await
    }

    /// Brings MongoDB nearly up to date while Quire still accepts writes, which shortens the write
    /// outage of the return to MongoDB.
    async fn reduce_reverse_lag(&mut self, state: MigrationState) -> Result<MigrationState> {
        let target = self.connect(&state).await?;
        let mut replicator = ReverseReplicator::open(&self.local, &target, &state).await?;

        for _ in 0..cutover::CATCH_UP_ROUNDS_MAX {
            let started = Instant::now();
            replicator.catch_up().await?;
            if started.elapsed() < cutover::CATCH_UP_TIME_TARGET {
                break;
            }
        }

        let cutover_deadline_millis = cutover::new_deadline_millis(&self.local);
        Ok(MigrationState { phase: Phase::Returning, cutover_deadline_millis, ..state })
    }

    /// Sends Quire's last writes to MongoDB. Quire already rejects new writes in this phase.
    async fn cut_back(&mut self, mut state: MigrationState) -> Result<MigrationState> {
        let blocked_at = Instant::now();
        let target = self.connect(&state).await?;

        let drain = async {
            self.wait_for_client_writes().await;
            let mut replicator = ReverseReplicator::open(&self.local, &target, &state).await?;
            replicator.catch_up().await
        };
        self.with_deadline(&state, drain).await?;

        state.phase = Phase::Unblocking;
        state.pause_millis = Some(blocked_at.elapsed().as_millis() as i64);
        Ok(state)
    }

    /// Drops the migration's internal collections. The one with the migration's state goes last, so
    /// that the clean-up is repeated after a crash.
    async fn delete_records(&self) -> Result<()> {
        let records = records_namespace()?;
        self.local.drop_collections(time_series::all_bucket_collections).await?;
        self.local.drop_collections(|catalog| catalog.find(&records).into_iter().collect()).await
    }

    /// Connects to MongoDB, or reuses the last connection if the connection string is unchanged.
    async fn connect(&mut self, state: &MigrationState) -> Result<Remote> {
        if let Some(cached) = &self.connection
            && cached.uri == state.sealed_uri
        {
            return Ok(cached.remote.clone());
        }

        let remote = self.local.connect(&state.source_uri(&self.local.server)?).await?;
        self.connection =
            Some(CachedConnection { uri: state.sealed_uri.clone(), remote: remote.clone() });
        Ok(remote)
    }

    /// Waits for the client writes that were already running when Quire began to reject writes.
    async fn wait_for_client_writes(&self) {
        write_block::drain(&self.local.server, |operation| operation.is_write).await;
    }

    /// Runs `work`, and cancels it with a fatal error when the cut-over's deadline passes.
    async fn with_deadline<T>(
        &self,
        state: &MigrationState,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let timed_out = || fatal("the cut-over timed out");
        let now = self.local.server.now_millis();
        let remaining_millis = u64::try_from(state.cutover_deadline_millis.saturating_sub(now))
            .map_err(|_| timed_out())?;

        tokio::time::timeout(Duration::from_millis(remaining_millis), work)
            .await
            .map_err(|_| timed_out())?
    }

    /// Records a job's error. A transient error leads to a retry, unless a cut-over has passed its
    /// deadline; every other error is treated as fatal.
    async fn handle_failure(&self, state: MigrationState, error: CommandError) -> Result<()> {
        let message = format!("{:.2000}", error.message());
        self.local.sequencer().caught_up().await;

        let has_deadline =
            matches!(state.phase, Phase::CuttingOver | Phase::CatchingUp | Phase::Returning);
        let is_overdue =
            has_deadline && self.local.server.now_millis() > state.cutover_deadline_millis;
        if is_transient(&error) && !is_overdue {
            // The retry needs a new runner and thus a new connection. Once the driver has seen a
            // MongoDB member running outside its replica set, it never uses that member again.
            self.record_retry(message).await?;
            return Err(error);
        }

        tracing::error!(target: "REPL", id = 7_400_002, error = message, "Migration step failed");
        state_after_fatal_error(state, message).commit(&self.local).await
    }

    /// Stores a transient error's message for status reports.
    async fn record_retry(&self, message: String) -> Result<()> {
        let mut progress = MigrationProgress::read(&self.local.server)?;
        if progress.retrying.as_ref() != Some(&message) {
            tracing::info!(
                target: "REPL",
                id = 7_400_001,
                error = message,
                "Migration interrupted; retrying"
            );
            progress.retrying = Some(message);
            progress.commit(&self.local).await?;
        }
        Ok(())
    }
}

/// Returns the state that follows a fatal error: a cut-over is undone, a verification ends with the
/// error as its report, and any other job stops until the operator resumes it.
fn state_after_fatal_error(mut state: MigrationState, message: String) -> MigrationState {
    match state.phase {
        Phase::CuttingOver => {
            state.phase = Phase::Aborting;
            state.cutover_error = Some(message);
        }
        Phase::CatchingUp | Phase::Returning => {
            state.phase = Phase::Switched;
            state.cutover_error = Some(message);
        }
        // End only the verification. If the error came from replication, the next job meets it
        // again and stops the migration.
        _ if state.verifying.is_some() => {
            state.verifying = None;
            state.verification = Some(doc! { "error": message });
        }
        _ => state.stopped = Some(message),
    }
    state
}
