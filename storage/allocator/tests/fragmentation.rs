//! Compares the footprints of accounts with heaps of a known layout.

use quire_allocator::jemalloc::Jemalloc;
use quire_allocator::{FragmentationScan, MemoryAccount, ScanScope, TrackingAllocator};
use std::hint::black_box;

#[global_allocator]
static ALLOCATOR: TrackingAllocator<Jemalloc> = TrackingAllocator(Jemalloc);

const HEAP_BYTES: usize = 256 << 20;

/// Fills `HEAP_BYTES` with buffers, and frees all but one in `stride`.
fn fill_heap(account: &MemoryAccount, size: usize, stride: usize) -> Vec<Vec<u8>> {
    let allocate = |_| account.enter(|| black_box(Vec::with_capacity(size)));
    let buffers = Vec::from_iter((0..HEAP_BYTES / size).map(allocate));
    buffers.into_iter().step_by(stride).collect()
}

fn scan_all(scope: ScanScope) {
    let mut scan = FragmentationScan::default();
    for _ in 0..FragmentationScan::STEPS {
        scan.advance(scope);
    }
}

#[test]
fn free_slots_count_for_the_account_that_pins_them() {
    // Each slab of these sizes has at least 16 slots, so all of them stay in use.
    for size in [192, 448, 1792] {
        let dense = MemoryAccount::default();
        let sparse = MemoryAccount::default();
        let buffers = [fill_heap(&dense, size, 1), fill_heap(&sparse, size, 8)];

        scan_all(ScanScope::All);
        for account in [&dense, &sparse] {
            let footprint = account.footprint_bytes();
            assert!(footprint.abs_diff(HEAP_BYTES) < HEAP_BYTES / 4, "{size}: {footprint}");
        }

        scan_all(ScanScope::Unevictable);
        assert!(sparse.footprint_bytes() < HEAP_BYTES / 6);

        scan_all(ScanScope::All);
        drop(buffers);
        assert_eq!(dense.footprint_bytes() + sparse.footprint_bytes(), 0);
    }
}
