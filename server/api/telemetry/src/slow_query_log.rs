//! Decides which operations are logged as slow or profiled, and writes the "Slow query" line in the
//! format that log analysis tools parse.

use crate::operation_report::OperationReport;
use crate::profiling::{DatabaseSettings, Profiling, ProfilingLevel};
use crate::recording;
use quire_compat::json;
use quire_compat::parameters::Parameters;
use quire_request::client::Client;
use quire_request::host::Host;
use quire_request::redaction;
use quire_request::redaction::HIDDEN;
use std::time::Duration;

/// The reasons to report an operation: it was slow, or its database is profiled.
pub struct ReportTrigger {
    slow: bool,
    settings: DatabaseSettings,
}

impl ReportTrigger {
    /// Returns the reasons to log or profile an operation, or `None` in the common case that there
    /// are none.
    pub fn of(
        profiling: &Profiling,
        database: &str,
        took: Duration,
        may_be_slow: bool,
    ) -> Option<Self> {
        let slow = may_be_slow && took >= profiling.slow_after();
        let settings = profiling.settings(database);
        (slow || settings.level != ProfilingLevel::Off).then_some(ReportTrigger { slow, settings })
    }

    pub fn is_slow(&self) -> bool {
        self.slow
    }

    pub fn has_filter(&self) -> bool {
        self.settings.filter.is_some()
    }

    /// Logs the operation if it qualifies as slow. Returns whether the profiler should record it.
    pub fn report(
        self,
        reported: &OperationReport<'_>,
        client: &Client,
        profiling: &Profiling,
        parameters: &Parameters,
        host: &dyn Host,
    ) -> bool {
        let ReportTrigger { slow, settings } = self;
        let counts = slow && is_sampled(host, profiling.sample_rate());
        let by_filter = settings.filter.as_ref().map(|filter| {
            let record = recording::record(client, reported, host.now_millis());
            matches!(filter.matches(record.as_raw()), Ok(true))
        });
        if by_filter.unwrap_or(counts) {
            write_line(client, parameters, reported);
        }
        let is_recorded = match settings.level {
            ProfilingLevel::Off => false,
            ProfilingLevel::Slow => by_filter.unwrap_or(counts),
            ProfilingLevel::All => by_filter.unwrap_or(true),
        };
        is_recorded && reported.is_profiled
    }
}

fn is_sampled(host: &dyn Host, rate: f64) -> bool {
    rate >= 1.0 || (host.random() as f64) < rate * u64::MAX as f64
}

fn write_line(client: &Client, parameters: &Parameters, reported: &OperationReport<'_>) {
    let bytes_max = parameters.log_bytes_max();
    let hides_data = parameters.redacts_client_data();
    let redacted = |command| {
        let redacted = redaction::command(command, bytes_max);
        if hides_data { redaction::without_values(&redacted) } else { redacted }
    };
    let body = redacted(reported.body);
    let originating = reported.originating.map(redacted);
    let error = reported.error;
    tracing::info!(
        target: "COMMAND",
        id = 51803,
        ctx = client.name(),
        type = reported.log_type,
        ns = &*reported.namespace,
        appName = client.app_name(),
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
        remote = client.remote_text(),
        protocol = "op_msg",
        durationMillis = reported.millis(),
        "Slow query"
    );
}
