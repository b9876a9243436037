//! Keeps reads that wait for a slow disk off the threads that serve connections.
//!
//! A read is synchronous, so its request keeps its thread. The thread's Tokio worker moves to
//! another thread for the wait, and the request gives up its CPU permit.

use crate::compute_threads::without_cpu;
use quire_engine::DiskScheduler;
use quire_failpoints::{DiskFault, DiskTarget, FailPoints};
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::block_in_place;

/// Maximum number of threads that have left the runtime to wait for one store. Further reads block
/// their worker, which stops the server from starting more of them.
const WAITING_MAX: usize = 512;

/// The size of Tokio's blocking pool: its default, plus the threads that wait for the disk.
pub const BLOCKING_THREADS_MAX: usize = 512 + WAITING_MAX;

/// How often a read that the `quireDisk` fail point holds checks whether it is released.
const HANG_POLL: Duration = Duration::from_millis(10);

pub struct DiskWaits {
    thread_slots: Semaphore,
    points: Option<Arc<FailPoints>>,
}

impl DiskWaits {
    pub fn new(points: Option<&Arc<FailPoints>>) -> DiskWaits {
        DiskWaits { thread_slots: Semaphore::new(WAITING_MAX), points: points.cloned() }
    }
}

impl DiskScheduler for DiskWaits {
    fn wait(&self, read: &mut dyn FnMut()) {
        without_cpu(|| match self.thread_slots.try_acquire() {
            Ok(_slot) => block_in_place(read),
            Err(_) => read(),
        });
    }

    fn before_read(&self) {
        let Some(point) = self.points.as_ref().map(|points| &points.quire_disk) else { return };
        match point.enter_if(|disk| disk.affects(DiskTarget::Reads)).map(|disk| disk.fault) {
            Some(DiskFault::Delay(delay)) => sleep(delay),
            Some(DiskFault::Hang) => {
                while point.is_on() {
                    sleep(HANG_POLL);
                }
            }
            Some(DiskFault::Fail | DiskFault::Full) | None => {}
        }
    }
}
