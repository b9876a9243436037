//! The actions of `quired migrate`.
//!
//! An action validates the request, commits a new migration state, and returns. The background job
//! does the work, and [`status()`] reports the outcome. A client that loses the reply to an action,
//! for example in an election, can safely repeat it.

mod status;

pub use status::status;

use crate::check::{CheckedSource, Validator, check_source};
use crate::cutover;
use crate::error::transient;
use crate::filter::NamespaceFilter;
use crate::local_primary::{LocalPrimary, parse_namespace};
use crate::state::{
    CutoverOptions, MigrationProgress, MigrationState, Phase, RECOPY_ALL, records_namespace,
};
use crate::verify::QuerySample;
use quire_bson::{Document, ObjectId, doc};
use quire_errors::{CommandError, Result};
use quire_server_state::Server;
use std::sync::Arc;

/// Checks whether the MongoDB deployment at `uri` can be migrated, and returns the findings.
pub async fn check(
    server: &Arc<Server>,
    uri: &str,
    filter: NamespaceFilter,
    validator: &dyn Validator,
) -> Result<Document> {
    let local = LocalPrimary::new(server);
    if MigrationState::read(server)?.is_some() {
        return Err(already_migrating());
    }

    let source = check_source(&local, uri, &filter, validator).await.map_err(unreadable_source)?;
    Ok(source.report.into_reply())
}

/// Checks the MongoDB deployment at `uri`, and starts migrating it if the check finds no error.
/// Returns the findings in either case.
pub async fn start(
    server: &Arc<Server>,
    uri: &str,
    filter: NamespaceFilter,
    validator: &dyn Validator,
) -> Result<Document> {
    let local = LocalPrimary::new(server);
    if let Some(state) = MigrationState::read(server)? {
        let is_retry = state.source_uri(server).is_ok_and(|stored| *stored == uri)
            && state.filter == filter
            && state.phase == Phase::Following;
        return if is_retry { Ok(doc! { "passed": true }) } else { Err(already_migrating()) };
    }

    let CheckedSource { hosts, deployment, report } =
        check_source(&local, uri, &filter, validator).await.map_err(unreadable_source)?;
    if !report.passed() {
        return Ok(report.into_reply());
    }

    let mut state = MigrationState {
        id: ObjectId::new(),
        is_one_time_copy: deployment.is_standalone(),
        filter,
        ..MigrationState::default()
    };
    state.set_source(server, uri, hosts).await?;

    let progress = MigrationProgress::new(report.bytes, server.now_millis());
    local.find_or_create(&records_namespace()?).await?;
    state.commit_with_progress(&local, &progress).await?;

    Ok(report.into_reply())
}

/// Requests a comparison of Quire's data with MongoDB's, which also runs `queries` on both.
/// Does nothing if a verification is already running.
pub async fn verify(server: &Arc<Server>, queries: QuerySample) -> Result<()> {
    let local = LocalPrimary::new(server);
    let mut state = existing_state(server)?;

    check_not_stopped(&state)?;
    if state.phase != Phase::Following {
        return Err(rejected("a verification is possible only before the cut-over"));
    }
    if state.verifying.is_some() {
        return Ok(());
    }

    state.verifying = Some(queries.into_entries());
    state.verification = None;
    state.commit(&local).await
}

/// Requests the cut-over from MongoDB to Quire. The initial copy must be complete.
pub async fn cut_over(server: &Arc<Server>, options: CutoverOptions) -> Result<()> {
    let local = LocalPrimary::new(server);
    let mut state = existing_state(server)?;

    match state.phase {
        Phase::CuttingOver | Phase::Switched => return Ok(()),
        Phase::Following => check_not_stopped(&state)?,
        _ => return Err(rejected("Quire is not following MongoDB")),
    }

    // A live migration needs only its initial copy to be complete. If a later catalog change made
    // it copy a collection again, the cut-over finishes that copy.
    let progress = MigrationProgress::read(server)?;
    let is_ready =
        if state.is_one_time_copy { progress.is_copied() } else { progress.has_completed_copy };
    if !is_ready || !state.recopy.is_empty() {
        return Err(rejected("the copy is not complete"));
    }

    // A standalone source has no oplog to drain, so Quire takes over immediately.
    if state.is_one_time_copy {
        return begin_cutover(&local, state, Phase::Switched).await;
    }

    state.cutover = cutover::prepare(&local, &state, options)
        .await
        .map_err(|error| rejected(error.message()))?;
    begin_cutover(&local, state, Phase::CuttingOver).await
}

/// Requests the cut-over from Quire back to MongoDB. Reverse replication must be running.
pub async fn cut_back(server: &Arc<Server>) -> Result<()> {
    let local = LocalPrimary::new(server);
    let state = existing_state(server)?;

    match state.phase {
        Phase::CatchingUp | Phase::Returning | Phase::Unblocking | Phase::Returned => Ok(()),
        Phase::Switched if state.cutover.lock && !state.may_unlock => {
            Err(rejected("MongoDB is still locked; run 'quired migrate resume --unlock' first"))
        }
        Phase::Switched if state.cutover.lock => Err(transient("MongoDB is being unlocked")),
        Phase::Switched if state.cutover.keeps_way_back => {
            check_not_stopped(&state)?;
            begin_cutover(&local, state, Phase::CatchingUp).await
        }
        _ => Err(rejected("Quire is not keeping MongoDB up to date")),
    }
}

