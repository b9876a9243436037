//! The content of the HTTP port: readiness, the console and Prometheus metrics.

mod backup;
mod bucket;
mod collections;
mod process;
mod replica_set;
mod search;
mod tasks;
mod text;

use crate::console::ConsoleAccess;
use crate::health::HealthFault;
use crate::listener::HttpSource;
use crate::oplog_window::OplogWindow;
use quire_execution::wait::BoxedFuture;
use quire_logging::Logging;
use quire_process::shutdown::Shutdown;
use quire_replset::{MemberState, ReplicaSet};
use quire_request::tls::TlsStatus;
use quire_security::access_control::authorize_http_request;
use quire_server_state::Server;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use text::MetricsPage;

pub struct Metrics {
    pub server: Arc<Server>,
    pub shutdown: Arc<Shutdown>,
    pub logging: Arc<Logging>,
    pub console: Option<Arc<ConsoleAccess>>,
    /// Stays set, so that elections do not affect readiness.
    pub has_caught_up: AtomicBool,
}

impl HttpSource for Metrics {
    fn fault(&self) -> Option<HealthFault> {
        let group = self.server.groups().replicated();
        HealthFault::of(group.replica(), group.sequencer.disk_space())
    }

    fn ready(&self) -> Result<(), String> {
        if self.shutdown.has_started() {
            return Err("shutting down".to_owned());
        }
        // Clients must still reach a full server, to read and to delete.
        if let Some(fault) = self.fault().filter(|fault| !matches!(fault, HealthFault::DiskFull)) {
            return Err(fault.to_string());
        }

        let Some(set) = self.server.replica_set() else { return Ok(()) };
        match set.local_status().state {
            MemberState::Secondary
                if !self.has_caught_up.load(Ordering::Relaxed) && !self.follows_primary(set) =>
            {
                Err("the member has not yet caught up with a primary".to_owned())
            }
            MemberState::Primary | MemberState::Secondary => {
                self.has_caught_up.store(true, Ordering::Relaxed);
                Ok(())
            }
            other => Err(format!("member state is {}, not PRIMARY or SECONDARY", other.name())),
        }
    }

    fn admit<'a>(
        &'a self,
        remote: Option<SocketAddr>,
        authorization: Option<&'a str>,
    ) -> BoxedFuture<'a, quire_errors::Result<bool>> {
        Box::pin(authorize_http_request(self.server.security(), remote, authorization))
    }

    fn is_own_name(&self, name: &str) -> bool {
        let members = self.server.replica_set().map(|set| set.stats().members).unwrap_or_default();
        members.iter().any(|member| member.is_self && member.host.host().eq_ignore_ascii_case(name))
    }

    fn console(&self) -> Option<&ConsoleAccess> {
        self.console.as_deref()
    }

    fn metrics(&self, out: &mut String) {
        let mut page = MetricsPage { out };
        process::write_metrics(&mut page, &self.server);
        page.gauge(
            "quire_healthy",
            "1 unless the server is stalled or its Raft log has failed.",
            u8::from(self.fault().is_none()),
        );
        self.operations(&mut page);
        self.transactions(&mut page);
        collections::write_metrics(&mut page, &self.server);
        self.connections(&mut page);
        self.storage(&mut page);
        search::write_metrics(&mut page, &self.server);
        self.log(&mut page);
        tasks::write_metrics(&mut page, &self.server.tasks().statuses());
        if let Some(service) = self.server.backup() {
            backup::write_metrics(&mut page, &service.status());
        }
        if let Some(set) = self.server.replica_set() {
            replica_set::write_metrics(&mut page, &set.stats(), self.oplog_window());
        }
    }
}

fn encryption(page: &mut MetricsPage<'_>, status: &TlsStatus) {
    let name = "quire_tls_connections_total";
    page.describe(name, "counter", "TLS connections by protocol version.");
    for (version, count) in ["1.2", "1.3"].into_iter().zip(status.connections) {
        page.labelled(name, "version", version, count);
    }
    page.gauge(
        "quire_tls_certificate_expiry_seconds",
        "Expiry time of the server certificate, in seconds since the Unix epoch.",
        status.expires_millis / 1000,
    );
}

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

