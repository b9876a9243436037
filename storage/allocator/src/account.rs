//! Memory accounts, and the account that each thread currently charges.

use std::cell::Cell;
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How much a thread may allocate before it should check its memory limit again.
const STEP_BYTES: usize = 1 << 20;

// These have no destructors, so the allocator can use them while a thread starts or exits.
thread_local! {
    static CURRENT: Cell<*const MemoryAccount> = const { Cell::new(ptr::null()) };
    static ALLOCATED_IN_STEP: Cell<usize> = const { Cell::new(0) };
}

/// The live heap memory of one owner. Clones share the counters.
///
/// Allocations of 64 KiB or more are counted exactly, and smaller ones by sampling. For 10 MiB of
/// small allocations, the standard error is at most 8 %; for 100 MiB, 2.5 %.
#[derive(Clone, Debug, Default)]
pub struct MemoryAccount(Arc<Counters>);

#[derive(Debug, Default)]
struct Counters {
    bytes: AtomicUsize,
    peak: AtomicUsize,
    pinned: AtomicUsize,
    is_unevictable: bool,
    parent: Option<MemoryAccount>,
}

impl MemoryAccount {
    /// Returns an account for memory that cannot be freed under pressure. It allocates from separate slabs, its
    /// fragmentation is measured at all times, and work under it is never aborted.
    pub fn unevictable() -> MemoryAccount {
        MemoryAccount(Arc::new(Counters { is_unevictable: true, ..Counters::default() }))
    }

    /// Returns an account whose live bytes also count for this one.
    pub fn child(&self) -> MemoryAccount {
        MemoryAccount(Arc::new(Counters { parent: Some(self.clone()), ..Counters::default() }))
    }

    pub fn is_unevictable(&self) -> bool {
        self.0.is_unevictable
    }

    /// Runs `work`, and charges its allocations on this thread to this account. If calls are nested,
    /// only the innermost account is charged.
    #[inline]
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        with_current(self, work)
    }

    /// Returns the account that this thread charges.
    pub fn current() -> Option<MemoryAccount> {
        // SAFETY: a pointer that is not null was set by a running call of `enter`, which borrows
        // the account, and which restores the previous pointer when it returns or unwinds.
        unsafe { CURRENT.get().as_ref() }.cloned()
    }

    /// Returns the bytes that were allocated under this account and have not been freed.
    pub fn bytes(&self) -> usize {
        self.0.bytes.load(Ordering::Relaxed)
    }

    /// Returns the free memory that the live allocations pin, as a [`crate::FragmentationScan`] last measured it.
    pub fn pinned_bytes(&self) -> usize {
        self.0.pinned.load(Ordering::Relaxed)
    }

    /// Returns the live and the pinned bytes. Use this to enforce a limit.
    pub fn footprint_bytes(&self) -> usize {
        self.bytes() + self.pinned_bytes()
    }

    /// Returns the greatest value that [`MemoryAccount::bytes`] has had.
    pub fn peak_bytes(&self) -> usize {
        self.0.peak.load(Ordering::Relaxed)
    }

    pub(crate) fn add(&self, bytes: usize) {
        for counters in self.with_ancestors() {
            let before = counters.bytes.fetch_add(bytes, Ordering::Relaxed);
            counters.peak.fetch_max(before.saturating_add(bytes), Ordering::Relaxed);
        }
        ALLOCATED_IN_STEP.set(ALLOCATED_IN_STEP.get().saturating_add(bytes));
    }

    pub(crate) fn replace_pinned(&self, old_bytes: usize, new_bytes: usize) {
        // The counter wraps, so adding the wrapped difference also subtracts.
        self.0.pinned.fetch_add(new_bytes.wrapping_sub(old_bytes), Ordering::Relaxed);
    }

    pub(crate) fn subtract(&self, bytes: usize) {
        for counters in self.with_ancestors() {
            counters.bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
    }

    fn with_ancestors(&self) -> impl Iterator<Item = &Counters> {
        std::iter::successors(Some(&*self.0), |counters| Some(&*counters.parent.as_ref()?.0))
    }
}

/// Memory outside this heap, such as that of a child process. It is charged to an account until dropped.
#[derive(Debug)]
pub struct ExternalMemory {
    account: MemoryAccount,
    bytes: usize,
}

impl ExternalMemory {
    pub fn new(account: MemoryAccount) -> ExternalMemory {
        ExternalMemory { account, bytes: 0 }
    }

    /// Charges the current account for values that it borrows from the storage engine, unless they are small.
    #[inline]
    pub fn borrowed(bytes: usize) -> Option<ExternalMemory> {
        const NEGLIGIBLE_BYTES: usize = 256 << 10;
        if bytes <= NEGLIGIBLE_BYTES {
            return None;
        }

        let mut memory = ExternalMemory::new(MemoryAccount::current()?);
        memory.set_bytes(bytes);
        Some(memory)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn set_bytes(&mut self, bytes: usize) {
        self.account.add(bytes.saturating_sub(self.bytes));
        self.account.subtract(self.bytes.saturating_sub(bytes));
        self.bytes = bytes;
    }
}

impl Drop for ExternalMemory {
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}

/// Returns whether this thread charges a [`MemoryAccount::unevictable`] account.
#[inline]
pub(crate) fn charges_unevictable() -> bool {
    // SAFETY: as in `MemoryAccount::current`.
    unsafe { CURRENT.get().as_ref() }.is_some_and(|account| account.0.is_unevictable)
}

/// Runs `work` without charging any account. Use it to fill a shared cache that has its own limit.
#[inline]
pub fn unattributed<T>(work: impl FnOnce() -> T) -> T {
    with_current(ptr::null(), work)
}

/// Returns whether this thread has charged 1 MiB to accounts since its last [`start_step`].
#[inline]
pub fn has_allocated_step() -> bool {
    ALLOCATED_IN_STEP.get() >= STEP_BYTES
}

/// Resets [`has_allocated_step`].
#[inline]
pub fn start_step() {
    ALLOCATED_IN_STEP.set(0);
}

/// Ends an overrun on this thread, without affecting [`has_allocated_step`].
#[inline]
pub fn clear_overrun() {
    ALLOCATED_IN_STEP.set(ALLOCATED_IN_STEP.get().min(STEP_BYTES));
}

pub(crate) fn allocated_in_step() -> usize {
    ALLOCATED_IN_STEP.get()
}

#[inline]
fn with_current<T>(account: *const MemoryAccount, work: impl FnOnce() -> T) -> T {
    struct Restore(*const MemoryAccount);

    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0);
        }
    }

    let _restore = Restore(CURRENT.replace(account));
    work()
}
