//! The program.
//!
//! Owns the allocator, and nothing else: the last crate is optimised for speed (`deploy/build`), and most of
//! the daemon is to be small.

/// One allocator for our own code and for RocksDB's; `.cargo/config.toml` says how it is set.
#[cfg(feature = "disk")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> std::process::ExitCode {
    quired::main()
}
