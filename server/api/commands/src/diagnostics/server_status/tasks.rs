//! The `backgroundTasks` section of `serverStatus`, with one document for each task.

use super::saturating_i64;
use quire_bson::{DateTime, DocBuilder, RawValue};
use quire_request::command::{AccessTarget, PrivilegeAction};
use quire_server_state::Context;
use quire_tasks::TaskStatus;

pub(super) fn append(b: &mut DocBuilder, context: &Context<'_>) {
    // An error can quote a document, so it requires the same privilege as the server log.
    let may_read_errors = context.allows(&AccessTarget::Cluster, &[PrivilegeAction::GetLog]);

    for mut status in context.server.tasks().statuses() {
        status.last_error = status.last_error.filter(|_| may_read_errors);
        b.append_with(status.name, |b| append_task(b, &status));
    }
}

fn append_task(b: &mut DocBuilder, status: &TaskStatus) {
    for (name, count) in [
        ("instances", status.instances as u64),
        ("successes", status.successes),
        ("failures", status.failures),
        ("panics", status.panics),
        ("consecutiveFailures", status.consecutive_failures.into()),
        ("runningMillis", status.running_for.as_millis() as u64),
        ("memoryBytes", status.memory_bytes as u64),
        ("peakMemoryBytes", status.peak_memory_bytes as u64),
    ] {
        b.append_i64(name, saturating_i64(count));
    }

    if let Some(time) = status.last_success {
        b.append("lastSuccess", RawValue::DateTime(DateTime::from(time).timestamp_millis()));
    }
    if let Some(error) = &status.last_error {
        b.append_str("lastError", error);
    }
}
