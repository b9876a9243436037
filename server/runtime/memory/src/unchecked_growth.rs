//! Lets only one operation at a time allocate much memory between two checks of the limit.
//!
//! Code such as a derived `clone` can neither fail nor be aborted. One such step fits into the
//! headroom below the limit, but not one on every thread. When memory is scarce, the allocator therefore
//! makes a thread wait for its turn, which lasts until its next successful check or until it has
//! freed the memory of its failed operation.
//!
//! A waiting thread can hold any lock, including one that the holder of the turn needs. The holder
//! therefore loses its turn when the kernel reports that it sleeps.
//!
//! Hundreds of threads can want a turn, and a thread cannot hand off its Tokio worker inside the allocator. Threads without
//! a worker therefore pass a queue first, so that a worker competes with only one of them.

use std::cell::Cell;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A holder that computes for longer than this loses its turn too.
const TURN_MAX: Duration = Duration::from_secs(2);

/// Shorter sleeps are ordinary lock contention.
const SLEEP_MAX: Duration = Duration::from_millis(20);
const CHECK_EVERY: Duration = Duration::from_millis(4);

static TURN: Mutex<Option<GrowthTurn>> = Mutex::new(None);
static TURN_ENDED: Condvar = Condvar::new();

/// Held by the one thread without a worker that waits for the turn itself.
static QUEUE: Mutex<()> = Mutex::new(());

thread_local! {
    static HAS_WORKER: Cell<bool> = const { Cell::new(true) };

    /// When this thread's turn started, which also identifies it.
    static OWN_TURN: Cell<Option<Instant>> = const { Cell::new(None) };
}

struct GrowthTurn {
    started: Instant,
    /// The holder's `stat` file, if `/proc` is available.
    thread_stat: Option<File>,
    /// The first of the consecutive observations in which the holder slept.
    asleep_since: Option<Instant>,
}

impl GrowthTurn {
    fn observe_holder(&mut self) {
        self.asleep_since = match self.thread_stat.as_ref().is_some_and(is_asleep) {
            true => self.asleep_since.or_else(|| Some(Instant::now())),
            false => None,
        };
    }

    fn is_forfeited(&self) -> bool {
        let has_slept = self.asleep_since.is_some_and(|since| since.elapsed() >= SLEEP_MAX);
        has_slept || self.started.elapsed() >= TURN_MAX
    }
}

fn is_asleep(thread_stat: &File) -> bool {
    // The file starts with "id (name) state".
    let mut start = [0; 48];
    thread_stat.read_at(&mut start, 0).is_ok() && start.windows(4).any(|text| text == b") S ")
}

/// Records whether other connections depend on this thread.
#[inline]
pub fn set_has_worker(has_worker: bool) {
    HAS_WORKER.set(has_worker);
}

/// Waits for the turn. Runs inside the allocator, so it must not allocate. A thread that has lost its
/// turn finishes its step without waiting again.
pub fn take_turn() {
    if OWN_TURN.get().is_some() {
        return;
    }

    let wait_in_queue = || QUEUE.lock().unwrap_or_else(PoisonError::into_inner);
    let _first_in_queue = (!HAS_WORKER.get()).then(wait_in_queue);

    let mut turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    while let Some(other) = turn.as_mut() {
        other.observe_holder();
        if other.is_forfeited() {
            break;
        }
        (turn, _) =
            TURN_ENDED.wait_timeout(turn, CHECK_EVERY).unwrap_or_else(PoisonError::into_inner);
    }

    let started = Instant::now();
    OWN_TURN.set(Some(started));
    let thread_stat = File::open("/proc/thread-self/stat").ok();
    *turn = Some(GrowthTurn { started, thread_stat, asleep_since: None });
}

/// Ends this thread's turn, if it has one.
#[inline]
pub fn end_turn() {
    if let Some(started) = OWN_TURN.take() {
        TURN.lock().unwrap_or_else(PoisonError::into_inner).take_if(|turn| turn.started == started);
        TURN_ENDED.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::{QUEUE, end_turn, is_asleep, set_has_worker, take_turn};
    use parking_lot::Mutex;
    use std::fs::File;
    use std::sync::mpsc::channel;
    use std::thread;
    use std::time::{Duration, Instant};

    #[test]
    fn worker_overtakes_the_queue() {
        let start = |has_worker| {
            thread::spawn(move || {
                set_has_worker(has_worker);
                take_turn();
                end_turn();
            })
        };

        let first_in_queue = QUEUE.lock().unwrap();
        let queued = start(false);
        start(true).join().unwrap();
        thread::sleep(Duration::from_millis(50));
        assert!(!queued.is_finished());

        drop(first_in_queue);
        queued.join().unwrap();
    }

    #[test]
    fn only_a_blocked_thread_is_asleep() {
        let own_stat = || File::open("/proc/thread-self/stat").unwrap();
        assert!(!is_asleep(&own_stat()));

        let lock = Mutex::new(());
        let (sender, receiver) = channel();
        thread::scope(|scope| {
            let _held = lock.lock();
            scope.spawn(|| {
                sender.send(own_stat()).unwrap();
                drop(lock.lock());
            });

            let blocked = receiver.recv().unwrap();
            let started = Instant::now();
            while !is_asleep(&blocked) {
                assert!(started.elapsed() < Duration::from_secs(60));
                thread::yield_now();
            }
        });
    }
}
