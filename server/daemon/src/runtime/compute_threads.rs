//! Threads for requests that compute for long.
//!
//! Owns that no request keeps a thread of the runtime from the connections it serves, and how many
//! compute at once: as many as there are processors, in turns, so that whoever serves connections
//! finds one soon. A thread of the runtime that is in the middle of a computation cannot be left by
//! it. So it is the runtime that leaves, to a fresh thread, and the old one belongs to the pool until
//! the computation waits for something or ends.
//!
//! Computations hear of time by a thread that wakes every few milliseconds while there are any.

use quire_errors::Result;
use quire_execution::wait::BoxedFuture;
use quire_query::interruption::time_passes;
use quire_request::computing::{ComputePool, ComputeTurn};
use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::block_in_place;

/// The stack of a thread that runs requests. Nested sub-pipelines, expressions and documents recurse on it, each
/// to a bounded depth. Only the pages that are touched take memory.
pub(crate) const STACK_BYTES: usize = 32 << 20;

/// How often computations are asked whether they go on.
const TICK: Duration = Duration::from_millis(2);

/// Ticks that a computation may keep a thread of the runtime. Leaving it takes some tens of
/// microseconds.
const TICKS_SERVING: u32 = 4;

/// Ticks after which a computation gives its turn away when others wait for theirs. Those that can wait
/// without a thread do so before.
const TICKS_OF_TURN: u32 = 20;

/// How often a computation that waits for its turn is asked whether it still wants it.
const ASKED_EVERY: Duration = Duration::from_millis(20);

/// Ticks without any computation after which nobody counts them.
const TICKS_IDLE: u32 = 100;

/// Computations in the middle of which threads are held, those that wait for their turn included.
/// The runtime has room for twice as many.
const HELD_MAX: usize = 256;

/// Bytes that may be decoded, searched or compressed between serving two connections.
const BYTES_SERVING_MAX: usize = 512 << 10;

pub(crate) struct ComputeThreads {
    turns: Arc<Semaphore>,
    places: Arc<Semaphore>,
    /// How many wait for a turn, with a thread or without one.
    queued: Arc<AtomicUsize>,
    ticker: Ticker,
}

/// A place in the queue for a turn.
struct Queued(Arc<AtomicUsize>);

