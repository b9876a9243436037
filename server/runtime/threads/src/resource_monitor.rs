//! The tasks that watch memory and CPU use from outside the operations (design record 0022).
//!
//! They have their own threads, so they keep working while all Tokio workers are blocked.

mod old_catalogs;
mod retained_memory;
mod shortage;
mod stalls;

use crate::spare_workers::SpareWorkers;
use crate::worker_admission::WORKERS;
use quire_execution::clear_collection_caches;
use quire_memory::{FragmentationScan, MemoryPressure, ProcessMemory, ScanScope};
use quire_server_state::Server;
use quire_tasks::{Next, Task};
use retained_memory::RetainedMemoryLimit;
use stalls::StallMonitor;
use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

const CHECK_EVERY: Duration = Duration::from_millis(100);

/// The interval between memory checks once half of the limit is in use, and while scripts run. A script can grow
/// without a checkpoint.
const NEAR_LIMIT_EVERY: Duration = Duration::from_millis(20);

/// The minimum interval at which the heap's caches are cleared, because refilling them costs CPU time.
const CLEAR_EVERY: Duration = Duration::from_millis(500);

pub fn start(server: &Arc<Server>, spare_workers: Weak<SpareWorkers>) -> io::Result<()> {
    let mut memory = MemoryMonitor::new(server.clone());
    server.tasks().spawn_thread(Task::new("memory-limit"), move || Ok(memory.check()))?;

    let limited = server.clone();
    server
        .tasks()
        .spawn_thread(Task::new("old-catalogs"), move || Ok(old_catalogs::limit(&limited)))?;

    let mut retained = RetainedMemoryLimit::new(server.clone());
    server.tasks().spawn_thread(Task::new("retained-memory"), move || Ok(retained.check()))?;

    let mut stalls = StallMonitor::new(server.clone(), spare_workers);
    server.tasks().spawn_thread(Task::new("cpu-stalls"), move || {
        stalls.check();
        Ok(Next::After(CHECK_EVERY))
    })?;
    Ok(())
}

struct MemoryMonitor {
    server: Arc<Server>,
    configured_cache_bytes: usize,
    cache_bytes: usize,
    cleared_at: Instant,
    fragmentation: FragmentationScan,
}

impl MemoryMonitor {
    fn new(server: Arc<Server>) -> MemoryMonitor {
        let capacity = server.groups().replicated().documents.engine_stats().cache_capacity_bytes;
        let cache_bytes = usize::try_from(capacity).unwrap_or(usize::MAX);
        MemoryMonitor {
            server,
            configured_cache_bytes: cache_bytes,
            cache_bytes,
            cleared_at: Instant::now(),
            fragmentation: FragmentationScan::default(),
        }
    }

    fn check(&mut self) -> Next {
        let budget = &self.server.workspace().memory;
        let process = &budget.process;

        process.children.measure();
        process.measure(|process| process.pressure() >= MemoryPressure::ShrinkCaches);
        let cache_bytes =
            process.next_cache_capacity(self.cache_bytes, self.configured_cache_bytes);
        // Blocks that were in use at the last eviction can keep the cache above an unchanged capacity.
        if cache_bytes != self.cache_bytes || process.pressure() >= MemoryPressure::Spill {
            self.server.groups().replicated().documents.limit_caches(cache_bytes);
            self.cache_bytes = cache_bytes;
        }

        let is_short = process.pressure() >= MemoryPressure::Spill
            || budget.shortage_bytes() > 0
            || !self.server.operations().suspensions.for_memory.is_empty();
        if is_short && self.cleared_at.elapsed() >= CLEAR_EVERY {
            clear_heap_caches(&self.server);
            self.cleared_at = Instant::now();
        }

        // While memory is plentiful, fragmentation is no reason to spill or to cancel an operation.
        let is_plentiful = process.pressure() == MemoryPressure::None;
        self.fragmentation.advance(if is_plentiful {
            ScanScope::Unevictable
        } else {
            ScanScope::All
        });

        // Operations register at their checkpoints, but work on a blocking thread has none.
        for operation in self.server.operations().list() {
            operation.register_as_consumer();
        }
        budget.enforce(None);
        WORKERS.set_memory_critical(process.pressure() >= MemoryPressure::Cancel);

        Next::After(check_interval(process))
    }
}

/// Clears the caches that consist of small allocations. Their limits omit the slabs that those pin, which can be
/// many times larger.
fn clear_heap_caches(server: &Server) {
    clear_collection_caches();
    server.profiling().clear_parsed_filters();
    server.security().shrink_rights_cache();
    server.changes().try_clear_caches();
    for group in server.groups().all() {
        group.documents.clear_time_series_cache();
    }
}

fn check_interval(process: &ProcessMemory) -> Duration {
    let is_near_limit = process.used_bytes() > process.limit_bytes() / 2;
    if is_near_limit || process.children.bytes() > 0 { NEAR_LIMIT_EVERY } else { CHECK_EVERY }
}
