//! Compares the accounts with the sizes that the tests allocate.

use quire_allocator::{
    MemoryAccount, TrackingAllocator, disown, has_allocated_step, start_step, unattributed,
};
use std::alloc::System;
use std::hint::black_box;
use std::{panic, thread};

#[global_allocator]
static ALLOCATOR: TrackingAllocator<System> = TrackingAllocator(System);

const MIB: usize = 1 << 20;

fn allocate(bytes: usize) -> Vec<u8> {
    black_box(Vec::with_capacity(bytes))
}

#[test]
fn large_allocations_are_exact_through_resizing() {
    let account = MemoryAccount::default();
    let mut buffer = account.enter(|| black_box(vec![0_u8; MIB]));
    assert_eq!(account.bytes(), MIB);

    account.enter(|| buffer.reserve_exact(2 * MIB));
    assert_eq!(account.bytes(), 3 * MIB);

    assert!(account.enter(|| buffer.try_reserve_exact(1 << 60)).is_err());
    assert_eq!(account.bytes(), 3 * MIB);

    drop(buffer);
    assert_eq!((account.bytes(), account.peak_bytes()), (0, 3 * MIB));
}

#[test]
fn small_allocations_are_estimated_for_every_size() {
    for size in [32, 100, 1000, 4080, 4096, 20_000, 65_535] {
        let account = MemoryAccount::default();
        let count = 64 * MIB / size;
        let mut buffers = Vec::with_capacity(count);
        account.enter(|| buffers.extend((0..count).map(|_| allocate(size))));

        let measured = account.bytes();
        assert!(measured.abs_diff(64 * MIB) < 12 * MIB, "size {size}: {measured}");
        drop(buffers);
        assert_eq!(account.bytes(), 0, "size {size}");
    }
}

#[test]
fn memory_is_credited_to_its_owner_when_other_threads_free_it() {
    let producer = MemoryAccount::default();
    let consumer = MemoryAccount::default();
    thread::scope(|scope| {
        for _ in 0..8 {
            let buffers: Vec<_> = producer.enter(|| (1..3000).map(allocate).collect());
            scope.spawn(|| consumer.enter(|| drop(buffers)));
        }
    });

    assert!(producer.peak_bytes() > MIB);
    assert_eq!((producer.bytes(), consumer.bytes()), (0, 0));
}

#[test]
fn only_the_innermost_account_is_charged() {
    let outer = MemoryAccount::default();
    let inner = MemoryAccount::default();
    let _buffers = outer.enter(|| {
        [inner.enter(|| allocate(MIB)), unattributed(|| allocate(2 * MIB)), allocate(4 * MIB)]
    });

    assert_eq!((inner.bytes(), outer.bytes()), (MIB, 4 * MIB));
}

#[test]
fn disowned_buffer_is_credited_once() {
    let account = MemoryAccount::default();
    let [shared, _own] = account.enter(|| [vec![0_u8; MIB], vec![0_u8; 2 * MIB]].map(black_box));

    disown(&shared[..10]);
    assert_eq!(account.bytes(), 2 * MIB);
    drop(shared);
    assert_eq!(account.bytes(), 2 * MIB);
}

#[test]
fn a_panic_leaves_the_account() {
    let account = MemoryAccount::default();
    assert!(panic::catch_unwind(|| account.enter(|| panic!("planted"))).is_err());
    assert!(MemoryAccount::current().is_none());
}

#[test]
fn a_step_ends_after_one_mebibyte() {
    MemoryAccount::default().enter(|| {
        start_step();
        allocate(MIB / 2);
        assert!(!has_allocated_step());
        allocate(MIB / 2);
        assert!(has_allocated_step());
    });
}
