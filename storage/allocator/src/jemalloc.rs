//! jemalloc, which serves both Rust code and RocksDB. It is configured in `.cargo/config.toml`.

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
