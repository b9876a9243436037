//! Limits the memory of the large values that are being read from disk, before any operation owns them.
//!
//! Reads of one size start in order of arrival. One read of each size may always run, so that no size
//! starves. Sizes are rounded up to powers of two, so these together take at most twice the largest.

use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;

pub(super) struct LargeReads {
    bytes_max: usize,
    by_size: Mutex<BTreeMap<usize, SizeClass>>,
    changed: Condvar,
}

/// Counts the reads of one size.
#[derive(Default)]
struct SizeClass {
    arrived: u64,
    started: u64,
    running: usize,
}

/// Counts as a read in progress until it is dropped.
pub(super) struct AdmittedRead<'a> {
    reads: &'a LargeReads,
    size: usize,
}

impl LargeReads {
    pub(super) fn new(bytes_max: usize) -> LargeReads {
        LargeReads { bytes_max, by_size: Mutex::default(), changed: Condvar::new() }
    }

    /// Blocks until a read of this size may start. It must fit twice, to leave room for smaller ones.
    pub(super) fn admit(&self, bytes: usize) -> AdmittedRead<'_> {
        let size = bytes.next_power_of_two();
        let mut by_size = self.by_size.lock();
        let class = by_size.entry(size).or_default();
        let position = class.arrived;
        class.arrived += 1;

        loop {
            let total: usize = by_size.iter().map(|(size, class)| size * class.running).sum();
            let class = by_size.entry(size).or_default();
            let has_room = class.running == 0 || total + 2 * size <= self.bytes_max;
            if class.started == position && has_room {
                class.started += 1;
                class.running += 1;
                self.changed.notify_all();
                return AdmittedRead { reads: self, size };
            }
            self.changed.wait(&mut by_size);
        }
    }
}

impl Drop for AdmittedRead<'_> {
    fn drop(&mut self) {
        self.reads.by_size.lock().entry(self.size).or_default().running -= 1;
        self.reads.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::LargeReads;
    use parking_lot::Mutex;
    use std::thread;

    #[test]
    fn small_reads_do_not_starve_a_large_one() {
        let reads = LargeReads::new(64);
        let _small: Vec<_> = (0..15).map(|_| reads.admit(4)).collect();
        let _large = reads.admit(16);
    }

    #[test]
    fn new_read_does_not_overtake_waiting_ones() {
        let reads = LargeReads::new(16);
        let order = Mutex::new(Vec::new());
        let read = |number: u64| {
            let _admitted = reads.admit(16);
            order.lock().push(number);
        };

        let first = reads.admit(16);
        thread::scope(|scope| {
            for number in 2..=4 {
                scope.spawn(move || read(number));
                while reads.by_size.lock()[&16].arrived < number {
                    thread::yield_now();
                }
            }
            drop(first);
            read(5);
        });
        assert_eq!(*order.lock(), [2, 3, 4, 5]);
    }
}
