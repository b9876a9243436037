//! The allocator that reports allocations to the table of samples.

use crate::account::charges_unevictable;
use crate::overrun::is_refused;
use crate::samples;
use crate::slabs::SlabAllocator;
use std::alloc::{GlobalAlloc, Layout};
use std::ptr;

/// Wraps an allocator, and attributes its memory to [`crate::MemoryAccount`]s.
pub struct TrackingAllocator<A>(pub A);

#[inline]
fn track<A: SlabAllocator>(pointer: *mut u8, size: usize) -> *mut u8 {
    if samples::is_sampled(pointer.addr(), size) && !pointer.is_null() {
        samples::insert(pointer.addr(), size, A::occupancy);
    }
    pointer
}

#[inline]
fn untrack(pointer: *mut u8, size: usize) {
    if samples::is_sampled(pointer.addr(), size) {
        samples::remove(pointer.addr());
    }
}

/// Allocates unevictable memory. The trait's default methods zero and move it.
struct Segregated<'a, A>(&'a A);

// SAFETY: as for `TrackingAllocator`.
unsafe impl<A: SlabAllocator> GlobalAlloc for Segregated<'_, A> {
    #[cold]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        track::<A>(unsafe { self.0.alloc_segregated(layout) }, layout.size())
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        untrack(pointer, layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { self.0.dealloc(pointer, layout) }
    }
}

// SAFETY: all memory comes from the inner allocator, with the requested layout, and is returned to it.
// Tracking never accesses the memory, and does not panic.
unsafe impl<A: SlabAllocator> GlobalAlloc for TrackingAllocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if charges_unevictable() {
            // SAFETY: the caller upholds the same contract.
            return unsafe { Segregated(&self.0).alloc(layout) };
        }
        if is_refused(layout, layout.size()) {
            return ptr::null_mut();
        }

        // SAFETY: the caller upholds the same contract.
        track::<A>(unsafe { self.0.alloc(layout) }, layout.size())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if charges_unevictable() {
            // SAFETY: the caller upholds the same contract.
            return unsafe { Segregated(&self.0).alloc_zeroed(layout) };
        }
        if is_refused(layout, layout.size()) {
            return ptr::null_mut();
        }

        // SAFETY: the caller upholds the same contract.
        track::<A>(unsafe { self.0.alloc_zeroed(layout) }, layout.size())
    }

    #[inline]
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        untrack(pointer, layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { self.0.dealloc(pointer, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        if charges_unevictable() {
            // SAFETY: the caller upholds the same contract.
            return unsafe { Segregated(&self.0).realloc(pointer, layout, new_size) };
        }
        if is_refused(layout, new_size.saturating_sub(layout.size())) {
            return ptr::null_mut();
        }

        untrack(pointer, layout.size());
        // SAFETY: the caller upholds the same contract.
        let resized = unsafe { self.0.realloc(pointer, layout, new_size) };
        if resized.is_null() {
            // The old allocation remains valid.
            track::<A>(pointer, layout.size());
        }
        track::<A>(resized, new_size)
    }
}
