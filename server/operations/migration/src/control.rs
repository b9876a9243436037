//! The operator's actions. Each changes the stored state and returns; [`status`] shows the outcome.
//! All can be repeated safely after an election.

use crate::check::{SourceCheck, Validator};
use crate::cutover;
use crate::filter::NamespaceFilter;
use crate::follower::HEARTBEAT_MILLIS;
use crate::local_primary::{LocalPrimary, parse_namespace};

use crate::remote::{DeploymentKind, Remote};
use crate::state::{CutoverOptions, MigrationProgress, MigrationState, Phase, encode, records};
use crate::verify::QuerySample;
use quire_bson::{Bson, Document, ObjectId, doc};
use quire_errors::{CommandError, Result};
use quire_server_state::Server;
use std::sync::Arc;

fn rejected(message: &str) -> CommandError {
    CommandError::illegal_operation(message)
}

fn current(server: &Arc<Server>) -> Result<(LocalPrimary, MigrationState)> {
    let local = LocalPrimary::new(server);
    Ok((local, MigrationState::read(server)?.ok_or_else(|| rejected("there is no migration"))?))
}

fn check_running(state: &MigrationState) -> Result<()> {
    state
        .stopped
        .as_ref()
        .map_or(Ok(()), |error| Err(rejected(&format!("the migration is stopped: {error}"))))
}

/// Checks the source and, if that passes and `starts` is set, starts the migration.
pub async fn check(
    server: &Arc<Server>,
    uri: &str,
    filter: NamespaceFilter,
    validator: &dyn Validator,
    starts: bool,
) -> Result<Document> {
    let local = LocalPrimary::new(server);
    if let Some(state) = MigrationState::read(server)? {
        let is_same = state.source_uri == uri && encode(&state.filter)? == encode(&filter)?;
        return match starts && is_same && state.phase == Phase::Following {
            true => Ok(doc! { "passed": true }),
            false => Err(rejected("there already is a migration; see 'quired migrate status'")),
        };
    }
    // The caller would take a network error for a failure of this server, and retry it.
    let of_source =
        |error: CommandError| rejected(&format!("cannot read the source: {}", error.message()));
    let source = Remote::connect(uri).await.map_err(of_source)?;
    let deployment = source.deployment().await.map_err(of_source)?;
    let check =
        SourceCheck { local: &local, source: &source, deployment, filter: &filter, validator };
    let report = check.run().await.map_err(of_source)?;
    if starts && report.errors.is_empty() {
        let state = MigrationState {
            id: ObjectId::new(),
            source_uri: uri.to_owned(),
            source_hosts: source.hosts,
            is_one_time_copy: deployment.topology == DeploymentKind::Standalone,
            filter,
            ..MigrationState::default()
        };

        let now = server.now_millis();
        let progress = MigrationProgress {
            total_bytes: report.bytes,
            started_millis: now,
            updated_millis: now,
            ..MigrationProgress::default()
        };
        local.ensure(&records()?).await?;
        state.commit(&local, progress.writes(&local)?).await?;
    }
    Ok(report.into_reply())
}

pub async fn verify(server: &Arc<Server>, queries: QuerySample) -> Result<()> {
    let (local, mut state) = current(server)?;
    check_running(&state)?;
    if state.phase != Phase::Following {
        return Err(rejected("a verification is possible only before the cut-over"));
    }
    if state.verifying.is_some() {
        return Ok(());
    }
    (state.verifying, state.verification) = (Some(queries.into_entries()), None);
    state.commit(&local, Vec::new()).await
}

pub async fn cut_over(server: &Arc<Server>, options: CutoverOptions) -> Result<()> {
    let (local, mut state) = current(server)?;
    match state.phase {
        Phase::CuttingOver | Phase::Switched => return Ok(()),
        Phase::Following => check_running(&state)?,
        _ => return Err(rejected("Quire is not following MongoDB")),
    }
    let progress = MigrationProgress::read(server)?;
    // The cut-over itself completes the short copies that catalog changes cause.
    let is_ready =
        if state.is_one_time_copy { progress.is_copied() } else { progress.has_completed_copy };
    if !is_ready || !state.recopy.is_empty() {
        return Err(rejected("the copy is not complete"));
    }
    state.phase = Phase::Switched;
    if !state.is_one_time_copy {
        let prepared = cutover::prepare(&local, &state, options).await;
        (state.phase, state.cutover) =
            (Phase::CuttingOver, prepared.map_err(|it| rejected(it.message()))?);
    }
    begin_cutover(&local, state).await
}

pub async fn cut_back(server: &Arc<Server>) -> Result<()> {
    let (local, mut state) = current(server)?;
    match state.phase {
        Phase::CatchingUp | Phase::Returning | Phase::Unblocking | Phase::Returned => return Ok(()),
        Phase::Switched if state.cutover.lock && !state.may_unlock => {
            return Err(rejected(
                "MongoDB is still locked; run 'quired migrate resume --unlock' first",
            ));
        }
        Phase::Switched if state.cutover.lock => {
            return Err(crate::error::transient("MongoDB is being unlocked"));
        }
        Phase::Switched if state.cutover.keeps_way_back => check_running(&state)?,
        _ => return Err(rejected("Quire is not keeping MongoDB up to date")),
    }
    state.phase = Phase::CatchingUp;
    begin_cutover(&local, state).await
}

