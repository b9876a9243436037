//! The metrics of the background tasks, labelled with the task's name.

use super::text::MetricsPage;
use quire_tasks::TaskStatus;
use std::time::UNIX_EPOCH;

pub(super) fn write_metrics(page: &mut MetricsPage<'_>, tasks: &[TaskStatus]) {
    let mut write = |name: &str, kind: &str, help: &str, value: fn(&TaskStatus) -> u64| {
        page.describe(name, kind, help);
        for task in tasks {
            page.labelled(name, "task", task.name, value(task));
        }
    };

    let help = "Successful rounds of a background task.";
    write("quire_task_successes_total", "counter", help, |task| task.successes);
    let help = "Rounds that returned an error or panicked.";
    write("quire_task_failures_total", "counter", help, |task| task.failures);
    write("quire_task_panics_total", "counter", "Rounds that panicked.", |task| task.panics);

    let help = "Failed rounds since the last successful one.";
    write("quire_task_consecutive_failures", "gauge", help, |task| {
        task.consecutive_failures.into()
    });
    let help = "End of the last successful round, in seconds since the Unix epoch, or 0.";
    write("quire_task_last_success_timestamp_seconds", "gauge", help, last_success_seconds);
    let help = "Age of the round in progress, or 0.";
    write("quire_task_running_seconds", "gauge", help, |task| task.running_for.as_secs());
    let help = "Live heap memory that the task has allocated.";
    write("quire_task_memory_bytes", "gauge", help, |task| task.memory_bytes as u64);
}

fn last_success_seconds(task: &TaskStatus) -> u64 {
    let since_epoch = task.last_success.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    since_epoch.map_or(0, |duration| duration.as_secs())
}