impl Metrics {
    /// A rolling restart may continue only when this member can acknowledge writes. This compares the
    /// log, because a delayed member applies it later.
    fn follows_primary(&self, set: &ReplicaSet) -> bool {
        const LAG_SECONDS_MAX: u32 = 5;
        let replica = self.server.groups().replicated().replica();
        let last = replica.log().last_index().0;
        let logged =
            replica.log().read(last..=last, 1).ok().and_then(|it| Some(it.first()?.timestamp));
        let own = logged.into_iter().fold(replica.applied().timestamp, Ord::max).seconds();
        let primary = set.stats().members.into_iter().find(|it| it.state == MemberState::Primary);
        replica.view().leader.is_some()
            && primary.is_some_and(|it| it.op_time.ts.time.saturating_sub(own) <= LAG_SECONDS_MAX)
    }

    /// Returns the oplog window, or `None` on a standalone.
    fn oplog_window(&self) -> Option<OplogWindow> {
        self.server.replica_set()?;
        let replica = self.server.groups().replicated().replica();
        OplogWindow::of(replica.log().as_ref(), replica.applied().timestamp)
    }

    fn operations(&self, page: &mut MetricsPage<'_>) {
        let counters = self.server.counters();
        let name = "quire_operations_total";
        page.describe(name, "counter", "Operations by type.");
        for (class, counter) in [
            ("insert", &counters.insert),
            ("query", &counters.query),
            ("update", &counters.update),
            ("delete", &counters.delete),
            ("getmore", &counters.getmore),
            ("command", &counters.command),
        ] {
            page.labelled(name, "class", class, read(counter));
        }
        let name = "quire_operation_seconds";
        page.describe(name, "histogram", "Operation latency in seconds.");
        page.histogram(name, "reads", &counters.reads);
        page.histogram(name, "writes", &counters.writes);
        page.histogram(name, "commands", &counters.commands);
        let name = "quire_commands_total";
        page.describe(name, "counter", "Number of commands executed, by command name.");
        let by_command = counters.by_command.lock().clone();
        for (command, (calls, _)) in &by_command {
            page.labelled(name, "command", command, *calls);
        }
        let name = "quire_commands_failed_total";
        page.describe(name, "counter", "Number of commands that failed, by command name.");
        for (command, (_, failed)) in &by_command {
            page.labelled(name, "command", command, *failed);
        }
        let slow = counters.slow_operations();
        page.counter("quire_slow_operations_total", "Operations slower than `slowms`.", slow);
        page.gauge(
            "quire_change_streams_open",
            "Open change streams.",
            self.server.changes().open_streams(),
        );
        let cursors = self.server.cursors().counts();
        page.gauge("quire_cursors_open", "Open cursors.", cursors.open);
        page.counter(
            "quire_cursors_timed_out_total",
            "Cursors closed after an idle timeout.",
            cursors.timed_out,
        );
    }

    fn transactions(&self, page: &mut MetricsPage<'_>) {
        let stats = &self.server.transactions().checkouts().transactions;
        page.gauge("quire_transactions_open", "Open transactions.", read(&stats.open));
        page.counter(
            "quire_transactions_committed_total",
            "Committed transactions.",
            read(&stats.committed),
        );
        page.counter(
            "quire_transactions_started_total",
            "Started transactions.",
            read(&stats.started),
        );
    }

    fn connections(&self, page: &mut MetricsPage<'_>) {
        let counts = self.server.host().connections();
        page.gauge("quire_connections_current", "Open connections.", counts.current);
        page.gauge(
            "quire_connections_active",
            "Connections that are executing a request.",
            counts.active,
        );
        page.counter(
            "quire_connections_created_total",
            "Connections accepted.",
            counts.total_created,
        );
        page.counter("quire_connections_rejected_total", "Connections rejected.", counts.rejected);
        let ingress = self.server.ingress();
        page.counter(
            "quire_connections_rate_refused_total",
            "Connections rejected by the connection rate limit.",
            ingress.connections_rejected(),
        );
        let name = "quire_requests_refused_total";
        page.describe(
            name,
            "counter",
            "Requests rejected by admission control, labelled by the limit that was exceeded.",
        );
        page.labelled(name, "limit", "rate", ingress.requests_rejected());
        page.labelled(name, "limit", "in_flight", ingress.requests_over_in_flight_limit());
        let network = self.server.host().network();
        page.counter(
            "quire_network_received_bytes_total",
            "Bytes received from the network.",
            network.physical_bytes_in,
        );
        page.counter(
            "quire_network_sent_bytes_total",
            "Bytes sent to the network.",
            network.physical_bytes_out,
        );
        page.counter("quire_network_requests_total", "Requests received.", network.requests);
        if let Some(tls) = self.server.host().tls() {
            encryption(page, &tls.status());
        }
        page.counter(
            "quire_log_lines_dropped_total",
            "Server log lines dropped because the log could not be written fast enough.",
            self.logging.dropped(),
        );
        self.request_memory(page);
        self.isolation(page);
    }