async fn begin_cutover(local: &LocalPrimary, mut state: MigrationState) -> Result<()> {
    state.cutover_deadline_millis =
        local.server.now_millis().saturating_add(cutover::TIMEOUT_MILLIS);
    (state.cutover_error, state.verifying) = (None, None);
    state.commit(local, Vec::new()).await
}

/// Continues after an error, or after a cut-over that locked MongoDB.
pub async fn resume(
    server: &Arc<Server>,
    uri: Option<&str>,
    exclude: Vec<String>,
    recopy: Vec<String>,
    unlocks: bool,
) -> Result<()> {
    let (local, mut state) = current(server)?;
    if let Some(uri) = uri {
        (state.source_hosts, state.source_uri) =
            (Remote::connect(uri).await?.hosts, uri.to_owned());
    }
    state.filter = state.filter.excluding(exclude)?;
    for name in recopy {
        if state.phase != Phase::Following {
            return Err(rejected("collections can be copied again only before the cut-over"));
        }
        if name != "*" && !state.filter.selects(&parse_namespace(&name)?) {
            return Err(rejected(&format!("{name} is not part of the migration")));
        }
        state.recopy.push(name);
    }
    state.may_unlock |= unlocks && state.phase == Phase::Switched;
    state.stopped = None;
    state.commit(&local, Vec::new()).await
}

/// Keeps a restored copy from acting on the MongoDB that its original may still be using.
pub async fn stop_after_restore(server: &Arc<Server>) -> Result<()> {
    let (local, state) = current(server)?;
    let stopped =
        Some("Quire was restored from a backup; resume only if the original is gone".to_owned());
    MigrationState { stopped, ..state }.commit(&local, Vec::new()).await
}

/// Ends the migration, removes the source's credentials, and leaves Quire open for writes.
pub async fn finish(server: &Arc<Server>, force: bool) -> Result<()> {
    let local = LocalPrimary::new(server);
    let Some(state) = MigrationState::read(server)? else { return Ok(()) };
    match state.phase {
        Phase::CuttingOver | Phase::Returning if state.stopped.is_none() => {
            Err(rejected("a cut-over is in progress"))
        }
        Phase::CuttingOver | Phase::Returning | Phase::Aborting | Phase::Unblocking if !force => {
            Err(rejected(
                "MongoDB may still reject writes; with --force you must unblock it yourself",
            ))
        }
        Phase::Switched if state.cutover.lock && !force => {
            Err(rejected("MongoDB is locked; run 'quired migrate resume --unlock', or use --force"))
        }
        Phase::Following if !force => Err(rejected(
            "there was no complete cut-over, so Quire may lack data; use --force to abandon the migration",
        )),
        _ => {
            MigrationState { phase: Phase::Finishing, stopped: None, ..state }
                .commit(&local, Vec::new())
                .await
        }
    }
}

/// Reads the replicated records, so any member can report it.
pub fn status(server: &Server) -> Result<Document> {
    let Some(state) = MigrationState::read(server)? else { return Ok(doc! { "phase": "none" }) };
    let (progress, now) = (MigrationProgress::read(server)?, server.now_millis());
    let is_copied = progress.is_copied() && state.recopy.is_empty();
    let catalog = server.groups().replicated().documents.catalog();
    let selected =
        || catalog.collections().filter(|it| !it.is_view() && state.filter.selects(&it.namespace));
    let copied =
        selected().filter(|it| !progress.is_pending(it.id) && !progress.is_stale(&it.namespace));
    let total_bytes = if is_copied {
        progress.copied_bytes
    } else {
        progress.total_bytes.max(progress.copied_bytes)
    };
    let mut status = doc! {
        "phase": match state.phase {
            Phase::Following if !is_copied => "copying".into(),
            Phase::Following if state.is_one_time_copy => "copied".into(),
            phase => encode(&phase)?,
        },
        "source": &state.source_hosts,
        "collections": { "copied": copied.count() as i64, "total": selected().count() as i64 },
        "bytes": { "copied": progress.copied_bytes, "total": total_bytes },
        "changes": progress.changes,
        "verifying": state.verifying.is_some(),
    };
    let is_switched = state.phase == Phase::Switched;
    let replicates = if is_switched {
        state.cutover.keeps_way_back
    } else {
        state.phase == Phase::Following && !state.is_one_time_copy
    };
    let silence = (now - progress.updated_millis - 2 * HEARTBEAT_MILLIS).max(0);
    let left = (total_bytes - progress.copied_bytes) as f64 / progress.copied_bytes as f64;
    let estimate = (left * (now - progress.started_millis) as f64 / 1000.0) as i64;
    let retrying =
        progress.retrying.filter(|_| state.stopped.is_none() && state.phase != Phase::Returned);
    let optional = [
        ("lagMillis", replicates.then(|| Bson::from(progress.lag_millis.saturating_add(silence)))),
        ("estimatedSeconds", (!is_copied && progress.copied_bytes > 0).then(|| estimate.into())),
        ("caughtUp", replicates.then(|| (progress.caught_up_version == state.version).into())),
        ("position", progress.position.map(Bson::from)),
        ("wayBack", is_switched.then(|| state.cutover.keeps_way_back.into())),
        ("sourceLocked", is_switched.then(|| state.cutover.lock.into())),
        ("pauseMillis", state.pause_millis.map(Bson::from)),
        ("retrying", retrying.map(Bson::from)),
        ("error", state.stopped.map(Bson::from)),
        ("cutoverError", state.cutover_error.map(Bson::from)),
        ("verification", state.verification.map(Bson::from)),
    ];
    status.extend(optional.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    Ok(status)
}
