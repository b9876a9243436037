//! Measures the progress of the Tokio workers that serve clients, for stall detection.
//!
//! The probe submits an empty task, so that an idle runtime also makes progress. Under overload
//! that task can wait in a long queue, so the workers' busy time counts as well. A worker publishes
//! its busy time only between tasks, and therefore not while it is blocked.
//!
//! The task also wakes a parked worker, which then polls the sockets. Otherwise one blocked worker
//! can leave them unpolled (<https://github.com/tokio-rs/tokio/issues/4730>).

use parking_lot::Mutex;
use quire_consensus::ClientProbe;
use quire_failpoints::FailPoints;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

pub struct RuntimeProbe {
    runtime: Handle,
    points: Arc<FailPoints>,
    tasks: Mutex<ProbeTasks>,
}

/// At most one task is pending, so that they do not accumulate in a blocked runtime.
struct ProbeTasks {
    pending: JoinHandle<()>,
    finished: u64,
}

impl RuntimeProbe {
    pub fn new(runtime: Handle, points: Arc<FailPoints>) -> RuntimeProbe {
        let tasks = Mutex::new(ProbeTasks { pending: runtime.spawn(async {}), finished: 0 });
        RuntimeProbe { runtime, points, tasks }
    }

    /// Applies the `quireBlockClientThreads` fail point.
    fn block_workers_if_requested(&self) {
        let Some(block) = self.points.quire_block_client_threads.enter() else { return };
        let duration = block.duration;
        let started = Instant::now();

        for _ in 0..self.runtime.metrics().num_workers() {
            self.runtime.spawn(async move {
                std::thread::sleep(duration.saturating_sub(started.elapsed()));
            });
        }
    }
}

impl ClientProbe for RuntimeProbe {
    fn progress(&self) -> u64 {
        let mut tasks = self.tasks.lock();
        if tasks.pending.is_finished() {
            self.block_workers_if_requested();
            tasks.finished += 1;
            tasks.pending = self.runtime.spawn(async {});
        }

        let metrics = self.runtime.metrics();
        let workers = 0..metrics.num_workers();
        let busy: Duration = workers.map(|worker| metrics.worker_total_busy_duration(worker)).sum();
        tasks.finished.wrapping_add(busy.as_micros() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::sync_channel;
    use tokio::runtime::Builder;

    #[test]
    fn other_tasks_count_as_progress_while_the_probe_is_queued() {
        let runtime = Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
        let probe = RuntimeProbe::new(runtime.handle().clone(), Arc::default());
        probe.tasks.lock().pending = runtime.spawn(std::future::pending());

        // Each task blocks the worker until the test receives its two messages.
        let (sender, receiver) = sync_channel(0);
        for _ in 0..1_000 {
            let sender = sender.clone();
            runtime.spawn(async move { sender.send(()).and_then(|()| sender.send(())) });
        }
        receiver.recv().expect("the first task runs");

        let blocked = probe.progress();
        std::thread::sleep(Duration::from_millis(20));
        assert_eq!(probe.progress(), blocked);

        assert_eq!(receiver.iter().take(500).count(), 500);
        assert_ne!(probe.progress(), blocked);
    }
}