impl Queued {
    fn among(queued: &Arc<AtomicUsize>) -> Queued {
        queued.fetch_add(1, Ordering::Relaxed);
        Queued(queued.clone())
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// What a thread computes.
#[derive(Default)]
struct Computation {
    /// The tick at which it began, or its turn did.
    since: u32,
    /// Only on a thread of the pool.
    turn: Option<ComputeTurn>,
    place: Option<OwnedSemaphorePermit>,
}

thread_local! {
    static COMPUTATION: RefCell<Computation> =
        const { RefCell::new(Computation { since: 0, turn: None, place: None }) };
}

impl ComputeThreads {
    pub(crate) fn start() -> io::Result<ComputeThreads> {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        Ok(ComputeThreads {
            turns: Arc::new(Semaphore::new(processors)),
            places: Arc::new(Semaphore::new(HELD_MAX)),
            queued: Arc::default(),
            ticker: Ticker::start()?,
        })
    }

    /// Whether this computation may hold its thread from here on, whatever it waits for.
    fn holds_thread(&self) -> bool {
        COMPUTATION.with_borrow_mut(|own| {
            if own.place.is_none() {
                own.place = self.places.clone().try_acquire_owned().ok();
            }
            own.place.is_some()
        })
    }

    /// Waits on this thread, which nobody else has use for.
    fn wait_for_turn(&self, check: &dyn Fn() -> Result<()>) -> Result<()> {
        // The runtime's own limit on how much a task does at once does not count here.
        let turn = block_in_place(|| wait(self.turn(), check))?;
        COMPUTATION.with_borrow_mut(|own| {
            own.turn = Some(turn);
            own.since = self.ticker.now();
        });
        Ok(())
    }
}

/// Wakes a thread that waits for its turn.
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Waits until the turn comes or `check` fails.
fn wait(
    mut turn: BoxedFuture<'static, ComputeTurn>,
    check: &dyn Fn() -> Result<()>,
) -> Result<ComputeTurn> {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut cx = Context::from_waker(&waker);
    loop {
        if let Poll::Ready(turn) = turn.as_mut().poll(&mut cx) {
            return Ok(turn);
        }
        thread::park_timeout(ASKED_EVERY);
        check()?;
    }
}

impl ComputePool for ComputeThreads {
    fn begins(&self) {
        self.ticker.count_on();
        COMPUTATION.with_borrow_mut(|own| own.since = self.ticker.now());
    }

    fn goes_on(&self, check: &dyn Fn() -> Result<()>) -> Result<bool> {
        self.ticker.count_on();
        let (since, has_turn) = COMPUTATION.with_borrow(|own| (own.since, own.turn.is_some()));
        // A single step may have taken many ticks.
        let ticks = self.ticker.now().wrapping_sub(since);
        if has_turn {
            let others_wait = self.queued.load(Ordering::Relaxed) > 0;
            if ticks >= TICKS_OF_TURN && others_wait && self.holds_thread() {
                let over = COMPUTATION.with_borrow_mut(|own| own.turn.take());
                drop(over);
                self.wait_for_turn(check)?;
            }
            return Ok(true);
        }
        if ticks < TICKS_SERVING {
            return Ok(true);
        }
        if !self.holds_thread() {
            return Ok(false);
        }
        leave_runtime();
        self.wait_for_turn(check)?;
        Ok(true)
    }

    fn blocked(&self) {
        let was_in_pool =
            COMPUTATION.with_borrow_mut(|own| own.turn.take().is_some() || own.place.is_some());
        // Without a place the next checkpoint fails the request.
        if !self.holds_thread() {
            return;
        }
        if !was_in_pool {
            leave_runtime();
        }
        COMPUTATION.with_borrow_mut(|own| own.since = self.ticker.now());
    }

    fn ends(&self) {
        let _ = COMPUTATION.with_borrow_mut(std::mem::take);
    }

    fn turn(&self) -> BoxedFuture<'static, ComputeTurn> {
        let (turns, queued) = (self.turns.clone(), Queued::among(&self.queued));
        Box::pin(async move {
            // It fails when the semaphore is closed, which nobody does.
            let turn = turns.acquire_owned().await;
            drop(queued);
            Box::new(turn) as ComputeTurn
        })
    }

    fn run(&self, turn: ComputeTurn, compute: &mut dyn FnMut()) {
        COMPUTATION.with_borrow_mut(|own| {
            own.turn = Some(turn);
            own.since = self.ticker.now();
        });
        block_in_place(compute);
        self.ends();
    }
}

/// Lets the runtime serve the connections of this thread from another one, in the middle of a
/// computation.
fn leave_runtime() {
    // The runtime takes this thread back if it has found no other one by the end of the block. So that
    // waits for a task which stood in this thread's own queue, however long a busy machine takes.
    let (is_served, served) = sync_channel(1);
    tokio::spawn(async move { is_served.send(()) });
    block_in_place(|| {
        // Nobody answers when the runtime shuts down.
        let _ = served.recv();
    });
}

/// Does work on bytes of which there may be many without keeping other connections waiting.
pub(crate) fn work_on<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    if bytes <= BYTES_SERVING_MAX { work() } else { block_in_place(work) }
}

/// Tells computations that time passes.
struct Ticker {
    state: Arc<TickerState>,
    thread: Thread,
}

#[derive(Default)]
struct TickerState {
    /// Somebody has computed since the last tick.
    wanted: AtomicBool,
    stopped: AtomicBool,
    ticks: AtomicU32,
}

impl Ticker {
    fn start() -> io::Result<Ticker> {
        let state = Arc::new(TickerState::default());
        let counted = state.clone();
        let builder = thread::Builder::new().name("ticker".to_owned());
        let thread = builder.spawn(move || counted.run())?.thread().clone();
        Ok(Ticker { state, thread })
    }

