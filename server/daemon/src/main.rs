//! The `quired` binary: selects the global allocator and runs the daemon.

/// jemalloc, for both Rust code and RocksDB. It is configured in `.cargo/config.toml`.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> std::process::ExitCode {
    quired::main()
}
