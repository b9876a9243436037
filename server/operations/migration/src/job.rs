//! Runs the job for the migration's current phase on the primary, and handles its failures.

use crate::error::{fatal, is_transient};
use crate::follower::SourceFollower;
use crate::local_primary::{Executor, LocalPrimary};
use crate::principals::Kind;
use crate::remote::Remote;
use crate::reverse::Reverse;
use crate::state::{LogPosition, MigrationProgress, MigrationState, Phase, records};
use crate::{check, cutover, time_series, verify};
use quire_bson::doc;
use quire_errors::{CommandError, Result};
use quire_server_state::{Server, write_block};
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const IDLE_INTERVAL: Duration = Duration::from_millis(200);
const WATCH_INTERVAL: Duration = Duration::from_millis(10);
const RETRY_DELAY: Duration = Duration::from_millis(300);

/// Waits until this member is the primary and there is a migration.
pub async fn wait_until_needed(server: &Server) {
    loop {
        sleep(IDLE_INTERVAL).await;
        if server.groups().accepts_writes()
            && matches!(MigrationState::stored_version(server), Ok(Some(_)))
        {
            return;
        }
    }
}

/// Runs until the migration ends or this member steps down. Needs a thread that may block.
pub async fn run(server: &Arc<Server>, execute: Executor) -> Result<()> {
    let mut job = Job { local: LocalPrimary::new(server), execute, connection: None };
    while job.local.check_primary().is_ok() {
        // A cancelled job may have left proposals.
        job.local.sequencer().caught_up().await;
        let Some(state) = MigrationState::read(server)? else { break };
        let local = job.local.clone();
        let superseded = async {
            while local.check_primary().is_ok()
                && MigrationState::stored_version(server).is_ok_and(|it| it == Some(state.version))
            {
                sleep(WATCH_INTERVAL).await;
            }
        };
        let outcome = tokio::select! {
            biased;
            () = superseded => Ok(()),
            outcome = Box::pin(job.run(&state)) => outcome,
        };
        if let Err(error) = outcome
            && local.check_primary().is_ok()
            && job.record_failure(state, &error).await.is_err()
        {
            sleep(RETRY_DELAY).await;
        }
    }
    Ok(())
}

struct Job {
    local: LocalPrimary,
    execute: Executor,
    /// Kept between jobs, so that a cut-over does not wait for a handshake.
    connection: Option<(String, Remote)>,
}

impl Job {
    async fn connect(&mut self, state: &MigrationState) -> Result<Remote> {
        if let Some((_, source)) =
            self.connection.as_ref().filter(|(uri, _)| *uri == state.source_uri)
        {
            return Ok(source.clone());
        }
        let source = Remote::connect(&state.source_uri).await?;
        self.connection = Some((state.source_uri.clone(), source.clone()));
        Ok(source)
    }

