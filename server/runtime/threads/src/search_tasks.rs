//! The background tasks that run the jobs of search on the compute pool.

use crate::compute_threads::exempt_from_thread_limit;
use quire_query::interruption::Supervisor;
use quire_request::compute_pool::BackgroundSupervisor;
use quire_search::{SearchLane, SearchService};
use quire_server_state::Server;
use quire_tasks::{Next, RoundResult, Task, run_blocking};
use std::sync::Arc;
use std::time::Duration;

/// Writes that no query is waiting for are indexed at this interval.
const MAINTAIN_EVERY: Duration = Duration::from_millis(200);

pub(crate) fn start(server: &Arc<Server>) {
    let search = Arc::new(StopOnDrop(server.search().clone()));
    server.tasks().spawn(Task::new("search-maintenance"), search, maintain);

    // With two or more workers, no single database can occupy a lane. Each needs memory for its job.
    for lane in SearchLane::ALL {
        let (name, workers) = match lane {
            SearchLane::Update => ("search-updates", 4),
            SearchLane::Build => ("search-builds", 2),
            SearchLane::Merge => ("search-merges", 2),
        };
        for _ in 0..workers {
            server.tasks().spawn(Task::new(name), Worker { server: server.clone(), lane }, run_job);
        }
    }
}

/// Interrupts the running jobs when the shutdown cancels the maintenance task.
struct StopOnDrop(Arc<SearchService>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

async fn maintain(search: Arc<StopOnDrop>) -> RoundResult {
    run_blocking(move || search.0.maintain()).await;
    Ok(Next::After(MAINTAIN_EVERY))
}

#[derive(Clone)]
struct Worker {
    server: Arc<Server>,
    lane: SearchLane,
}

async fn run_job(Worker { server, lane }: Worker) -> RoundResult {
    let Some(job) = server.search().take_job(lane) else {
        return Ok(Next::on(async move { server.search().job_available(lane).await }));
    };

    // Even a short job leaves the runtime, because it may write a file.
    let pool = server.compute_pool();
    let scheduler = Arc::new(BackgroundSupervisor::new(pool.clone(), job.database()));
    let tenant = scheduler.tenant();
    let permit = pool.permit(tenant).await;
    let mut compute = || {
        exempt_from_thread_limit();
        job.run(scheduler.clone());
    };
    tenant.enter(|| pool.run(permit, &mut compute));
    Ok(Next::NOW)
}
