//! The allocator that reports allocations to the table of samples.

use crate::account::charges_unevictable;
use crate::samples;
use crate::slabs::SlabAllocator;
use std::alloc::{GlobalAlloc, Layout};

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
        samples::remove(pointer.addr(), size);
    }
}

impl<A: SlabAllocator> TrackingAllocator<A> {
    /// Like `alloc_zeroed`, with the same contract, for unevictable memory.
    #[cold]
    unsafe fn alloc_zeroed_segregated(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller guarantees a valid layout, and a successful allocation has its size.
        unsafe {
            let pointer = self.alloc(layout);
            if !pointer.is_null() {
                pointer.write_bytes(0, layout.size());
            }
            pointer
        }
    }

    /// Like `realloc`, with the same contract, for unevictable memory.
    #[cold]
    unsafe fn realloc_segregated(
        &self,
        pointer: *mut u8,
        layout: Layout,
        new_size: usize,
    ) -> *mut u8 {
        // SAFETY: the caller guarantees that `pointer` has `layout`, and that `new_size` is valid for its
        // alignment. Two live allocations do not overlap.
        unsafe {
            let moved = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(pointer, layout.size().min(new_size));
                self.dealloc(pointer, layout);
            }
            moved
        }
    }
}

// SAFETY: all memory comes from the inner allocator, with the requested layout, and is returned to it.
// Tracking never accesses the memory, and does not panic.
unsafe impl<A: SlabAllocator> GlobalAlloc for TrackingAllocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if charges_unevictable() {
            // SAFETY: the caller upholds the same contract.
            return track::<A>(unsafe { self.0.alloc_segregated(layout) }, layout.size());
        }

        // SAFETY: the caller upholds the same contract.
        track::<A>(unsafe { self.0.alloc(layout) }, layout.size())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if charges_unevictable() {
            // SAFETY: the caller upholds the same contract.
            return unsafe { self.alloc_zeroed_segregated(layout) };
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
            return unsafe { self.realloc_segregated(pointer, layout, new_size) };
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
