//! Limits the memory of the large values that are being read from disk, before any operation owns them.
//!
//! Among the reads of one size, tenants take turns, and each tenant's reads start in order of arrival. One read
//! of each size may always run, so that no size starves. Sizes are rounded up to powers of two, so these
//! together take at most twice the largest.

use crate::TenantId;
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
    /// The tenants with waiting reads, in the order of their turns.
    waiting: VecDeque<TenantQueue>,
    running: usize,
}

struct TenantQueue {
    tenant: TenantId,
    reads: VecDeque<Arc<Condvar>>,
}

impl SizeClass {
    fn enqueue(&mut self, tenant: TenantId, read: Arc<Condvar>) {
        match self.waiting.iter_mut().find(|queue| queue.tenant == tenant) {
            Some(queue) => queue.reads.push_back(read),
            None => self.waiting.push_back(TenantQueue { tenant, reads: [read].into() }),
        }
    }

    fn first(&self) -> Option<&Arc<Condvar>> {
        self.waiting.front()?.reads.front()
    }

    fn start_first(&mut self) {
        let Some(mut queue) = self.waiting.pop_front() else { return };
        queue.reads.pop_front();
        if !queue.reads.is_empty() {
            self.waiting.push_back(queue);
        }
        self.running += 1;
    }

    fn wake_first(&self) {
        if let Some(first) = self.first() {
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
    pub(super) fn admit(&self, tenant: TenantId, bytes: usize) -> AdmittedRead<'_> {
        let size = bytes.next_power_of_two();
        let mut by_size = self.by_size.lock();
        let wakeup = Arc::new(Condvar::new());
        by_size.entry(size).or_default().enqueue(tenant, wakeup.clone());

        loop {
            let total: usize = by_size.iter().map(|(size, class)| size * class.running).sum();
            let class = by_size.entry(size).or_default();
            let has_room = class.running == 0 || total + 2 * size <= self.bytes_max;
            let is_first = class.first().is_some_and(|first| Arc::ptr_eq(first, &wakeup));
            if is_first && has_room {
                class.start_first();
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
    use super::{LargeReads, TenantId};
    use parking_lot::Mutex;
    use std::thread;

    fn waiting(reads: &LargeReads) -> usize {
        reads.by_size.lock()[&16].waiting.iter().map(|queue| queue.reads.len()).sum()
    }

    #[test]
    fn tenants_take_turns() {
        let reads = LargeReads::new(16);
        let order = Mutex::new(Vec::new());
        let read = |tenant| {
            let _admitted = reads.admit(TenantId(tenant), 16);
            order.lock().push(tenant);
        };

        let first = reads.admit(TenantId(1), 16);
        thread::scope(|scope| {
            for (earlier, tenant) in [1, 1, 1, 2, 2, 3].into_iter().enumerate() {
                scope.spawn(move || read(tenant));
                while waiting(&reads) == earlier {
                    thread::yield_now();
                }
            }
            drop(first);
        });
        assert_eq!(*order.lock(), [1, 2, 3, 1, 2, 1]);
    }

    #[test]
    fn small_reads_do_not_starve_a_large_one() {
        let reads = LargeReads::new(64);
        let _small: Vec<_> = (0..15).map(|_| reads.admit(TenantId(0), 4)).collect();
        let _large = reads.admit(TenantId(0), 16);
    }

    #[test]
    fn new_read_does_not_overtake_waiting_ones() {
        let reads = LargeReads::new(16);
        let order = Mutex::new(Vec::new());
        let read = |number: usize| {
            let _admitted = reads.admit(TenantId(0), 16);
            order.lock().push(number);
        };

        let first = reads.admit(TenantId(0), 16);
        thread::scope(|scope| {
            for number in 2..=4 {
                scope.spawn(move || read(number));
                while waiting(&reads) < number - 1 {
                    thread::yield_now();
                }
            }
            drop(first);
            read(5);
        });
        assert_eq!(*order.lock(), [2, 3, 4, 5]);
    }
}
