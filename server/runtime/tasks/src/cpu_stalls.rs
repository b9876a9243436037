//! The detector of CPU stalls: work that computes for long without yielding or checking for
//! interruption (design record 0022).
//!
//! Each thread publishes its [`Activity`] and a progress counter. [`CpuStallDetector`] samples them
//! from another thread, so it also finds a loop that never ends. It measures the stalled thread's user
//! CPU time, which neither waiting nor a busy machine increases.

use parking_lot::Mutex;
use quire_thread_clock::ThreadClock;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;

/// The threads that the detector has not adopted yet.
static NEW_THREADS: Mutex<Vec<Weak<WatchedThread>>> = Mutex::new(Vec::new());
static STALLS: AtomicU64 = AtomicU64::new(0);

/// The tasks that run under [`watch_task`].
static WATCHED_TASKS: Mutex<BTreeMap<u64, Waker>> = Mutex::new(BTreeMap::new());
static NEXT_TASK_ID: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static THIS_THREAD: Arc<WatchedThread> = WatchedThread::register();
}

/// The owner of the work that a thread runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    Connection {
        id: i64,
    },
    Task {
        name: &'static str,
    },
    /// Applying a batch of log entries, which cannot yield.
    Apply {
        first_index: u64,
        /// The CPU time that the batch may use in addition to the detector's threshold.
        allowance: Duration,
    },
}

impl Activity {
    fn allowance(self) -> Duration {
        match self {
            Activity::Apply { allowance, .. } => allowance,
            Activity::Connection { .. } | Activity::Task { .. } => Duration::ZERO,
        }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Position {
    activity: Option<Activity>,
    progress: u64,
}

struct WatchedThread {
    clock: ThreadClock,
    position: Mutex<Position>,
}

impl WatchedThread {
    fn register() -> Arc<WatchedThread> {
        let thread =
            Arc::new(WatchedThread { clock: ThreadClock::current(), position: Mutex::default() });
        NEW_THREADS.lock().push(Arc::downgrade(&thread));
        thread
    }

    /// Returns the previous activity.
    fn switch_to(&self, activity: Option<Activity>) -> Option<Activity> {
        let mut position = self.position.lock();
        position.progress += 1;
        std::mem::replace(&mut position.activity, activity)
    }
}

/// Runs `work` under the stall detector.
pub fn watch<T>(activity: Activity, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Activity>);

    impl Drop for Restore {
        fn drop(&mut self) {
            THIS_THREAD.with(|thread| thread.switch_to(self.0));
        }
    }

    let _restore = Restore(THIS_THREAD.with(|thread| thread.switch_to(Some(activity))));
    work()
}

/// Runs each poll of a task under the stall detector.
pub fn watch_task<F: Future + Unpin>(
    activity: Activity,
    mut task: F,
) -> impl Future<Output = F::Output> {
    let mut registration = None;
    poll_fn(move |cx| {
        registration.get_or_insert_with(|| TaskRegistration::new(cx.waker()));
        watch(activity, || Pin::new(&mut task).poll(cx))
    })
}

/// Wakes all watched tasks. Tokio keeps the tasks that have yielded in a list of their worker, where they
/// would otherwise wait for the end of that worker's stall.
pub fn wake_watched_tasks() {
    let wakers: Vec<Waker> = WATCHED_TASKS.lock().values().cloned().collect();
    wakers.into_iter().for_each(Waker::wake);
}

/// An entry in `WATCHED_TASKS`, which is removed on drop.
struct TaskRegistration(u64);

impl TaskRegistration {
    fn new(waker: &Waker) -> TaskRegistration {
        let id = NEXT_TASK_ID.fetch_add(1, Ordering::Relaxed);
        WATCHED_TASKS.lock().insert(id, waker.clone());
        TaskRegistration(id)
    }
}

impl Drop for TaskRegistration {
    fn drop(&mut self) {
        WATCHED_TASKS.lock().remove(&self.0);
    }
}

/// Returns the owner of the work on this thread, if that work is watched.
pub fn current_activity() -> Option<Activity> {
    THIS_THREAD.with(|thread| thread.position.lock().activity)
}

/// Records that the work on this thread has checked for interruption and offered its CPU to others.
pub fn note_progress() {
    THIS_THREAD.with(|thread| thread.position.lock().progress += 1);
}

/// Returns the number of stalls since startup.
pub fn count() -> u64 {
    STALLS.load(Ordering::Relaxed)
}

#[derive(Clone, Copy, Debug)]
pub struct CpuStall {
    pub activity: Activity,
    /// A lower bound: the work may still be running.
    pub cpu_time: Duration,
}

/// Finds stalls in all threads. A process has at most one detector.
#[derive(Default)]
pub struct CpuStallDetector {
    observations: Vec<Observation>,
}

struct Observation {
    thread: Weak<WatchedThread>,
    position: Position,
    state: StallState,
}

#[derive(Clone, Copy)]
enum StallState {
    Progressing,
    /// The position has not changed since the thread had used this much CPU time.
    UnchangedSince(Duration),
    Reported,
}

impl CpuStallDetector {
    /// Samples all threads, and returns the stalls that have reached `threshold` since the last call.
    pub fn poll(&mut self, threshold: Duration) -> Vec<CpuStall> {
        for thread in NEW_THREADS.lock().drain(..) {
            let state = StallState::Progressing;
            self.observations.push(Observation { thread, position: Position::default(), state });
        }
        self.observations.retain(|observation| observation.thread.strong_count() > 0);

        let observations = self.observations.iter_mut();
        let stalls: Vec<_> =
            observations.filter_map(|observation| observation.update(threshold)).collect();
        STALLS.fetch_add(stalls.len() as u64, Ordering::Relaxed);
        stalls
    }