    async fn run(&mut self, state: &MigrationState) -> Result<()> {
        let mut next = state.clone();
        match state.phase {
            Phase::Finishing => {
                let records = records()?;
                self.local.drop_all(time_series::all_buckets).await?;
                return self
                    .local
                    .drop_all(|catalog| catalog.find(&records).into_iter().collect())
                    .await;
            }
            _ if state.stopped.is_some() => pending().await,
            Phase::Following if !state.is_started => {
                // A client may have created a collection between the check and the write block.
                write_block::drain(&self.local.server, |it| it.is_write).await;
                if let Some(conflict) = check::occupied(&self.local, &state.filter).pop() {
                    return Err(fatal(conflict));
                }
                for kind in Kind::ALL {
                    next.own_principals
                        .extend(kind.read_local(&self.local)?.keys().map(|id| kind.label(id)));
                }
                next.is_started = true;
            }
            Phase::Following if !state.recopy.is_empty() => {
                return self.schedule_recopy(next).await;
            }
            Phase::Following => {
                let source = self.connect(state).await?;
                let mut follower =
                    SourceFollower::open(&self.local, self.execute, &source, state).await?;
                let Some(queries) = next.verifying.take() else {
                    follower.follow().await?;
                    return pending().await;
                };
                next.verification = Some(verify::run(&mut follower, &queries).await?);
            }
            Phase::CuttingOver => {
                let source = self.connect(state).await?;
                let blocked = self.before_deadline(state, async {
                    cutover::drain(
                        &mut SourceFollower::open(&self.local, self.execute, &source, state)
                            .await?,
                    )
                    .await
                });
                next.pause_millis = Some(blocked.await?.elapsed().as_millis() as i64);
                let applied = self.local.sequencer().replica().applied();
                next.switched_at =
                    LogPosition { index: applied.index.0, term: applied.term.0, step: 0 };
                next.phase = Phase::Switched;
            }
            Phase::Aborting | Phase::Unblocking => {
                cutover::unblock(&self.connect(state).await?, state).await?;
                next.phase =
                    if state.phase == Phase::Aborting { Phase::Following } else { Phase::Returned };
            }
            Phase::Switched if state.cutover.lock && state.may_unlock => {
                cutover::discard_writes_and_unlock(&self.connect(state).await?).await?;
                next.cutover.lock = false;
            }
            Phase::Switched => {
                self.local.drop_all(time_series::all_buckets).await?;
                if state.cutover.lock || !state.cutover.keeps_way_back {
                    return pending().await;
                }
                let source = self.connect(state).await?;
                return Reverse::open(&self.local, &source, state).await?.follow().await;
            }
            Phase::CatchingUp => {
                let source = self.connect(state).await?;
                let mut reverse = Reverse::open(&self.local, &source, state).await?;
                for _ in 0..cutover::CATCH_UP_ROUNDS {
                    let started = Instant::now();
                    reverse.catch_up().await?;
                    if started.elapsed() < cutover::CATCH_UP_TIME_MAX {
                        break;
                    }
                }
                next.cutover_deadline_millis =
                    self.local.server.now_millis() + cutover::TIMEOUT_MILLIS;
                next.phase = Phase::Returning;
            }
            Phase::Returning => {
                let (blocked, source) = (Instant::now(), self.connect(state).await?);
                self.before_deadline(state, async {
                    write_block::drain(&self.local.server, |it| it.is_write).await;
                    Reverse::open(&self.local, &source, state).await?.catch_up().await
                })
                .await?;
                (next.phase, next.pause_millis) =
                    (Phase::Unblocking, Some(blocked.elapsed().as_millis() as i64));
            }
            Phase::Returned => pending().await,
        }
        next.commit(&self.local, Vec::new()).await
    }

    async fn before_deadline<T>(
        &self,
        state: &MigrationState,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let left = state.cutover_deadline_millis.saturating_sub(self.local.server.now_millis());
        let timed_out = || fatal("the cut-over timed out");
        let left = Duration::from_millis(u64::try_from(left).map_err(|_| timed_out())?);
        tokio::time::timeout(left, work).await.map_err(|_| timed_out())?
    }

    async fn schedule_recopy(&self, mut state: MigrationState) -> Result<()> {
        let mut progress = MigrationProgress::read(&self.local.server)?;
        progress.stale.extend(state.recopy.drain(..));
        if progress.stale.contains("*") {
            let (total_bytes, now) = (progress.total_bytes, self.local.server.now_millis());
            progress = MigrationProgress {
                total_bytes,
                started_millis: now,
                updated_millis: now,
                ..MigrationProgress::default()
            };
        }
        state.commit(&self.local, progress.writes(&self.local)?).await
    }

    async fn record_failure(
        &mut self,
        mut state: MigrationState,
        error: &CommandError,
    ) -> Result<()> {
        let message = Some(format!("{:.2000}", error.message()));
        self.local.sequencer().caught_up().await;
        let has_deadline =
            matches!(state.phase, Phase::CuttingOver | Phase::CatchingUp | Phase::Returning);
        let is_overdue =
            has_deadline && self.local.server.now_millis() > state.cutover_deadline_millis;
        if is_transient(error) && !is_overdue {
            // The driver permanently forgets a member that it has seen outside its replica set.
            self.connection = None;
            let progress = MigrationProgress::read(&self.local.server)?;
            if progress.retrying != message {
                tracing::info!(target: "REPL", id = 7_400_001, error = message, "Migration interrupted; retrying");
                self.local
                    .commit(
                        MigrationProgress { retrying: message, ..progress }.writes(&self.local)?,
                    )
                    .await?;
            }
            sleep(RETRY_DELAY).await;
            return Ok(());
        }
        tracing::error!(target: "REPL", id = 7_400_002, error = message, "Migration step failed");
        match state.phase {
            Phase::CuttingOver => (state.phase, state.cutover_error) = (Phase::Aborting, message),
            Phase::CatchingUp | Phase::Returning => {
                (state.phase, state.cutover_error) = (Phase::Switched, message)
            }
            // If the error also concerns following, it recurs.
            _ if state.verifying.take().is_some() => {
                state.verification = Some(doc! { "error": message })
            }
            _ => state.stopped = message,
        }
        state.commit(&self.local, Vec::new()).await
    }
}
