//! `getDiagnosticData`: one sample of the figures by which a server is diagnosed.
//!
//! Nothing collects samples here, so that each is taken when it is asked for. Collectors find each part
//! under the name that it has in MongoDB.

use super::server_status;
use crate::catalog::append_oplog_stats;
use quire_bson::{DocBuilder, Document, RawValue};
use quire_context::{Command, Context, Handler};
use quire_errors::Result;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "getDiagnosticData",
    "gives the figures for a diagnosis",
    Authorization::OnAll(&[
        (Resource::Cluster, &[PrivilegeAction::ReplSetGetStatus, PrivilegeAction::ServerStatus]),
        (Resource::Oplog, &[PrivilegeAction::CollStats]),
    ]),
    DataUse::None,
    Handler::Now(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let server = context.server;
    let set = server.replica_set();
    // Who has no configuration yet has no status.
    let status = set.and_then(|set| set.status().ok());
    Ok(Reply::with(|b| {
        b.append_with("data", |b| {
            part(b, context, |b| {
                b.append_with("serverStatus", |b| {
                    part(b, context, |b| server_status::append_wanted(b, context));
                });
                if let Some(status) = &status {
                    append(b, context, "replSetGetStatus", status);
                }
                if set.is_some() {
                    b.append_with("local.oplog.rs.stats", |b| {
                        part(b, context, |b| append_oplog_stats(b, server));
                    });
                }
                append(b, context, "systemMetrics", &server.host().system_metrics());
            });
        });
    }))
}

fn append(b: &mut DocBuilder, context: &Context<'_>, name: &str, figures: &Document) {
    b.append_with(name, |b| {
        part(b, context, |b| {
            for (name, figure) in figures {
                b.append_bson(name, figure);
            }
        });
    });
}

/// Figures between the moments at which taking them began and ended.
fn part(b: &mut DocBuilder, context: &Context<'_>, figures: impl FnOnce(&mut DocBuilder)) {
    let now = || RawValue::DateTime(context.server.now_millis());
    b.append("start", now());
    figures(b);
    b.append("end", now());
}
