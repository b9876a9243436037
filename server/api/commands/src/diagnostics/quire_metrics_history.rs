//! The `quireMetricsHistory` command.

use quire_bson::{DocBuilder, RawValue};
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_telemetry::history::ServerSample;

pub const COMMAND: Command = Command::new(
    "quireMetricsHistory",
    "Returns the last hour of metric samples, if the console is enabled",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ServerStatus]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    let after = args.optional("after", "date", |value| match value {
        RawValue::DateTime(millis) => Some(millis),
        _ => None,
    })?;
    args.finish()?;
    let samples = context.server.counters().history.after(after.unwrap_or(i64::MIN));
    Ok(Reply::with(|b| {
        b.append_array("samples", |list| {
            for sample in &samples {
                list.push_with(|b| append(b, sample));
            }
        });
    }))
}

fn append(b: &mut DocBuilder, sample: &ServerSample) {
    let activity = &sample.activity;
    b.append("time", RawValue::DateTime(sample.time_millis));
    b.append_f64("reads", activity.reads);
    b.append_f64("writes", activity.writes);
    b.append_f64("commands", activity.commands);
    for (name, value) in [
        ("p50Micros", activity.p50_micros),
        ("p95Micros", activity.p95_micros),
        ("p99Micros", activity.p99_micros),
        ("residentBytes", Some(sample.resident_bytes)),
        ("cacheBytes", Some(sample.cache_bytes)),
        ("dataBytes", Some(sample.data_bytes)),
        ("logBytes", Some(sample.log_bytes)),
        ("diskFreeBytes", sample.disk.map(|disk| disk.free)),
        ("diskTotalBytes", sample.disk.map(|disk| disk.total)),
        ("connections", Some(sample.connections)),
        ("lagSeconds", sample.lag_seconds.map(u64::from)),
        ("term", Some(sample.term)),
    ] {
        let value = value.map(|n| i64::try_from(n).unwrap_or(i64::MAX));
        b.append(name, value.map_or(RawValue::Null, RawValue::Int64));
    }
    b.append("primary", sample.primary.as_deref().map_or(RawValue::Null, RawValue::String));
}