    fn now(&self) -> u32 {
        self.state.ticks.load(Ordering::Relaxed)
    }

    fn count_on(&self) {
        if !self.state.wanted.load(Ordering::SeqCst) {
            self.state.wanted.store(true, Ordering::SeqCst);
            if self.state.stopped.load(Ordering::SeqCst) {
                self.thread.unpark();
            }
        }
    }
}

impl TickerState {
    fn run(&self) {
        let mut idle = 0;
        loop {
            thread::sleep(TICK);
            self.ticks.fetch_add(1, Ordering::Relaxed);
            time_passes();
            idle = if self.wanted.swap(false, Ordering::SeqCst) { 0 } else { idle + 1 };
            if idle >= TICKS_IDLE {
                self.stopped.store(true, Ordering::SeqCst);
                while !self.wanted.load(Ordering::SeqCst) {
                    thread::park();
                }
                self.stopped.store(false, Ordering::SeqCst);
                idle = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ComputeThreads, HELD_MAX, TICKS_SERVING};
    use quire_errors::Result;
    use quire_query::interruption::{Supervisor, checkpoint, supervised};
    use quire_request::computing::ComputePool;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use std::time::{Duration, Instant};

    /// However busy the machine is.
    const PATIENCE: Duration = Duration::from_secs(120);

    /// A computation that nobody stops.
    struct Endless {
        threads: Arc<ComputeThreads>,
        ticks: AtomicUsize,
        /// How many have computed for so long that they had a turn.
        had_turns: Arc<AtomicUsize>,
    }

    const TICKS: usize = 2 * TICKS_SERVING as usize;

    impl Supervisor for Endless {
        fn begins(&self) -> Result<()> {
            self.threads.begins();
            Ok(())
        }

        fn goes_on(&self) -> Result<()> {
            assert!(self.threads.goes_on(&|| Ok(()))?);
            if self.ticks.fetch_add(1, Ordering::Relaxed) == TICKS {
                self.had_turns.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        }

        fn ends(&self) {
            self.threads.ends();
        }
    }

    /// Computes without a pause until `is_over`.
    fn compute(
        threads: &Arc<ComputeThreads>,
        had_turns: &Arc<AtomicUsize>,
        is_over: impl Fn() -> bool,
    ) {
        let (threads, had_turns) = (threads.clone(), had_turns.clone());
        let endless = Endless { threads, ticks: AtomicUsize::new(0), had_turns };
        let began = Instant::now();
        supervised(&mut Some(Arc::new(endless) as Arc<dyn Supervisor>), || {
            while !is_over() {
                assert!(began.elapsed() < PATIENCE, "nobody else comes to run");
                checkpoint().unwrap();
            }
        });
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn the_runtime_serves_others_while_its_only_thread_computes() {
        let threads = Arc::new(ComputeThreads::start().unwrap());
        let served = Arc::new(AtomicBool::new(false));
        let is_served = served.clone();
        let computing = tokio::spawn(async move {
            compute(&threads, &Arc::default(), || is_served.load(Ordering::Relaxed));
        });
        let other = tokio::spawn(async move { served.store(true, Ordering::Relaxed) });
        other.await.unwrap();
        computing.await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn computations_take_turns() {
        let threads = Arc::new(ComputeThreads::start().unwrap());
        let count = threads.turns.available_permits() * 3;
        let had_turns = Arc::new(AtomicUsize::new(0));
        let computing = (0..count).map(|_| {
            let (threads, had_turns) = (threads.clone(), had_turns.clone());
            tokio::spawn(async move {
                compute(&threads, &had_turns, || had_turns.load(Ordering::Relaxed) == count);
            })
        });
        for computing in computing.collect::<Vec<_>>() {
            computing.await.unwrap();
        }
        assert_eq!(threads.places.available_permits(), HELD_MAX);
    }
}
