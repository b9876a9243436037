//! Reports CPU stalls, and keeps them from blocking other tenants (design record 0022).
//!
//! A stalled thread cannot be stopped, but the kernel preempts it. It harms others mainly through the Tokio worker,
//! the turn or the CPU permit that it holds, so the server adds a spare one of each for as long as the stall lasts.
//!
//! A tenant could stall the spares too. Once it has stalled as many threads as there are CPUs, it is therefore
//! suspended: its operations are cancelled, and new ones are refused. That happens before the spares are added.

use crate::compute_threads::cpu_count;
use crate::spare_workers::{SpareWorkers, spare_count};
use crate::worker_admission::WORKERS;
use quire_memory::Tenant;
use quire_request::operations::Operation;
use quire_server_state::Server;
use quire_tasks::cpu_stalls::{self, Activity, CpuStall, CpuStallDetector};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

pub(super) struct StallMonitor {
    server: Arc<Server>,
    spare_workers: Weak<SpareWorkers>,
    detector: CpuStallDetector,
    /// A tenant with this many stalled threads is suspended.
    suspension_threshold: usize,
    spares_in_service: usize,
}

impl StallMonitor {
    pub(super) fn new(server: Arc<Server>, spare_workers: Weak<SpareWorkers>) -> StallMonitor {
        StallMonitor {
            server,
            spare_workers,
            detector: CpuStallDetector::default(),
            suspension_threshold: cpu_count().max(2),
            spares_in_service: 0,
        }
    }

    pub(super) fn check(&mut self) {
        let new_stalls = self.detector.poll(self.server.parameters().cpu_stall_threshold());
        let stalled = self.detector.stalled();
        if stalled.is_empty() && self.spares_in_service == 0 {
            return;
        }

        let operations = self.server.operations().list();
        for stall in &new_stalls {
            log_stall(stall, operation_of(stall.activity, &operations));
        }
        self.suspend_offenders(&stalled, &operations);
        self.set_spares(stalled.len().min(spare_count()));

        if !new_stalls.is_empty() {
            cpu_stalls::wake_watched_tasks();
        }
    }

    fn suspend_offenders(&self, stalled: &[Activity], operations: &[Arc<Operation>]) {
        let mut by_tenant = BTreeMap::<Tenant, Vec<&Operation>>::new();
        for operation in stalled.iter().filter_map(|activity| operation_of(*activity, operations)) {
            by_tenant.entry(operation.tenant).or_default().push(operation);
        }
        by_tenant.retain(|_, own| own.len() >= self.suspension_threshold);
        let offenders = BTreeSet::from_iter(by_tenant.keys().copied());

        let suspensions = &self.server.operations().suspensions;
        let suspended_before = suspensions.for_stalls.replace(offenders.clone());
        for (_, own) in by_tenant.iter().filter(|(tenant, _)| !suspended_before.contains(tenant)) {
            tracing::warn!(
                target: "CONTROL",
                id = 7_148_005,
                ns = own.first().map(|operation| operation.namespace.as_str()),
                stalledThreads = own.len(),
                "Suspended a database until its CPU stalls end"
            );
        }

        // List the operations again, because more may have been admitted before the suspension.
        for operation in self.server.operations().list() {
            if offenders.contains(&operation.tenant) {
                operation.cancel_for_stalls();
            }
        }
    }

    fn set_spares(&mut self, count: usize) {
        self.spares_in_service = count;
        self.server.compute_pool().set_spare_cpus(count);
        WORKERS.set_spare_turns(count);
        if let Some(spare_workers) = self.spare_workers.upgrade() {
            spare_workers.set_in_service(count);
        }
    }
}

fn operation_of(activity: Activity, operations: &[Arc<Operation>]) -> Option<&Operation> {
    let Activity::Connection { id } = activity else { return None };
    operations.iter().find(|operation| operation.client.id == id).map(Arc::as_ref)
}

fn log_stall(stall: &CpuStall, operation: Option<&Operation>) {
    let (connection, task) = match stall.activity {
        Activity::Connection { id } => (Some(id), None),
        Activity::Task { name } => (None, Some(name)),
        Activity::Apply { first_index, allowance } => {
            return tracing::warn!(
                target: "CONTROL",
                id = 7_148_001,
                cpuMillis = stall.cpu_time.as_millis() as u64,
                allowedMillis = allowance.as_millis() as u64,
                logIndex = first_index,
                "CPU stall: applying log entries takes longer than their cost allows"
            );
        }
    };

    tracing::warn!(
        target: "CONTROL",
        id = 7_148_001,
        cpuMillis = stall.cpu_time.as_millis() as u64,
        task,
        connectionId = connection,
        opId = operation.map(|operation| operation.id),
        command = operation.map(|operation| operation.command.name),
        ns = operation.map(|operation| operation.namespace.as_str()),
        "CPU stall: work is running without yielding or checking for interruption"
    );
}
