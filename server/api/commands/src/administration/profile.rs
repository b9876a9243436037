//! `profile`: configures a database's profiler and the slow operation threshold.

use quire_bson::{RawValue, fields};
use quire_errors::{CommandError, Result};
use quire_request::arguments::{integer, number};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_telemetry::profiling::{ProfileFilter, ProfilingLevel};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "profile",
    "Gets or sets the database profiler's level and thresholds",
    Authorization::ByRequest(
        Resource::Database,
        &[PrivilegeAction::EnableProfiler],
        required_privileges,
    ),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
);

/// Requires `enableProfiler`, except that a user who can read `system.profile` may query the
/// settings.
fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    let is_query = integer(access.named()) == Some(-1)
        && !["slowms", "sampleRate", "filter"].iter().any(|one| access.body().get(one).is_some());
    let records = access.collection("system.profile");
    if !(is_query && access.may(&records, &[PrivilegeAction::Find])) {
        let database = AccessTarget::database(access.database());
        required.add(database, &[PrivilegeAction::EnableProfiler]);
    }
    Ok(())
}

struct Change {
    level: Option<ProfilingLevel>,
    slow_millis: Option<i64>,
    sample_rate: Option<f64>,
    /// The new profiler filter: `Some(None)` removes the filter, and `None` leaves it unchanged.
    filter: Option<Option<Arc<ProfileFilter>>>,
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let change = parse(context)?;
    let profiling = context.server.profiling();
    let before = profiling.settings(context.database());
    let (slow_millis, sample_rate) = (profiling.slow_millis(), profiling.sample_rate());
    let records = matches!(change.level, Some(ProfilingLevel::Slow | ProfilingLevel::All));
    // `system.profile` is a replicated collection, so a secondary cannot write to it and only logs
    // slow operations.
    if records && context.server.groups().accepts_writes() {
        quire_server_state::profiler::ensure_collection(context.server, context.database()).await?;
    }
    apply(context, change);
    Ok(Reply::with(|b| {
        b.append_i32("was", before.level as i32);
        b.append_i32("slowms", i32::try_from(slow_millis).unwrap_or(i32::MAX));
        b.append_f64("sampleRate", sample_rate);
        if let Some(filter) = &before.filter {
            b.append_doc("filter", filter.source());
            b.append_str(
                "note",
                "When a filter expression is set, slowms and sampleRate are not used for \
                 profiling and slow-query log lines.",
            );
        }
    }))
}

fn parse(context: &Context<'_>) -> Result<Change> {
    let mut args = context.arguments()?;
    let target = context.target();
    let Some(level) = target.is_number().then(|| integer(target)).flatten() else {
        return Err(args.wrong_target(target, "[int, long, double, decimal]"));
    };
    let slow_millis = args.optional_i64("slowms")?;
    let sample_rate = sample_rate(args.take("sampleRate"))?;
    let filter = match args.take("filter") {
        None => None,
        Some(RawValue::Document(filter)) => {
            let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
            let constants = Arc::new(constants.for_catalog());
            Some(Some(Arc::new(ProfileFilter::parse(filter, &constants)?)))
        }
        Some(RawValue::String("unset")) => Some(None),
        Some(_) => {
            return Err(CommandError::bad_value(
                "Expected an object or the string 'unset' for 'filter'",
            ));
        }
    };
    args.finish()?;
    // A requested level other than 0, 1 or 2 leaves the profiling level unchanged.
    Ok(Change { level: ProfilingLevel::of_number(level), slow_millis, sample_rate, filter })
}

fn sample_rate(value: Option<RawValue<'_>>) -> Result<Option<f64>> {
    let Some(value) = value else { return Ok(None) };
    match number(value) {
        Some(rate) if (0.0..=1.0).contains(&rate) => Ok(Some(rate)),
        Some(_) => {
            Err(CommandError::bad_value("'sampleRate' must be between 0.0 and 1.0 inclusive"))
        }
        None => {
            Err(fields::wrong_type("profile.sampleRate", value, "[double, int, long, decimal]"))
        }
    }
}

fn apply(context: &Context<'_>, change: Change) {
    let profiling = context.server.profiling();
    if let Some(millis) = change.slow_millis {
        profiling.set_slow_millis(millis);
    }
    if let Some(rate) = change.sample_rate {
        profiling.set_sample_rate(rate);
    }
    profiling.set(context.database(), change.level, change.filter);
}
