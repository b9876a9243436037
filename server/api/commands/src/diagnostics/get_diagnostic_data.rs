//! The `getDiagnosticData` command: one sample of diagnostic data (FTDC).
//!
//! There is no background collector, so each sample is taken on request. Sections use MongoDB's
//! names, so monitoring tools can find them.

use super::server_status;
use crate::catalog::append_oplog_stats;
use quire_bson::{DocBuilder, Document, RawValue};
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "getDiagnosticData",
    "Returns a sample of diagnostic data",
    Authorization::OnAll(&[
        (Resource::Cluster, &[PrivilegeAction::ReplSetGetStatus, PrivilegeAction::ServerStatus]),
        (Resource::Oplog, &[PrivilegeAction::CollStats]),
    ]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let server = context.server;
    let set = server.replica_set();
    // A member with no replica set configuration has no status.
    let status = set.and_then(|set| set.status().ok());
    Ok(Reply::with(|b| {
        b.append_with("data", |b| {
            append_timed(b, context, |b| {
                b.append_with("serverStatus", |b| {
                    append_timed(b, context, |b| server_status::append_wanted(b, context));
                });
                if let Some(status) = &status {
                    append(b, context, "replSetGetStatus", status);
                }
                if set.is_some() {
                    b.append_with("local.oplog.rs.stats", |b| {
                        append_timed(b, context, |b| append_oplog_stats(b, server));
                    });
                }
                append(b, context, "systemMetrics", &server.host().system_metrics());
            });
        });
    }))
}

fn append(b: &mut DocBuilder, context: &Context<'_>, name: &str, metrics: &Document) {
    b.append_with(name, |b| {
        append_timed(b, context, |b| {
            for (name, metric) in metrics {
                b.append_bson(name, metric);
            }
        });
    });
}

fn append_timed(b: &mut DocBuilder, context: &Context<'_>, metrics: impl FnOnce(&mut DocBuilder)) {
    let now = || RawValue::DateTime(context.server.now_millis());
    b.append("start", now());
    metrics(b);
    b.append("end", now());
}
