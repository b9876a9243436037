//! Checks that code without any accounting stops near a limit on its measured memory.
//!
//! These tests have their own program, because they replace the global allocator.

use quire_allocator::{MemoryAccount, TrackingAllocator, infallible, unattributed};
use quire_bson::{Bson, DocBuf, doc};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{MemoryBudget, MemoryProbe, ProcessMemory};
use quire_query::abort::{AbortShield, catch_abort};
use quire_query::background_job::run_job;
use quire_query::interruption::{Supervisor, checkpoint, supervised};
use std::alloc::System;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hint::black_box;
use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::{Duration, Instant};

#[global_allocator]
static ALLOCATOR: TrackingAllocator<System> = TrackingAllocator(System);

const LIMIT: usize = 8 << 20;

#[derive(Debug)]
struct EmptyProcess;

impl MemoryProbe for EmptyProcess {
    fn resident_bytes(&self) -> usize {
        0
    }

    fn release_free_pages(&self) {}
}

static SMALL_BUDGET: LazyLock<Arc<MemoryBudget>> = LazyLock::new(|| {
    Arc::new(MemoryBudget::in_process(LIMIT, ProcessMemory::new(LIMIT, Box::new(EmptyProcess))))
});

/// The limit at which the allocator stops code that never checks.
const LAST_RESORT: usize = 128 << 20;

struct Limited(MemoryAccount);

impl Supervisor for Limited {
    fn on_start(&self) -> Result<()> {
        Ok(())
    }

    fn on_tick(&self) -> Result<()> {
        Ok(())
    }

    fn on_end(&self) {}

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        Some(&SMALL_BUDGET)
    }

    fn on_growth(&self) -> Result<()> {
        match self.0.bytes() <= LIMIT {
            true => Ok(()),
            false => Err(CommandError::new(Code::ExceededMemoryLimit, "over the limit")),
        }
    }

    fn may_allocate(&self, bytes: usize) -> bool {
        self.0.bytes() + bytes <= LAST_RESORT
    }

    fn on_refused_allocation(&self) -> CommandError {
        CommandError::new(Code::ExceededMemoryLimit, "refused")
    }
}

fn run_limited(account: &MemoryAccount, work: impl FnOnce() -> Result<()>) -> Result<()> {
    // The budget outlives the account, so its allocation must not be charged to it.
    LazyLock::force(&SMALL_BUDGET);

    let mut supervisor = Some(Arc::new(Limited(account.clone())) as Arc<dyn Supervisor>);
    account.enter(|| supervised(&mut supervisor, work))
}

#[track_caller]
fn assert_stops_near_limit(work: impl FnOnce() -> Result<()>) {
    let account = MemoryAccount::default();
    let outcome = run_limited(&account, work).map_err(|error| error.code());

    assert_eq!(outcome, Err(Code::ExceededMemoryLimit));
    assert!(account.peak_bytes() < LIMIT + (2 << 20), "{}", account.peak_bytes());
    assert_eq!(account.bytes(), 0);
}

/// Returns a function that decodes a document into about 30 MB.
fn decoding() -> impl Fn() {
    let document = DocBuf::from(&doc! { "a": vec![vec![Bson::Null; 500]; 500] });
    move || drop(black_box(document.as_raw().to_document()))
}

#[test]
fn checkpoint_notices_growth_without_a_timer_tick() {
    assert_stops_near_limit(|| {
        let mut buffers = Vec::new();
        for _ in 0..10_000 {
            buffers.push(black_box(vec![1_u8; 10_000]));
            checkpoint()?;
        }
        Ok(())
    });
}

#[test]
fn decoding_is_aborted() {
    let decode = decoding();
    assert_stops_near_limit(|| catch_abort(decode));
}

#[test]
fn without_an_abort_the_next_checkpoint_fails() {
    let decode = decoding();
    let outcome = run_limited(&MemoryAccount::default(), || {
        // Nothing would catch an abort here.
        decode();

        let _held = black_box(vec![1_u8; 2 * LIMIT]);
        assert!(catch_abort(|| unattributed(&decode)).is_ok());
        assert!(catch_abort(|| MemoryAccount::unevictable().enter(&decode)).is_ok());

        let _shield = AbortShield::raise();
        assert!(catch_abort(&decode).is_ok());
        checkpoint()
    });
    assert!(outcome.is_err());
}

