//! jemalloc, which serves both Rust code and RocksDB. It is configured in `.cargo/config.toml`.

use crate::slabs::{SlabAllocator, SlabOccupancy};
use std::alloc::Layout;
use std::ffi::{c_int, c_uint};
use std::ptr::null_mut;
use std::sync::LazyLock;
use tikv_jemalloc_sys::{MALLOCX_ALIGN, MALLOCX_ARENA, MALLOCX_TCACHE_NONE};

pub use tikv_jemallocator::Jemalloc;

/// Returns freed pages to the operating system now. Otherwise jemalloc keeps them for a second.
pub fn release_free_pages() {
    // 4096 is `MALLCTL_ARENAS_ALL`.
    let name = c"arena.4096.purge";
    // SAFETY: the name is a C string, and this control neither reads nor writes a value.
    let status =
        unsafe { tikv_jemalloc_sys::mallctl(name.as_ptr(), null_mut(), null_mut(), null_mut(), 0) };
    debug_assert_eq!(status, 0, "jemalloc rejected {name:?}");
}

/// Creates an arena, and returns the flags that allocate from it. Fails only without memory.
fn create_arena() -> Option<c_int> {
    let name = c"arenas.create";
    let mut arena: c_uint = 0;
    let mut output_bytes = size_of_val(&arena);

    // SAFETY: the name is a C string, and the output has room for the arena's index.
    let status = unsafe {
        tikv_jemalloc_sys::mallctl(
            name.as_ptr(),
            (&raw mut arena).cast(),
            &raw mut output_bytes,
            null_mut(),
            0,
        )
    };

    // The thread's cache holds slots of any arena.
    (status == 0).then(|| MALLOCX_ARENA(arena as usize) | MALLOCX_TCACHE_NONE)
}

/// jemalloc's `inspect_extent_util_stats_t`.
#[derive(Default)]
#[repr(C)]
struct ExtentUtilization {
    free_regions: usize,
    regions: usize,
    bytes: usize,
}

impl SlabAllocator for Jemalloc {
    #[cold]
    unsafe fn alloc_segregated(&self, layout: Layout) -> *mut u8 {
        static ARENA_FLAGS: LazyLock<Option<c_int>> = LazyLock::new(create_arena);
        let Some(arena) = *ARENA_FLAGS else { return null_mut() };
        let flags = arena | MALLOCX_ALIGN(layout.align());

        // SAFETY: the caller guarantees that the size is not zero, and the arena is never destroyed.
        unsafe { tikv_jemalloc_sys::mallocx(layout.size(), flags).cast() }
    }

    unsafe fn occupancy(mut address: usize) -> SlabOccupancy {
        // Unlike `utilization.query`, this control takes no lock.
        let name = c"experimental.utilization.batch_query";
        let mut extent = ExtentUtilization::default();
        let mut output_bytes = size_of_val(&extent);

        // SAFETY: the input is one address, which the caller guarantees to be a live allocation. The output
        // has room for one result. jemalloc validates both lengths.
        let status = unsafe {
            tikv_jemalloc_sys::mallctl(
                name.as_ptr(),
                (&raw mut extent).cast(),
                &raw mut output_bytes,
                (&raw mut address).cast(),
                size_of::<usize>(),
            )
        };
        debug_assert_eq!(status, 0, "jemalloc rejected {name:?}");

        let free_slots = extent.free_regions;
        SlabOccupancy { used_slots: extent.regions.saturating_sub(free_slots), free_slots }
    }
}
