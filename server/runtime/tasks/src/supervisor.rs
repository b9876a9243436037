//! The registry of tasks, which starts them, reports on them and stops them.

use crate::instance::{Instance, Placement, TaskTotals};
use crate::loops::{AsyncRound, block_until, run_on_thread, run_on_workers};
use crate::{RoundResult, Task, TaskStatus};
use parking_lot::Mutex;
use quire_failpoints::FailPoints;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};
use tokio::sync::{Notify, SetOnce};

/// Tasks recurse over documents and expressions, as requests do.
const STACK_BYTES: usize = 8 << 20;

/// Runs the background tasks of one server. Dropping it does not stop them.
#[derive(Default)]
pub struct TaskSupervisor {
    fail_points: Arc<FailPoints>,
    registry: Mutex<Registry>,
}

#[derive(Default)]
struct Registry {
    totals: BTreeMap<&'static str, Arc<TaskTotals>>,
    instances: Vec<Arc<Instance>>,
    /// The placements that have been shut down. A task that is started there runs no round.
    stopped: Vec<Placement>,
}

impl Registry {
    fn running(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.iter().filter(|instance| !instance.ended.initialized())
    }
}

impl TaskSupervisor {
    pub fn new(fail_points: Arc<FailPoints>) -> TaskSupervisor {
        TaskSupervisor { fail_points, registry: Mutex::default() }
    }

    /// Starts an asynchronous task, each of whose rounds receives a clone of `state`. Must be called
    /// on a Tokio runtime. The task is cancelled when the shutdown starts.
    pub fn spawn<S, F>(&self, task: Task, state: S, round: fn(S) -> F) -> TaskHandle
    where
        S: Clone + Send + 'static,
        F: Future<Output = RoundResult> + Send + 'static,
    {
        self.spawn_boxed(task, Box::new(move || Box::pin(round(state.clone()))))
    }

    fn spawn_boxed(&self, task: Task, round: AsyncRound) -> TaskHandle {
        let instance = self.register(&task, Placement::Workers);
        let guard = EndGuard(instance.clone());
        tokio::spawn(async move { run_on_workers(&guard.0, task.first_round, round).await });
        TaskHandle(instance)
    }

    /// Starts a task on its own thread, where it may block and does not depend on Tokio. The task
    /// runs until the end of the shutdown.
    pub fn spawn_thread(
        &self,
        task: Task,
        round: impl FnMut() -> RoundResult + Send + 'static,
    ) -> io::Result<TaskHandle> {
        let instance = self.register(&task, Placement::OwnThread);
        let guard = EndGuard(instance.clone());
        let builder = thread::Builder::new().name(task.name.to_owned()).stack_size(STACK_BYTES);
        builder.spawn(move || run_on_thread(&guard.0, task.first_round, round))?;
        Ok(TaskHandle(instance))
    }

    fn register(&self, task: &Task, placement: Placement) -> Arc<Instance> {
        let mut registry = self.registry.lock();
        let instance = Arc::new(Instance {
            name: task.name,
            placement,
            backoff: task.backoff,
            totals: registry.totals.entry(task.name).or_default().clone(),
            fail_points: self.fail_points.clone(),
            progress: Mutex::default(),
            woken: Notify::new(),
            stop_requested: SetOnce::new(),
            ended: SetOnce::new(),
        });
        if registry.stopped.contains(&placement) {
            instance.request_stop();
        }

        registry.instances.retain(|other| !other.ended.initialized());
        registry.instances.push(instance.clone());
        instance
    }

    /// Returns the status of every task that has been started, sorted by name.
    pub fn statuses(&self) -> Vec<TaskStatus> {
        let registry = self.registry.lock();
        let mut statuses = Vec::new();
        for (&name, totals) in &registry.totals {
            let mut status = TaskStatus {
                name,
                memory_bytes: totals.memory.bytes(),
                peak_memory_bytes: totals.memory.peak_bytes(),
                ..totals.status.lock().clone()
            };

            for instance in registry.running().filter(|instance| instance.name == name) {
                let progress = *instance.progress.lock();
                let age = progress.round_started.map_or(Duration::ZERO, |start| start.elapsed());
                status.instances += 1;
                status.running_for = status.running_for.max(age);
                status.consecutive_failures =
                    status.consecutive_failures.max(progress.consecutive_failures);
            }
            statuses.push(status);
        }
        statuses
    }

    /// Wakes all instances of a task. See [`TaskHandle::wake`].
    pub fn wake(&self, name: &str) {
        for instance in self.registry.lock().running().filter(|instance| instance.name == name) {
            instance.woken.notify_one();
        }
    }

    /// Cancels the asynchronous tasks.
    pub fn begin_shutdown(&self) {
        self.request_stop(Placement::Workers);
    }

    /// Stops all tasks, and blocks until they have ended. Abandons those that are still in a round
    /// after `timeout`.
    pub fn finish_shutdown(&self, timeout: Duration) {
        self.request_stop(Placement::Workers);
        self.request_stop(Placement::OwnThread);

        let started = Instant::now();
        let instances = self.registry.lock().instances.clone();
        for instance in instances {
            block_until(instance.ended.wait(), Some(timeout.saturating_sub(started.elapsed())));
            if !instance.ended.initialized() {
                tracing::warn!(
                    target: "CONTROL",
                    id = 7_148_202,
                    task = instance.name,
                    "A background task is still running; shutting down without waiting for it"
                );
            }
        }
    }

    fn request_stop(&self, placement: Placement) {
        let mut registry = self.registry.lock();
        registry.stopped.push(placement);
        for instance in registry.running().filter(|instance| instance.placement == placement) {
            instance.request_stop();
        }
    }
}

/// Marks an instance as ended when dropped, even if its loop never started.
struct EndGuard(Arc<Instance>);

impl Drop for EndGuard {
    fn drop(&mut self) {
        let _ = self.0.ended.set(());
    }
}

/// Controls one instance of a task. Dropping the handle does not stop the task.
#[derive(Clone)]
pub struct TaskHandle(Arc<Instance>);

impl TaskHandle {
    /// Starts the next round now, or as soon as the current round or backoff has ended.
    pub fn wake(&self) {
        self.0.woken.notify_one();
    }

    /// Ends the task without waiting for it. A task on its own thread first completes its round.
    pub fn stop(&self) {
        self.0.request_stop();
    }

    /// Blocks until the task has ended and has dropped its state.
    pub fn join(&self) {
        block_until(self.0.ended.wait(), None);
    }
}
