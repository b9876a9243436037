//! Compares the footprints of accounts with heaps of a known layout.

use quire_allocator::jemalloc::Jemalloc;
use quire_allocator::{FragmentationScan, MemoryAccount, ScanScope, TrackingAllocator};
use std::hint::black_box;
use std::sync::Mutex;

#[global_allocator]
static ALLOCATOR: TrackingAllocator<Jemalloc> = TrackingAllocator(Jemalloc);

/// A scan affects all accounts of the process.
static SCANNING: Mutex<()> = Mutex::new(());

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
    let _exclusive = SCANNING.lock();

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

#[test]
fn unevictable_memory_shares_no_slabs_with_other_allocations() {
    const SIZE: usize = 448;
    let _exclusive = SCANNING.lock();

    let plain = || Vec::from([0; SIZE]);
    let zeroed = || vec![0; SIZE];
    let grown = || {
        let mut buffer = black_box(vec![0; 100]);
        buffer.resize(SIZE, 0);
        buffer
    };
    let allocations: [fn() -> Vec<u8>; 3] = [plain, zeroed, grown];

    for allocate in allocations {
        let account = MemoryAccount::unevictable();
        let mut kept = Vec::new();
        let mut temporary = Vec::new();
        for _ in 0..20_000 {
            kept.push(account.enter(allocate));
            temporary.extend((0..7).map(|_| black_box(vec![1_u8; SIZE])));
        }
        drop(temporary);

        scan_all(ScanScope::Unevictable);
        assert!(account.pinned_bytes() < account.bytes());
        for buffer in &mut kept {
            assert_eq!(*buffer, [0; SIZE]);
            // The next round reuses these slots.
            black_box(buffer).fill(1);
        }
    }
}
