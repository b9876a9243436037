//! Build information and process metrics, under the standard names of Prometheus's client
//! libraries.

use super::text::MetricsPage;
use quire_process::machine;
use quire_server_state::Server;
use std::time::UNIX_EPOCH;

pub(super) fn write_metrics(page: &mut MetricsPage<'_>, server: &Server) {
    let facts = server.info();
    page.info(
        "quire_build_info",
        "Quire version, git revision and emulated MongoDB version.",
        &[
            ("version", env!("CARGO_PKG_VERSION")),
            ("revision", facts.git_revision),
            ("mongodb_version", &facts.emulated_version.version()),
        ],
    );
    let since = facts.started_at.duration_since(UNIX_EPOCH).unwrap_or_default();
    let help = "Start time of the process, in seconds since the Unix epoch.";
    page.gauge("process_start_time_seconds", help, since.as_secs_f64());
    let used = server.host().process_usage();
    let seconds = used.user_micros.saturating_add(used.system_micros) as f64 / 1e6;
    page.counter(
        "process_cpu_seconds_total",
        "Total user and system CPU time, in seconds.",
        seconds,
    );
    let help = "Panics in requests, background tasks and all other threads.";
    page.counter("quire_panics_total", help, server.host().defects());
    page.gauge("process_threads", "Number of OS threads.", used.threads);
    let memory = server.host().memory();
    page.gauge("process_resident_memory_bytes", "Resident memory size in bytes.", memory.resident);
    page.gauge(
        "process_virtual_memory_bytes",
        "Virtual memory size in bytes.",
        memory.virtual_size,
    );
    let (open, most) = machine::descriptors();
    page.gauge("process_open_fds", "Open file descriptors.", open);
    if let Some(most) = most {
        page.gauge("process_max_fds", "Maximum number of open file descriptors.", most);
    }
}
