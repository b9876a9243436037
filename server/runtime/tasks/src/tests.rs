//! Tests of the supervisor. Most run each task on Tokio and on its own thread.

use crate::{
    Next, RoundResult, Task, TaskHandle, TaskStatus, TaskSupervisor, repeat_on, run_blocking,
};
use parking_lot::Mutex;
use quire_allocator::TrackingAllocator;
use std::alloc::System;
use std::future::{pending, ready};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

#[global_allocator]
static ALLOCATOR: TrackingAllocator<System> = TrackingAllocator(System);

const TIMEOUT: Duration = Duration::from_secs(60);
const NEVER: Next = Next::After(Duration::MAX);

/// Starts two instances of a task, one of each kind. `round` receives the number of the round.
fn spawn_both(tasks: &TaskSupervisor, round: fn(u32) -> RoundResult) -> [TaskHandle; 2] {
    let mut number = 0;
    let numbered = move || {
        number += 1;
        round(number)
    };

    let shared = Arc::new(Mutex::new(numbered));
    [
        tasks.spawn(Task::new("test"), shared, |round| async move { round.lock()() }),
        tasks.spawn_thread(Task::new("test"), numbered).unwrap(),
    ]
}

async fn wait_for(tasks: &TaskSupervisor, condition: fn(&TaskStatus) -> bool) -> TaskStatus {
    let started = Instant::now();
    while !condition(&tasks.statuses()[0]) {
        assert!(started.elapsed() < TIMEOUT, "{:?}", tasks.statuses());
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    tasks.statuses().remove(0)
}

#[test]
fn backoff_doubles_up_to_its_limit() {
    let backoff = Task::new("test").backoff_max(Duration::from_secs(1)).backoff;
    let delays = [1, 2, 3, 4, 5, u32::MAX].map(|failures| backoff.delay(failures).as_millis());
    assert_eq!(delays, [100, 200, 400, 800, 1000, 1000]);
}

#[tokio::test]
async fn errors_and_panics_are_counted_and_retried() {
    let tasks = TaskSupervisor::default();
    spawn_both(&tasks, |number| match number {
        1 => Err("unreachable".into()),
        2 => panic!("in round {number}"),
        _ => Ok(NEVER),
    });

    let status = wait_for(&tasks, |status| status.successes == 2).await;
    assert_eq!((status.failures, status.panics, status.consecutive_failures), (4, 2, 0));
    assert_eq!(status.last_error.as_deref(), Some("panicked: in round 2"));
    assert!(status.last_success.is_some());
}

#[tokio::test]
async fn panic_while_waiting_is_retried() {
    let tasks = TaskSupervisor::default();
    spawn_both(&tasks, |number| match number {
        1 => Ok(Next::on(async { panic!("in the event") })),
        _ => Ok(Next::Finished),
    });

    let status = wait_for(&tasks, |status| status.instances == 0).await;
    assert_eq!((status.successes, status.panics), (4, 2));
}

#[tokio::test]
async fn healthy_instance_does_not_hide_a_failing_one() {
    let tasks = TaskSupervisor::default();
    spawn_both(&tasks, |_| Err("unreachable".into()));
    spawn_both(&tasks, |_| Ok(Next::After(Duration::from_millis(1))));

    wait_for(&tasks, |status| status.consecutive_failures >= 3).await;
    tasks.finish_shutdown(Duration::ZERO);
}

#[tokio::test]
async fn wake_ends_a_pause_but_not_a_backoff() {
    let tasks = TaskSupervisor::default();
    let handles = spawn_both(&tasks, |number| match number {
        1 => Ok(NEVER),
        2 => Err("unreachable".into()),
        _ => Ok(Next::Finished),
    });
    wait_for(&tasks, |status| status.successes == 2).await;

    let started = Instant::now();
    handles.iter().for_each(TaskHandle::wake);
    wait_for(&tasks, |status| status.failures == 2).await;
    tasks.wake("test");

    wait_for(&tasks, |status| status.instances < 2).await;
    assert!(started.elapsed() >= Task::new("test").backoff.delay(1));
}

#[tokio::test]
async fn retry_event_ends_the_backoff() {
    let tasks = TaskSupervisor::default();
    spawn_both(&tasks, |number| match number {
        ..100 => repeat_on(ready(()), Err("unreachable")),
        _ => Ok(Next::Finished),
    });

    wait_for(&tasks, |status| status.successes == 2).await;
}

#[tokio::test]
async fn busy_task_yields_and_stops() {
    let tasks = TaskSupervisor::default();
    let handles = spawn_both(&tasks, |_| Ok(Next::on(ready(()))));
    tokio::task::yield_now().await;

    handles.iter().for_each(TaskHandle::stop);
    wait_for(&tasks, |status| status.instances == 0).await;
}

#[tokio::test]
async fn memory_is_attributed_to_the_task() {
    static RETAINED: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
    fn allocate() -> RoundResult {
        RETAINED.lock().push(vec![0; 4 << 20]);
        Ok(Next::Finished)
    }

    let tasks = TaskSupervisor::default();
    spawn_both(&tasks, |_| allocate());
    tasks.spawn(Task::new("test"), (), |()| run_blocking(allocate));
    let status = wait_for(&tasks, |status| status.instances == 0).await;
    assert_eq!(status.memory_bytes >> 20, 12);

    RETAINED.lock().clear();
    let status = &tasks.statuses()[0];
    assert_eq!((status.memory_bytes >> 20, status.peak_memory_bytes >> 20), (0, 12));
}

#[tokio::test]
async fn panic_in_blocking_work_fails_the_round() {
    let tasks = TaskSupervisor::default();
    tasks.spawn(Task::new("test"), (), |()| run_blocking(|| panic!("on the pool")));

    let status = wait_for(&tasks, |status| status.failures > 0).await;
    assert_eq!(status.last_error.as_deref(), Some("panicked: on the pool"));
}

#[tokio::test]
async fn shutdown_cancels_asynchronous_rounds_before_it_stops_threads() {
    let tasks = TaskSupervisor::default();
    tasks.spawn(Task::new("test"), (), |()| pending());
    let thread = tasks.spawn_thread(Task::new("test").starting(NEVER), || Ok(NEVER)).unwrap();
    wait_for(&tasks, |status| !status.running_for.is_zero()).await;

    tasks.begin_shutdown();
    thread.wake();
    wait_for(&tasks, |status| status.instances == 1 && status.successes == 1).await;

    tasks.finish_shutdown(TIMEOUT);
    assert_eq!(tasks.statuses()[0].instances, 0);

    // Tasks that start later run no round.
    spawn_both(&tasks, |_| Ok(NEVER));
    assert_eq!(wait_for(&tasks, |status| status.instances == 0).await.successes, 1);
}

#[tokio::test]
async fn shutdown_abandons_a_blocked_thread() {
    let tasks = TaskSupervisor::default();
    let (release, released) = mpsc::channel();
    let thread = tasks.spawn_thread(Task::new("test"), move || Ok(released.recv()?)).unwrap();
    wait_for(&tasks, |status| !status.running_for.is_zero()).await;

    tasks.finish_shutdown(Duration::from_millis(10));
    assert_eq!(tasks.statuses()[0].instances, 1);

    assert!(release.send(Next::NOW).is_ok());
    thread.join();
    assert!(release.send(Next::NOW).is_err(), "the task must have dropped its state");
}
