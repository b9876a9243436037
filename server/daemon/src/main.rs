//! The `quired` binary: selects the global allocator and runs the daemon.

/// One allocator for our own code and for RocksDB's; `.cargo/config.toml` says how it is set.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> std::process::ExitCode {
    quired::main()
}
