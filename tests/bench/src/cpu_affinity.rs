//! CPU pinning for the server and the load generator.
//!
//! With one connection, each side always waits for the other, and a cross-CPU wakeup costs 30 us
//! more than a local one, which is half of the latency. So single-connection runs pin both sides to
//! the same CPU. Other runs are not pinned.

use quire_harness::{TestFailure, TestResult};
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::fs;

/// Pins all threads of a server's processes to one CPU until dropped.
pub(crate) struct Pinned {
    process_ids: Vec<u32>,
    before: CpuSet,
    cpu: CpuSet,
}

impl Pinned {
    pub(crate) fn new(process_ids: Vec<u32>) -> TestResult<Pinned> {
        let before =
            sched_getaffinity(None).map_err(|e| TestFailure::from(std::io::Error::from(e)))?;
        let first = (0..CpuSet::MAX_CPU).find(|cpu| before.is_set(*cpu));
        let mut cpu = CpuSet::new();
        cpu.set(first.unwrap_or(0));
        let pinned = Pinned { process_ids, before, cpu };
        pinned.process_ids.iter().try_for_each(|process| set_affinity(*process, &cpu))?;
        Ok(pinned)
    }

    pub(crate) fn cpu(&self) -> CpuSet {
        self.cpu
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        for process in &self.process_ids {
            // Ignore the error: the server may have exited.
            let _ = set_affinity(*process, &self.before);
        }
    }
}

pub(crate) fn pin_this_thread(cpus: &CpuSet) -> TestResult<()> {
    Ok(sched_setaffinity(None, cpus).map_err(std::io::Error::from)?)
}

fn set_affinity(process_id: u32, cpus: &CpuSet) -> TestResult<()> {
    let tasks = format!("/proc/{process_id}/task");
    let tasks = match fs::read_dir(&tasks) {
        Ok(tasks) => tasks,
        // A process may exit between being listed and being pinned.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(TestFailure::during(&tasks)(error)),
    };
    for task in tasks {
        let name = task?.file_name();
        let number = name.to_str().and_then(|name| name.parse().ok());
        // Skip invalid thread ids, because passing `None` to `sched_setaffinity` would pin the
        // calling thread.
        let Some(thread) = number.and_then(Pid::from_raw) else { continue };
        match sched_setaffinity(Some(thread), cpus) {
            // A thread may exit between being listed and being pinned.
            Ok(()) | Err(rustix::io::Errno::SRCH) => {}
            Err(error) => return Err(std::io::Error::from(error).into()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pinning_is_applied_and_restored() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let pid = Pid::from_child(&child);
        let count = || sched_getaffinity(Some(pid)).unwrap().count();
        let before = count();
        let pinned = Pinned::new(vec![child.id()]).unwrap();
        assert_eq!((count(), pinned.cpu().count()), (1, 1));
        drop(pinned);
        assert_eq!(count(), before);
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
