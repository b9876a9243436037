//! Stops a thread that keeps allocating without a check of its memory limit.
//!
//! An allocator may not unwind, but it may fail. The standard library then calls the allocation error
//! hook, which may. Not all code survives that, so the allocator chooses what to refuse:
//!
//! - A string or other byte buffer, at once. Code copies those before it modifies a shared structure.
//! - Another large buffer, only if the thread goes on for 16 MiB more. It may be a table of a shared cache.
//! - Never a small object. A `BTreeMap` would be corrupted in the middle of a split.

use crate::account::allocated_in_step;
use crate::samples::is_in_table;
use std::alloc::{Layout, set_alloc_error_hook};
use std::cell::Cell;
use std::io::{Write, stderr};
use std::sync::OnceLock;

/// How much a thread may allocate without a check before the [`OverrunPolicy`] is consulted.
const OVERRUN_BYTES: usize = 8 << 20;

/// The policy is consulted once per this many bytes, so an allocation's chance of being refused is proportional to its size.
const PERIOD_BYTES: usize = 64 << 10;

/// More than any node of a tree or list.
const LARGE_BYTES: usize = 64 << 10;

/// How much a thread may allocate against the policy before its large buffers are refused.
const GRACE_BYTES: usize = 16 << 20;

static POLICY: OnceLock<OverrunPolicy> = OnceLock::new();

thread_local! {
    /// The bytes allocated in the current period. Byte buffers have their own count, because all periods of a loop
    /// could otherwise end on its small objects.
    static BYTE_BUFFER_PERIOD: Cell<usize> = const { Cell::new(0) };
    static OTHER_PERIOD: Cell<usize> = const { Cell::new(0) };

    /// The bytes allocated since the policy last admitted any.
    static UNADMITTED_BYTES: Cell<usize> = const { Cell::new(0) };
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
    let advance = |period: &Cell<usize>| {
        let bytes = period.get().saturating_add(added_bytes);
        period.set(if bytes < PERIOD_BYTES { bytes } else { 0 });
        bytes >= PERIOD_BYTES
    };
    let has_period_ended = match is_byte_buffer(layout) {
        true => BYTE_BUFFER_PERIOD.with(advance),
        false => OTHER_PERIOD.with(advance),
    };

    has_period_ended && !is_in_table() && is_refused_by_policy(layout, added_bytes)
}

#[cold]
fn is_refused_by_policy(layout: Layout, added_bytes: usize) -> bool {
    // Consult the policy even if the allocation cannot be refused, because it may make the thread wait.
    let is_overrun = allocated_in_step().saturating_add(added_bytes) > OVERRUN_BYTES;
    if !is_overrun || POLICY.get().is_none_or(|policy| (policy.admit)(added_bytes)) {
        UNADMITTED_BYTES.set(0);
        return false;
    }

    let unadmitted_bytes = UNADMITTED_BYTES.get().saturating_add(added_bytes.max(PERIOD_BYTES));
    UNADMITTED_BYTES.set(unadmitted_bytes);

    let is_large = layout.size().max(added_bytes) >= LARGE_BYTES;
    let is_refusable = is_byte_buffer(layout) || is_large && unadmitted_bytes > GRACE_BYTES;
    is_refusable && !IS_INFALLIBLE.get()
}

#[inline]
fn is_byte_buffer(layout: Layout) -> bool {
    layout.align() == 1
}

/// Also called if the system is out of memory, so the allocation can be of any kind.
fn on_allocation_error(layout: Layout) {
    let may_unwind = is_byte_buffer(layout) || layout.size() >= LARGE_BYTES;
    if let Some(policy) = POLICY.get().filter(|_| may_unwind && !IS_INFALLIBLE.get()) {
        (policy.abort)();
    }

    let _ = writeln!(stderr(), "memory allocation of {} bytes failed", layout.size());
}
