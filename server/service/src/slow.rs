//! What a finished command, or a statement of one, leaves behind in the log.
//!
//! Owns the "Slow query" line, in the form that log readers parse, and who gets one; and sees to it that
//! the profiler has its entry.

use crate::command::Admission;
use crate::profiling::{DatabaseSettings, ProfilingLevel};
use crate::redaction::HIDDEN;
use crate::reported::{FinishedCommand, FinishedStatement, Reported, WorkDone};
use crate::server::Context;
use crate::{json, recording, redaction};
use quire_bson::DocBuilder;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Why something that has run is looked at: it was slow, or its database is profiled.
struct Interest {
    slow: bool,
    settings: DatabaseSettings,
}

impl Interest {
    /// `None` for nearly everything, and cheap.
    fn of(
        context: &Context<'_>,
        database: &str,
        took: Duration,
        may_be_slow: bool,
    ) -> Option<Self> {
        let profiling = &context.server.profiling;
        let slow = may_be_slow && took >= profiling.slow_after();
        let settings = profiling.settings(database);
        (slow || settings.level != ProfilingLevel::Off).then_some(Interest { slow, settings })
    }
}

/// Looks at one finished command: it may be worth a line in the log, and a record.
pub async fn note(context: &Context<'_>, finished: &FinishedCommand<'_>) {
    let may_be_slow = finished.command.admission != Admission::Always;
    let interest = Interest::of(context, context.database(), finished.took, may_be_slow);
    if let Some(interest) = interest {
        if interest.slow {
            context.server.counters.slow.fetch_add(1, Ordering::Relaxed);
        }
        // Seldom, and every command would have room for it.
        Box::pin(tell(context, &Reported::of_command(context, finished), interest)).await;
    }
}

/// A statement that is carried out.
pub struct StatementTimer {
    began: Instant,
    before: WorkDone,
}

impl StatementTimer {
    pub fn begin(context: &Context<'_>) -> StatementTimer {
        let figures = &context.operation.figures;
        // The statement before had a plan of its own.
        figures.plan.lock().take();
        StatementTimer { began: Instant::now(), before: WorkDone::of(figures) }
    }

    /// Looks at the statement as [`note`] does at a command. It is only described when it is told of.
    pub async fn end<'s>(
        self,
        context: &Context<'_>,
        database: &str,
        describe: impl FnOnce() -> FinishedStatement<'s>,
    ) {
        let took = self.began.elapsed();
        let Some(interest) = Interest::of(context, database, took, true) else { return };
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
        statement.work = WorkDone::of(&context.operation.figures).since(self.before);
        Box::pin(tell(context, &Reported::of_statement(context, &statement), interest)).await;
    }
}

async fn tell(context: &Context<'_>, reported: &Reported<'_>, interest: Interest) {
    let Interest { slow, settings } = interest;
    let counts = slow && is_sampled(context, context.server.profiling.sample_rate());
    let by_filter = settings.filter.as_ref().map(|filter| {
        let record = recording::record(context, reported);
        filter.matches(record.as_raw())
    });
    if by_filter.unwrap_or(counts) {
        write_line(context, reported);
    }
    let is_recorded = match settings.level {
        ProfilingLevel::Off => false,
        ProfilingLevel::Slow => by_filter.unwrap_or(counts),
        ProfilingLevel::All => by_filter.unwrap_or(true),
    };
    if is_recorded && reported.is_entered {
        recording::write(context, reported).await;
    }
}

fn is_sampled(context: &Context<'_>, rate: f64) -> bool {
    rate >= 1.0 || (context.server.host.random() as f64) < rate * u64::MAX as f64
}

fn write_line(context: &Context<'_>, reported: &Reported<'_>) {
    let bytes_max = context.server.parameters.log_bytes_max();
    let hides_data = context.server.parameters.hides_client_data();
    let shown = |command| {
        let shown = redaction::command(command, bytes_max);
        if hides_data { redaction::without_values(&shown) } else { shown }
    };
    let body = shown(reported.body);
    let originating = reported.originating.map(shown);
    let error = reported.error;
    tracing::info!(
        target: "COMMAND",
        id = 51803,
        ctx = context.client.name(),
        type = reported.log_type,
        ns = &*reported.namespace,
        appName = context.client.app_name(),
        json.command = json::text(&body),
        json.originatingCommand = originating.as_ref().map(json::text),
        planSummary = reported.plan.as_deref(),
        queryShapeHash = reported.shape_hash(),
        cursorid = reported.cursor,
        keysExamined = reported.count("keysExamined"),
        docsExamined = reported.count("docsExamined"),
        hasSortStage = reported.sorted.then_some(true),
        usedDisk = reported.used_disk.then_some(true),
        cursorExhausted = reported.cursor_exhausted.then_some(true),
        nMatched = reported.count("nMatched"),
        nModified = reported.count("nModified"),
        nUpserted = reported.count("nUpserted"),
        ninserted = reported.count("ninserted"),
        ndeleted = reported.count("ndeleted"),
        numYields = 0,
        nreturned = reported.count("nreturned"),
        ok = error.map(|_| 0),
        errMsg = error.map(|error| if hides_data { HIDDEN } else { error.message() }),
        errName = error.map(|error| error.code().name().into_owned()),
        errCode = error.map(|error| error.code().number()),
        reslen = reported.reply_bytes,
        remote = context.client.remote_text(),
        protocol = "op_msg",
        durationMillis = reported.millis(),
        "Slow query"
    );
}

#[cfg(test)]
mod tests;
