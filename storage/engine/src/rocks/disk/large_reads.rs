//! Limits the memory of the large values that are being read from disk, before any operation owns them.
//!
//! Reads of one size start in order of arrival. One read of each size may always run, so that no size
//! starves. Sizes are rounded up to powers of two, so these together take at most twice the largest.

use parking_lot::{Condvar, Mutex};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub(super) struct LargeReads {
    bytes_max: usize,
    by_size: Mutex<BTreeMap<usize, SizeClass>>,
}

/// The reads of one size.
#[derive(Default)]
struct SizeClass {
    waiting: VecDeque<Arc<Condvar>>,
    running: usize,
}

impl SizeClass {
    fn wake_first(&self) {
        if let Some(first) = self.waiting.front() {
            first.notify_one();
        }
    }
}

/// Counts as a read in progress until it is dropped.
pub(super) struct AdmittedRead<'a> {
    reads: &'a LargeReads,
    size: usize,
}

impl LargeReads {
    pub(super) fn new(bytes_max: usize) -> LargeReads {
        LargeReads { bytes_max, by_size: Mutex::default() }
    }

    /// Blocks until a read of this size may start. It must fit twice, to leave room for smaller ones.
    pub(super) fn admit(&self, bytes: usize) -> AdmittedRead<'_> {
        let size = bytes.next_power_of_two();
        let mut by_size = self.by_size.lock();
        let wakeup = Arc::new(Condvar::new());
        by_size.entry(size).or_default().waiting.push_back(wakeup.clone());

        loop {
            let total: usize = by_size.iter().map(|(size, class)| size * class.running).sum();
            let class = by_size.entry(size).or_default();
            let has_room = class.running == 0 || total + 2 * size <= self.bytes_max;
            let is_first = class.waiting.front().is_some_and(|first| Arc::ptr_eq(first, &wakeup));
            if is_first && has_room {
                class.waiting.pop_front();
                class.running += 1;
                class.wake_first();
                return AdmittedRead { reads: self, size };
            }
            wakeup.wait(&mut by_size);
        }
    }
}

impl Drop for AdmittedRead<'_> {
    fn drop(&mut self) {
        let mut by_size = self.reads.by_size.lock();
        by_size.entry(self.size).or_default().running -= 1;
        by_size.values().for_each(SizeClass::wake_first);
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
        let read = |number: usize| {
            let _admitted = reads.admit(16);
            order.lock().push(number);
        };

        let first = reads.admit(16);
        thread::scope(|scope| {
            for number in 2..=4 {
                scope.spawn(move || read(number));
                while reads.by_size.lock()[&16].waiting.len() < number - 1 {
                    thread::yield_now();
                }
            }
            drop(first);
            read(5);
        });
        assert_eq!(*order.lock(), [2, 3, 4, 5]);
    }
}
