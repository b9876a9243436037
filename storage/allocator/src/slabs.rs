//! The interface through which an allocator's fragmentation is measured and contained.

use std::alloc::{GlobalAlloc, Layout, System};

/// The use of a slab: pages that are divided into equal slots, and stay resident until all are free.
#[derive(Clone, Copy, Debug)]
pub struct SlabOccupancy {
    pub used_slots: usize,
    pub free_slots: usize,
}

impl SlabOccupancy {
    pub(crate) const FULL: SlabOccupancy = SlabOccupancy { used_slots: 1, free_slots: 0 };

    /// Returns the free memory that is pinned by `live_bytes` in slabs like this one.
    pub(crate) fn pinned_bytes(self, live_bytes: usize) -> usize {
        live_bytes * self.free_slots / self.used_slots.max(1)
    }
}

/// An allocator that can report its fragmentation.
pub trait SlabAllocator: GlobalAlloc {
    /// Returns the occupancy of the slab that contains an allocation.
    ///
    /// # Safety
    ///
    /// This allocator must have returned `address`, and the allocation must stay live during the call.
    unsafe fn occupancy(address: usize) -> SlabOccupancy;

    /// Allocates from slabs that [`GlobalAlloc::alloc`] does not fill. The result is resized and freed like any other.
    ///
    /// # Safety
    ///
    /// The contract is that of [`GlobalAlloc::alloc`].
    unsafe fn alloc_segregated(&self, layout: Layout) -> *mut u8;
}

/// The system allocator, which tests use, does not expose its layout.
impl SlabAllocator for System {
    unsafe fn occupancy(_address: usize) -> SlabOccupancy {
        SlabOccupancy::FULL
    }

    unsafe fn alloc_segregated(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        unsafe { self.alloc(layout) }
    }
}
