//! Stops a thread that keeps allocating without a check of its memory limit.
//!
//! An allocator may not unwind, but it may fail. The standard library then calls the allocation error
//! hook, which may. Only [`is_refusable`] allocations fail, because not all code survives that.

use crate::account::allocated_in_step;
use crate::samples::is_in_table;
use std::alloc::{Layout, set_alloc_error_hook};
use std::cell::Cell;
use std::io::{Write, stderr};
use std::sync::OnceLock;

/// How much a thread may allocate without a check before the [`OverrunPolicy`] is consulted.
const OVERRUN_BYTES: usize = 8 << 20;

/// The policy is consulted once in this many bytes, so an allocation's chance of being refused is proportional to its size.
const PERIOD_BYTES: usize = 64 << 10;

/// More than any node of a tree or list.
const LARGE_BYTES: usize = 64 << 10;

static POLICY: OnceLock<OverrunPolicy> = OnceLock::new();

thread_local! {
    /// The bytes in the current period, of other and of refusable allocations. With one count, all periods of a loop
    /// could end on its nodes.
    static PERIOD_COUNTS: [Cell<usize>; 2] = const { [const { Cell::new(0) }; 2] };
    static IS_INFALLIBLE: Cell<bool> = const { Cell::new(false) };
}

/// What happens to a thread that has charged over 8 MiB since its last [`crate::start_step`].
#[derive(Clone, Copy)]
pub struct OverrunPolicy {
    /// Returns whether the thread may allocate this many more bytes. It may block, but must not
    /// allocate. Its calling convention keeps a panic from unwinding through the allocator.
    pub admit: extern "C" fn(usize) -> bool,

    /// Unwinds after an allocation has failed. If it returns, the process aborts.
    pub abort: fn(),
}

impl OverrunPolicy {
    /// Installs this policy, unless the process already has one.
    #[inline]
    pub fn install(self) {
        POLICY.get_or_init(|| {
            set_alloc_error_hook(on_allocation_error);
            self
        });
    }
}

/// Runs `work` without refusing its allocations. Use it in a callback from C, around a `catch_unwind`
/// that would take the abort for a panic, and where unwinding would leave shared state half updated.
#[inline]
pub fn infallible<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            IS_INFALLIBLE.set(self.0);
        }
    }

    let _restore = Restore(IS_INFALLIBLE.replace(true));
    work()
}

/// Returns whether to refuse an allocation of `added_bytes`, or the growth of one that has this layout.
#[inline]
pub(crate) fn is_refused(layout: Layout, added_bytes: usize) -> bool {
    let is_refusable = is_refusable(layout) || added_bytes >= LARGE_BYTES;
    let has_period_ended = PERIOD_COUNTS.with(|counts| {
        let count = &counts[usize::from(is_refusable)];
        let bytes = count.get().saturating_add(added_bytes);
        count.set(if bytes < PERIOD_BYTES { bytes } else { 0 });
        bytes >= PERIOD_BYTES
    });

    has_period_ended && !is_admitted(added_bytes) && is_refusable && !IS_INFALLIBLE.get()
}

#[cold]
fn is_admitted(added_bytes: usize) -> bool {
    let is_overrun = allocated_in_step().saturating_add(added_bytes) > OVERRUN_BYTES;
    !is_overrun || is_in_table() || POLICY.get().is_none_or(|policy| (policy.admit)(added_bytes))
}

/// Returns whether the layout is that of a string or of a large buffer. Code that allocates a variable size
/// is prepared to unwind, because the size can overflow. Code that allocates a node need not be: a
/// `BTreeMap` would be corrupted in the middle of a split.
#[inline]
fn is_refusable(layout: Layout) -> bool {
    layout.align() == 1 || layout.size() >= LARGE_BYTES
}

fn on_allocation_error(layout: Layout) {
    if let Some(policy) = POLICY.get().filter(|_| is_refusable(layout) && !IS_INFALLIBLE.get()) {
        (policy.abort)();
    }

    let _ = writeln!(stderr(), "memory allocation of {} bytes failed", layout.size());
}
