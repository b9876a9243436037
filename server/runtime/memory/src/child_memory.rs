//! Counts the memory of child processes for the limit, and for the operations that use them.
//!
//! A child keeps running while its operation's thread waits for a CPU, so it must be measured from outside.

use parking_lot::Mutex;
use quire_allocator::{ExternalMemory, MemoryAccount, unattributed};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

#[derive(Debug, Default)]
pub struct ChildProcesses {
    total_bytes: AtomicUsize,
    children: Mutex<Vec<Weak<ChildMemory>>>,
}

impl ChildProcesses {
    /// Returns the sum of the children's last measurements.
    pub fn bytes(&self) -> usize {
        self.total_bytes.load(Ordering::Relaxed)
    }

    pub fn measure(&self) {
        let running: Vec<_> = self.children.lock().iter().filter_map(Weak::upgrade).collect();
        for child in running {
            child.measure();
        }
    }

    fn register(&self, child: &Arc<ChildMemory>) {
        let mut children = self.children.lock();
        children.retain(|other| other.strong_count() > 0);
        children.push(Arc::downgrade(child));
    }
}

/// The memory of a child process. Until dropped, it counts towards the limit and towards the account
/// under which it was created.
pub struct ChildMemory {
    processes: Arc<ChildProcesses>,
    charged: Mutex<ExternalMemory>,
    resident_bytes: Box<dyn Fn() -> usize + Send + Sync>,
}

impl ChildMemory {
    pub fn new(
        processes: &Arc<ChildProcesses>,
        resident_bytes: impl Fn() -> usize + Send + Sync + 'static,
    ) -> Arc<ChildMemory> {
        let account = MemoryAccount::current().unwrap_or_default();
        let child = Arc::new(ChildMemory {
            processes: processes.clone(),
            charged: Mutex::new(ExternalMemory::new(account)),
            resident_bytes: Box::new(resident_bytes),
        });

        // The allocator must not make this thread wait while it holds a lock that the monitor needs.
        unattributed(|| processes.register(&child));
        child.measure();
        child
    }

    pub fn measure(&self) {
        self.set_bytes((self.resident_bytes)());
    }

    fn set_bytes(&self, bytes: usize) {
        let mut charged = self.charged.lock();

        // The counter wraps, so adding the wrapped difference also subtracts.
        let difference = bytes.wrapping_sub(charged.bytes());
        self.processes.total_bytes.fetch_add(difference, Ordering::Relaxed);
        charged.set_bytes(bytes);
    }
}

impl Drop for ChildMemory {
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn child_counts_for_the_process_and_the_operation() {
        let processes = Arc::new(ChildProcesses::default());
        let account = MemoryAccount::default();
        let resident = Arc::new(AtomicUsize::new(600));
        let probed = resident.clone();
        let probe = move || probed.load(Ordering::Relaxed);
        let child = account.enter(|| ChildMemory::new(&processes, probe));
        assert_eq!(account.bytes(), 600);

        resident.store(420, Ordering::Relaxed);
        processes.measure();
        assert_eq!((processes.bytes(), account.bytes()), (420, 420));

        drop(child);
        processes.measure();
        assert_eq!((processes.bytes(), account.bytes()), (0, 0));
    }
}