    fn isolation(&self, page: &mut MetricsPage<'_>) {
        let budget = &self.server.workspace().memory;
        page.gauge(
            "quire_memory_limit_bytes",
            "Memory limit of the server.",
            budget.process.limit_bytes(),
        );
        page.gauge(
            "quire_memory_used_bytes",
            "Resident memory of the server and its script workers.",
            budget.process.used_bytes(),
        );
        page.counter(
            "quire_memory_cancellations_total",
            "Operations cancelled to stay within the memory limit.",
            budget.consumers.cancellations(),
        );
        page.counter(
            "quire_cpu_stalls_total",
            "Times that work ran too long without yielding or checking for interruption.",
            quire_tasks::cpu_stalls::count(),
        );
    }

    fn request_memory(&self, page: &mut MetricsPage<'_>) {
        let budget = &self.server.workspace().memory;
        let name = "quire_request_memory_max_bytes";
        page.gauge(name, "Memory limit for all requests together.", budget.bytes_max());
        let name = "quire_request_memory_bytes";
        page.describe(
            name,
            "gauge",
            "Memory in use by requests, labelled by the component that uses it.",
        );
        for share in budget.shares() {
            page.labelled(name, "user", share.user.name(), share.bytes as u64);
        }
        let name = "quire_request_memory_refused_total";
        page.describe(
            name,
            "counter",
            "Allocations rejected by the request memory limit, labelled by the requesting \
             component.",
        );
        for share in budget.shares() {
            page.labelled(name, "user", share.user.name(), share.rejected);
        }
    }

    fn storage(&self, page: &mut MetricsPage<'_>) {
        let documents = &self.server.groups().replicated().documents;
        let stats = documents.engine_stats();
        page.gauge(
            "quire_storage_disk_bytes",
            "Size of the storage engine's live files, including those in a bucket.",
            stats.disk_bytes,
        );
        page.gauge(
            "quire_storage_memtable_bytes",
            "Size of the memtables that are not yet flushed.",
            stats.memtable_bytes,
        );
        page.gauge(
            "quire_storage_cache_bytes",
            "Memory used by the block cache and memtables.",
            stats.cache_bytes,
        );
        page.gauge(
            "quire_storage_time_series_cache_bytes",
            "Memory used by the cache of decoded time series blocks.",
            documents.time_series_cache_bytes(),
        );
        page.gauge(
            "quire_storage_pending_compaction_bytes",
            "Bytes pending compaction.",
            stats.pending_compaction_bytes,
        );
        page.gauge(
            "quire_storage_write_stalled",
            "1 while the storage engine is stalling writes, otherwise 0.",
            u8::from(stats.write_stalled),
        );
        if let Some(stats) = &stats.bucket {
            bucket::write_metrics(page, stats);
        }
        if let Some(disk) = self.server.host().disk() {
            page.gauge("quire_disk_free_bytes", "Free space on the data disk.", disk.free);
            page.gauge("quire_disk_total_bytes", "Total size of the data disk.", disk.total);
        }
    }

    fn log(&self, page: &mut MetricsPage<'_>) {
        let stats = self.server.groups().replicated().replica().stats();
        page.gauge("quire_log_term", "Current Raft term.", stats.term);
        page.gauge(
            "quire_log_first_index",
            "Index of the oldest retained log entry.",
            stats.log.first,
        );
        page.gauge("quire_log_last_index", "Index of the newest log entry.", stats.log.last);
        page.gauge(
            "quire_log_applied_index",
            "Index of the last applied log entry.",
            self.server.groups().replicated().replica().applied().index,
        );
        page.gauge(
            "quire_log_queued",
            "Proposals waiting to be appended to the log.",
            stats.queued,
        );
        page.counter("quire_log_syncs_total", "Log syncs to disk.", stats.log.syncs);
        page.counter(
            "quire_log_appended_bytes_total",
            "Bytes appended to the log.",
            stats.log.appended_bytes,
        );
        page.counter("quire_log_groups_total", "Group commits.", stats.groups);
        page.counter("quire_log_entries_total", "Committed log entries.", stats.committed_entries);
    }
}
