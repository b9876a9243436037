//! The `quired` binary: selects the global allocator and runs the daemon.

use quire_allocator::TrackingAllocator;
use quire_allocator::jemalloc::Jemalloc;

#[global_allocator]
static ALLOCATOR: TrackingAllocator<Jemalloc> = TrackingAllocator(Jemalloc);

fn main() -> std::process::ExitCode {
    quired::main()
}