#[test]
fn allocator_aborts_code_that_never_checks() {
    // Each of these would allocate about 400 MB.
    let name = "x".repeat(1000);
    let counts = || 0..400_000_u64;
    let hoarders: [(&str, &dyn Fn()); 8] = [
        ("clones", &|| drop(black_box(vec![name.clone(); 400_000]))),
        ("one string", &|| drop(black_box(String::from_iter(counts().map(|_| name.as_str()))))),
        ("one buffer", &|| drop(black_box(vec![0_u8; 400 << 20]))),
        ("vectors", &|| drop(black_box(vec![vec![1_u64; 12_500]; 4000]))),
        ("queue", &|| drop(black_box(VecDeque::from_iter(counts().map(|n| [n; 125]))))),
        ("hash table", &|| drop(black_box(HashSet::<_>::from_iter(counts().map(|n| [n; 125]))))),
        ("formatting", &|| drop(black_box(Vec::from_iter(counts().map(|n| format!("{name}{n}")))))),
        ("tree", &|| {
            let mut tree = BTreeMap::new();
            counts().for_each(|n| drop(tree.insert(n, name.clone())));
            black_box(tree);
        }),
    ];

    for (kind, hoard) in hoarders {
        let account = MemoryAccount::default();
        let error = run_limited(&account, || catch_abort(hoard)).expect_err(kind);

        assert_eq!(error.message(), "refused", "{kind}");
        assert!(
            account.peak_bytes() < LAST_RESORT + (17 << 20),
            "{kind}: {}",
            account.peak_bytes()
        );
        assert_eq!(account.bytes(), 0, "{kind}");
    }
}

#[test]
fn allocator_spares_nodes_and_protected_code() {
    let allocate = || drop(black_box(vec![0_u8; 2 * LAST_RESORT]));
    let outcome = run_limited(&MemoryAccount::default(), || {
        // Nothing would catch an abort here.
        allocate();

        catch_abort(|| {
            infallible(allocate);
            unattributed(allocate);
            MemoryAccount::unevictable().enter(allocate);

            let shield = AbortShield::raise();
            let _held = black_box(vec![0_u8; 2 * LAST_RESORT]);
            drop(shield);

            // A shared table grows once, and a tree without end.
            black_box(vec![0_u64; 100_000]);
            let mut tree = BTreeMap::new();
            (0..300_000).for_each(|n| _ = tree.insert(n, [n; 8]));
            black_box(tree);
        })
    });
    outcome.unwrap();
}

#[test]
fn allocation_that_the_system_refuses_aborts_only_the_operation() {
    let allocate = || drop(black_box(Vec::<u8>::with_capacity(1 << 60)));
    assert!(run_limited(&MemoryAccount::default(), || catch_abort(allocate)).is_err());
}

#[test]
fn threads_that_never_check_allocate_one_at_a_time() {
    const THREADS: usize = 8;
    const MEBIBYTES: usize = 100;
    let hoard = || {
        let buffers = Vec::from_iter((0..MEBIBYTES).map(|_| Vec::<u8>::with_capacity(1 << 20)));
        // A thread that sleeps would lose its turn.
        let started = Instant::now();
        while started.elapsed() < Duration::from_millis(20) {}
        drop(black_box(buffers));
    };

    let account = MemoryAccount::default();
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| run_limited(&account, || catch_abort(hoard)));
        }
    });
    assert!(account.peak_bytes() >> 20 <= MEBIBYTES + THREADS * 9, "{}", account.peak_bytes());
}

#[test]
#[should_panic(expected = "planted")]
fn panics_are_not_mistaken_for_aborts() {
    let _ = catch_abort(|| panic!("planted"));
}

#[test]
fn failed_job_does_not_affect_the_next_one() {
    let run = |work: &dyn Fn()| {
        let job = pin!(run_job(async {
            work();
            checkpoint()
        }));
        job.poll(&mut Context::from_waker(Waker::noop())).map_err(|error| error.code())
    };

    let decode = decoding();
    let account = MemoryAccount::default();
    let task = run_limited(&account, || {
        assert_eq!(run(&decode), Poll::Ready(Err(Code::TemporarilyUnavailable)));
        assert!(account.peak_bytes() < 2 * LIMIT, "{}", account.peak_bytes());

        // Bypass the panic hook, whose backtrace would leave the program's symbols in the account.
        let panic = || resume_unwind(Box::new("planted"));
        assert_eq!(run(&panic), Poll::Ready(Err(Code::InternalError)));
        assert_eq!(run(&|| drop(black_box(vec![1_u8; 2 << 20]))), Poll::Ready(Ok(())));
        Ok(())
    });
    task.unwrap();
}
