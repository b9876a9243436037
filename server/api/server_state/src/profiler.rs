//! Reports finished commands and statements to the slow query log and to `system.profile`.
//!
//! A profiler record is written like any other document, but not by a command, so one record never
//! causes another.

use crate::context::Context;
use crate::server::Server;
use quire_bson::{DocBuf, DocBuilder, doc};
use quire_documents::{Layout, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::race;
use quire_execution::writes::{self, InsertOptions};
use quire_execution::{NewCollection, create_collection};
use quire_request::command::Admission;
use quire_request::namespaces::namespace;
use quire_request::step_priority::ordinary_step;
use quire_telemetry::operation_report::{
    FinishedCommand, FinishedStatement, OperationReport, WorkDone,
};
use quire_telemetry::recording::record;
use quire_telemetry::slow_query_log::ReportTrigger;
use std::sync::atomic::Ordering;
use std::time::Instant;

const COLLECTION: &str = "system.profile";

/// Size of the capped `system.profile` collection, as in MongoDB.
const COLLECTION_BYTES_MAX: i64 = 1 << 20;

/// Logs and profiles a finished command if the settings require it.
pub async fn note(context: &Context<'_>, finished: &FinishedCommand<'_>) {
    let may_be_slow = finished.command.admission != Admission::Always;
    let interest = ReportTrigger::of(
        context.server.profiling(),
        context.database(),
        finished.took,
        may_be_slow,
    );
    if let Some(interest) = interest {
        if interest.is_slow() {
            context.server.counters().slow.fetch_add(1, Ordering::Relaxed);
        }
        let reported = OperationReport::of_command(context.operation, context.request, finished);
        // The profiling future is boxed so that commands that are not profiled do not pay for its
        // size.
        let report = Box::pin(report_operation(context, &reported, interest));
        // An aborted report does not change the command's outcome, and the memory limit logs it.
        let _ = context.operation.supervise_report(report).await;
    }
}

/// Measures one `update` or `delete` statement.
pub struct StatementTimer {
    began: Instant,
    before: WorkDone,
}

impl StatementTimer {
    pub fn begin(context: &Context<'_>) -> StatementTimer {
        let figures = &context.operation.stats;
        figures.plan.lock().take();
        StatementTimer { began: Instant::now(), before: WorkDone::of(figures) }
    }

    /// Logs and profiles the finished statement if the settings require it. `describe` is called
    /// only if the statement is reported.
    pub async fn end<'s>(
        self,
        context: &Context<'_>,
        database: &str,
        describe: impl FnOnce() -> FinishedStatement<'s>,
    ) {
        let took = self.began.elapsed();
        let Some(interest) = ReportTrigger::of(context.server.profiling(), database, took, true)
        else {
            return;
        };
        ordinary_step(context.client).await;

        let mut statement = describe();
        if let Some(comment) = context.body().get("comment") {
            let mut document = DocBuilder::new();
            statement.document.as_raw().iter().for_each(|field| {
                document.append_element(field);
            });
            document.append("comment", comment);
            statement.document = document.finish();
        }
        statement.took = took;
        statement.work = WorkDone::of(&context.operation.stats).since(self.before);
        Box::pin(report_operation(
            context,
            &OperationReport::of_statement(context.operation, &statement),
            interest,
        ))
        .await;
    }
}

async fn report_operation(
    context: &Context<'_>,
    reported: &OperationReport<'_>,
    interest: ReportTrigger,
) {
    let server = context.server;

    // A filter can be expensive. It must not use the share of all logins, run for a suspended tenant, or delay
    // the end of a connection, for which a shutdown waits.
    let tenant = context.operation.tenant;
    if interest.has_filter()
        && (tenant.is_anonymous()
            || server.operations().suspensions.contains(tenant)
            || context.client.must_hang_up())
    {
        return;
    }

    let (profiling, host) = (server.profiling(), server.host().as_ref());
    if interest.report(reported, context.client, profiling, server.parameters(), host) {
        write(context, reported).await;
    }
}

/// Creates a database's `system.profile` collection if it does not exist.
pub async fn ensure_collection(server: &Server, database: &str) -> Result<Namespace> {
    let namespace = namespace(database, COLLECTION)?;
    let group = server.groups().for_write(database)?;
    let is_capped =
        group.documents.catalog().find(&namespace).map(|found| found.capped().is_some());
    match is_capped {
        Some(true) => {}
        // Reject an uncapped `system.profile` collection, which would grow without bound.
        Some(false) => {
            let why = format!("{namespace} exists but isn't capped");
            return Err(CommandError::new(Code::NamespaceExists, why));
        }
        None => {
            let options = DocBuf::from(&doc! { "capped": true, "size": COLLECTION_BYTES_MAX });
            let new =
                NewCollection { namespace: namespace.clone(), options, layout: Layout::ByRecordId };
            create_collection(&group.sequencer, server, &new).await?;
        }
    }
    Ok(namespace)
}

/// Writes a profiler record to the operation's database. A failure is logged and does not fail the
/// operation.
async fn write(context: &Context<'_>, reported: &OperationReport<'_>) {
    let Some((database, _)) = reported.namespace.split_once('.') else { return };
    // Skip the profiler record if this member cannot accept writes or the fsync lock is held.
    // Otherwise `fsyncUnlock` could block while writing its own profiler record.
    let server = context.server;
    if server.groups().replicated().sequencer.fsync_lock_count() > 0
        || !server.groups().accepts_writes()
    {
        return;
    }
    let record = record(context.client, reported, server.now_millis());
    race(insert(context, database, record), context.operation.stopped()).await;
}

async fn insert(context: &Context<'_>, database: &str, record: DocBuf) {
    let server = context.server;
    let outcome = async {
        let namespace = ensure_collection(server, database).await?;
        let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
        let writer = context.internal_writer(&namespace, &constants, true);
        let options = InsertOptions { ordered: true, keep_empty_timestamps: true, validate: None };
        writes::insert(&writer, &[record.as_raw()], options).await
    };
    let failed = match outcome.await {
        Ok(inserted) => inserted.errors.into_iter().next().map(|(_, error)| error),
        Err(error) => Some(error),
    };
    if let Some(error) = failed {
        tracing::warn!(
            target: "COMMAND",
            id = 20703,
            db = database,
            error = error.message(),
            "Failed to write a profiler record to system.profile"
        );
    }
}
