//! Runs one kind of [`Maintenance`] in a separate task for each database.
//!
//! Such work evaluates what clients have stored, so it can take any time. A database's task delays only the database
//! itself. The task exists from a request until a round has succeeded during which there was no further request.

use crate::background_tasks::compute;
use parking_lot::Mutex;
use quire_server_state::Server;
use quire_server_state::maintenance::Maintenance;
use quire_tasks::{Next, RoundResult, Task};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SetOnce};

/// The number of databases whose tasks may run at the same time. Each needs memory, and can hold a thread.
const RUNNING_MAX: usize = 8;

/// A round that fails on one collection still scans all others, so it should not be repeated often.
const BACKOFF_MAX: Duration = Duration::from_secs(60);

pub(crate) struct DatabaseTasks {
    pub(crate) server: Arc<Server>,
    name: &'static str,
    maintenance: Maintenance,
    /// The databases that have a task, and whether it must start another round.
    is_requested: Mutex<HashMap<String, bool>>,
    permits: Semaphore,
}

impl DatabaseTasks {
    pub(crate) fn new(
        server: &Arc<Server>,
        name: &'static str,
        maintenance: Maintenance,
    ) -> Arc<DatabaseTasks> {
        Arc::new(DatabaseTasks {
            server: server.clone(),
            name,
            maintenance,
            is_requested: Mutex::default(),
            permits: Semaphore::new(RUNNING_MAX),
        })
    }

    /// Requests a round in each database that may need one. Returns the tasks that this has started.
    pub(crate) async fn request_rounds(self: &Arc<Self>) -> Vec<Arc<DatabaseTask>> {
        let mut started = Vec::new();
        for database in self.server.databases_to_maintain(self.maintenance).await {
            let has_task = self.is_requested.lock().insert(database.clone(), true).is_some();
            if has_task {
                continue;
            }

            let task =
                Arc::new(DatabaseTask { tasks: self.clone(), database, has_run: SetOnce::new() });
            let definition = Task::new(self.name).backoff_max(BACKOFF_MAX);
            self.server.tasks().spawn(definition, task.clone(), DatabaseTask::run_round);
            started.push(task);
            tokio::task::yield_now().await;
        }
        started
    }
}

pub(crate) struct DatabaseTask {
    tasks: Arc<DatabaseTasks>,
    database: String,
    has_run: SetOnce<()>,
}

impl DatabaseTask {
    /// Waits until the first round has succeeded or failed.
    pub(crate) async fn first_round(&self) {
        self.has_run.wait().await;
    }

    async fn run_round(self: Arc<Self>) -> RoundResult {
        let DatabaseTasks { server, maintenance, is_requested, permits, .. } = &*self.tasks;
        let _permit = permits.acquire().await?;
        is_requested.lock().insert(self.database.clone(), false);

        let outcome =
            compute(server, &self.database, server.maintain(*maintenance, &self.database)).await;
        // An error means that this was not the first round.
        let _ = self.has_run.set(());
        outcome?;

        let mut is_requested = is_requested.lock();
        if is_requested.get(&self.database) == Some(&true) {
            return Ok(Next::NOW);
        }
        is_requested.remove(&self.database);
        Ok(Next::Finished)
    }
}
