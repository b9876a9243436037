//! The CPU clock of a thread, which neither waiting nor a busy machine advances.

use rustix::time::{ClockId, clock_gettime};
use std::hint::black_box;
use std::time::Duration;

/// Returns the CPU time that this thread has used. It costs a system call.
pub fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Computes without a checkpoint until this thread has used another `cpu_time`. For planted defects.
pub fn spin(cpu_time: Duration) {
    let started = thread_cpu_time();
    while thread_cpu_time() - started < cpu_time {
        black_box((0..100_000_u64).map(black_box).sum::<u64>());
    }
}
