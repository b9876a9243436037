//! jemalloc, which serves both Rust code and RocksDB. It is configured in `.cargo/config.toml`.

use crate::slabs::{SlabAllocator, SlabOccupancy};
use std::ptr::null_mut;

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

/// jemalloc's `inspect_extent_util_stats_t`.
#[derive(Default)]
#[repr(C)]
struct ExtentUtilization {
    free_regions: usize,
    regions: usize,
    bytes: usize,
}

impl SlabAllocator for Jemalloc {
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