/// Enters the first phase of a cut-over, sets its deadline, and cancels any running verification.
async fn begin_cutover(
    local: &LocalPrimary,
    mut state: MigrationState,
    phase: Phase,
) -> Result<()> {
    state.phase = phase;
    state.cutover_deadline_millis = cutover::new_deadline_millis(local);
    state.cutover_error = None;
    state.verifying = None;
    state.commit(local).await
}

/// The options of `quired migrate resume`.
pub struct MigrationResumeOptions<'a> {
    /// A new connection string for MongoDB, for example after a password change.
    pub source_uri: Option<&'a str>,
    /// Additional namespace patterns to exclude from the migration.
    pub exclude: Vec<String>,
    /// The namespaces to copy again, or `*` for all of them.
    pub recopy: Vec<String>,
    /// Whether to release the fsync lock that the cut-over took on MongoDB.
    pub unlock: bool,
}

/// Updates the migration with the given options, and restarts it if an error had stopped it.
pub async fn resume(server: &Arc<Server>, options: MigrationResumeOptions<'_>) -> Result<()> {
    let local = LocalPrimary::new(server);
    let mut state = existing_state(server)?;

    if let Some(uri) = options.source_uri {
        let hosts = local.connect(uri).await?.hosts;
        state.set_source(server, uri, hosts).await?;
    } else if let Err(error) = state.source_uri(server) {
        return Err(rejected(error.message()));
    }
    state.filter = state.filter.excluding(options.exclude)?;

    for name in options.recopy {
        if state.phase != Phase::Following {
            return Err(rejected("collections can be copied again only before the cut-over"));
        }
        if name != RECOPY_ALL && !state.filter.selects(&parse_namespace(&name)?) {
            return Err(rejected(&format!("{name} is not part of the migration")));
        }
        state.recopy.push(name);
    }

    if options.unlock && state.phase == Phase::Switched {
        state.may_unlock = true;
    }
    state.stopped = None;
    state.commit(&local).await
}

/// Stops a migration that was restored from a backup. The servers that took the backup may still
/// be running the same migration, and only one of the two may act on MongoDB.
pub(crate) async fn stop_after_restore(server: &Arc<Server>) -> Result<()> {
    let local = LocalPrimary::new(server);
    let mut state = existing_state(server)?;

    state.stopped =
        Some("Quire was restored from a backup; resume only if the original is gone".to_owned());
    state.commit(&local).await
}

/// Ends the migration: Quire accepts writes, and deletes MongoDB's stored credentials.
///
/// Unless `force` is set, fails if Quire may lack data or MongoDB may be left rejecting writes.
pub async fn finish(server: &Arc<Server>, force: bool) -> Result<()> {
    let local = LocalPrimary::new(server);
    let Some(mut state) = MigrationState::read(server)? else { return Ok(()) };
    check_may_finish(&state, force)?;

    state.phase = Phase::Finishing;
    state.stopped = None;
    state.commit(&local).await
}

fn check_may_finish(state: &MigrationState, force: bool) -> Result<()> {
    let objection = match state.phase {
        Phase::CuttingOver | Phase::Returning if state.stopped.is_none() => {
            "a cut-over is in progress"
        }
        _ if force => return Ok(()),
        Phase::CuttingOver | Phase::Returning | Phase::Aborting | Phase::Unblocking => {
            "MongoDB may still reject writes; with --force you must unblock it yourself"
        }
        Phase::Switched if state.cutover.lock => {
            "MongoDB is locked; run 'quired migrate resume --unlock', or use --force"
        }
        Phase::Following => {
            "there was no complete cut-over, so Quire may lack data; use --force to abandon the \
             migration"
        }
        Phase::Switched | Phase::CatchingUp | Phase::Returned | Phase::Finishing => return Ok(()),
    };
    Err(rejected(objection))
}

fn existing_state(server: &Server) -> Result<MigrationState> {
    MigrationState::read(server)?.ok_or_else(|| rejected("there is no migration"))
}

fn check_not_stopped(state: &MigrationState) -> Result<()> {
    match &state.stopped {
        Some(error) => Err(rejected(&format!("the migration is stopped: {error}"))),
        None => Ok(()),
    }
}

fn already_migrating() -> CommandError {
    rejected("there already is a migration; see 'quired migrate status'")
}

/// Reports an error from MongoDB as `IllegalOperation`. With the original code, the client would
/// mistake MongoDB's network error for a failure of Quire, and retry the request.
fn unreadable_source(error: CommandError) -> CommandError {
    rejected(&format!("cannot read the source: {}", error.message()))
}

fn rejected(message: &str) -> CommandError {
    CommandError::illegal_operation(message)
}