    /// Returns the activity of each thread whose reported stall still lasted at the last poll.
    pub fn stalled(&self) -> Vec<Activity> {
        let is_stalled =
            |observation: &&Observation| matches!(observation.state, StallState::Reported);
        let observations = self.observations.iter().filter(is_stalled);
        observations.filter_map(|observation| observation.position.activity).collect()
    }
}

impl Observation {
    fn update(&mut self, threshold: Duration) -> Option<CpuStall> {
        let thread = self.thread.upgrade()?;
        let position = *thread.position.lock();
        if position != self.position {
            self.position = position;
            self.state = StallState::Progressing;
            return None;
        }

        let activity = position.activity?;
        let cpu_time = match self.state {
            StallState::Progressing => {
                self.state = StallState::UnchangedSince(thread.clock.user_time()?);
                return None;
            }
            StallState::UnchangedSince(start) => thread.clock.user_time()?.saturating_sub(start),
            StallState::Reported => return None,
        };

        // The detector itself may have been descheduled since it read the position.
        if cpu_time < threshold + activity.allowance() || *thread.position.lock() != position {
            return None;
        }
        self.state = StallState::Reported;
        Some(CpuStall { activity, cpu_time })
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Activity, CpuStallDetector, THIS_THREAD, current_activity, note_progress,
        wake_watched_tasks, watch, watch_task,
    };
    use std::hint::black_box;
    use std::sync::mpsc::channel;
    use std::thread;
    use std::time::Duration;
    use tokio::runtime::Builder;
    use tokio::task::yield_now;

    const THRESHOLD: Duration = Duration::from_millis(50);
    const ACTIVITY: Activity = Activity::Connection { id: 7 };

    fn compute() {
        let cpu_time = || THIS_THREAD.with(|thread| thread.clock.user_time().unwrap());
        let start = cpu_time();
        while cpu_time() < start + THRESHOLD {
            black_box((0..100_000_u64).map(black_box).sum::<u64>());
        }
    }

    #[test]
    fn reports_only_computing_without_progress_and_only_once() {
        let mut detector = CpuStallDetector::default();
        let mut count_stalls = |step: fn()| {
            let activity = current_activity().unwrap_or(ACTIVITY);
            let mut stalls = Vec::new();
            for _ in 0..5 {
                step();
                stalls.extend(detector.poll(THRESHOLD));
            }
            let count = stalls.iter().filter(|stall| stall.activity == activity).count();
            assert_eq!(detector.stalled().contains(&activity), count > 0);
            count
        };

        assert_eq!(watch(ACTIVITY, || count_stalls(compute)), 1);
        assert_eq!(count_stalls(compute), 0, "work that is not watched");
        assert_eq!(watch(ACTIVITY, || count_stalls(|| thread::sleep(THRESHOLD))), 0);

        let cooperative = || {
            compute();
            note_progress();
        };
        assert_eq!(watch(ACTIVITY, || count_stalls(cooperative)), 0);

        let applying = |allowance| Activity::Apply { first_index: 3, allowance };
        assert_eq!(watch(applying(THRESHOLD), || count_stalls(compute)), 1);
        assert_eq!(watch(applying(100 * THRESHOLD), || count_stalls(compute)), 0);
    }

    #[test]
    fn task_that_yielded_on_a_blocked_worker_can_be_woken() {
        let runtime = Builder::new_multi_thread().worker_threads(2).build().unwrap();
        let (unblock, unblocked) = channel::<()>();
        let (notify, notified) = channel();

        // The worker runs the spawned task next, before it wakes the one that has yielded.
        let yielding = async move {
            let notify_blocked = notify.clone();
            tokio::spawn(async move { notify_blocked.send("blocked").map(|()| unblocked.recv()) });
            yield_now().await;
            notify.send("resumed")
        };
        runtime.spawn(watch_task(ACTIVITY, Box::pin(yielding)));
        assert_eq!(notified.recv(), Ok("blocked"));
        assert!(notified.recv_timeout(THRESHOLD).is_err());

        wake_watched_tasks();
        assert_eq!(notified.recv_timeout(Duration::from_secs(120)), Ok("resumed"));
        drop(unblock);
    }
}
