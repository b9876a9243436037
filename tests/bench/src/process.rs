//! Reads the resource usage of processes and of the machine from `/proc`.
//!
//! A value that cannot be read is an error, never zero.

use quire_harness::{TestFailure, TestResult};
use std::fs;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProcessUsage {
    /// User and system CPU time since the process started.
    pub(crate) cpu: Duration,
    pub(crate) rss_bytes: u64,
}

/// The CPU time of all cores since boot, in clock ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MachineTicks {
    /// CPU time spent running processes. Interrupt time is excluded, because the benchmark's own
    /// network traffic causes interrupts and must not count as background load.
    processes: u64,
    steal: u64,
    total: u64,
}

/// The shares of CPU time, from 0 to 1, used by other processes and stolen by the hypervisor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disturbance {
    pub(crate) background: f64,
    pub(crate) steal: f64,
}

pub(crate) fn usage(process_id: u32) -> TestResult<ProcessUsage> {
    let path = format!("/proc/{process_id}/stat");
    let stat = fs::read_to_string(&path).map_err(TestFailure::during(&path))?;
    let path = format!("/proc/{process_id}/statm");
    let statm = fs::read_to_string(&path).map_err(TestFailure::during(&path))?;
    let ticks = cpu_ticks(&stat)
        .ok_or_else(|| TestFailure::new("cannot parse the CPU times in /proc/PID/stat"))?;
    let pages = statm.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok());
    let pages = pages.ok_or_else(|| TestFailure::new("cannot parse /proc/PID/statm"))?;
    let rss_bytes = pages.saturating_mul(rustix::param::page_size() as u64);
    Ok(ProcessUsage { cpu: duration_of(ticks), rss_bytes })
}

pub(crate) fn total_usage(process_ids: &[u32]) -> TestResult<ProcessUsage> {
    process_ids.iter().try_fold(ProcessUsage::default(), |total, id| {
        let ProcessUsage { cpu, rss_bytes } = usage(*id)?;
        Ok(ProcessUsage { cpu: total.cpu + cpu, rss_bytes: total.rss_bytes + rss_bytes })
    })
}

/// Returns a process's proportional set size (PSS), which splits shared pages among their users.
pub(crate) fn proportional_memory(process_id: u32) -> TestResult<u64> {
    let path = format!("/proc/{process_id}/smaps_rollup");
    let rollup = fs::read_to_string(&path).map_err(TestFailure::during(&path))?;
    proportional_bytes(&rollup)
        .ok_or_else(|| TestFailure::new("no Pss line in /proc/PID/smaps_rollup"))
}

/// Returns the highest resident set size that a process has had, in MiB.
pub(crate) fn peak_memory_mib(process_id: u32) -> TestResult<f64> {
    let status = fs::read_to_string(format!("/proc/{process_id}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.trim().strip_suffix("kB")?.trim().parse::<f64>().ok());
    Ok(kib.ok_or_else(|| TestFailure::new("no VmHWM line in /proc/PID/status"))? / 1024.0)
}

fn proportional_bytes(smaps_rollup: &str) -> Option<u64> {
    let line = smaps_rollup.lines().find_map(|line| line.strip_prefix("Pss:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

/// Returns the bytes written to all disks since boot. The per-process counter is not used because
/// it counts dirtied page cache memory, which can be a thousand times more when the kernel uses
/// large folios.
pub(crate) fn disk_written_bytes() -> TestResult<u64> {
    let stats =
        fs::read_to_string("/proc/diskstats").map_err(TestFailure::during("/proc/diskstats"))?;
    let is_disk = |name: &str| {
        let device = std::path::Path::new("/sys/block").join(name).join("device");
        device.exists()
    };
    Ok(written_by(&stats, is_disk))
}

/// Sums the sectors written (column 10) of physical disks. Partitions and virtual devices would
/// count twice.
fn written_by(diskstats: &str, is_disk: impl Fn(&str) -> bool) -> u64 {
    let sectors = diskstats.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let name = fields.get(2).filter(|name| is_disk(name))?;
        let sectors = fields.get(9)?.parse::<u64>().ok();
        sectors.filter(|_| !name.is_empty())
    });
    sectors.sum::<u64>().saturating_mul(512)
}

/// Returns the user and system ticks from `/proc/PID/stat`. The name in parentheses may contain any
/// character.
fn cpu_ticks(stat: &str) -> Option<u64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    user.checked_add(system)
}

fn duration_of(ticks: u64) -> Duration {
    Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64)
}

impl MachineTicks {
    pub(crate) fn now() -> TestResult<MachineTicks> {
        let stat = fs::read_to_string("/proc/stat").map_err(TestFailure::during("/proc/stat"))?;
        parse_machine(&stat)
            .ok_or_else(|| TestFailure::new("cannot parse the cpu line of /proc/stat"))
    }

    /// Returns the CPU load of other processes since an earlier sample, excluding the benchmark's
    /// own CPU time.
    pub(crate) fn disturbance_since(self, before: MachineTicks, own: Duration) -> Disturbance {
        let total = self.total.saturating_sub(before.total).max(1) as f64;
        let busy = duration_of(self.processes.saturating_sub(before.processes));
        let others = busy.saturating_sub(own).as_secs_f64();
        let ticks = others * rustix::param::clock_ticks_per_second() as f64;
        let steal = self.steal.saturating_sub(before.steal) as f64;
        Disturbance { background: ticks / total, steal: steal / total }
    }
}

/// Parses the first line of `/proc/stat`: user, nice, system, idle, iowait, irq, softirq, steal.
fn parse_machine(stat: &str) -> Option<MachineTicks> {
    let line = stat.lines().next()?.strip_prefix("cpu ")?;
    let ticks: Vec<u64> = line.split_whitespace().map_while(|t| t.parse().ok()).collect();
    let at = |index: usize| ticks.get(index).copied();
    Some(MachineTicks {
        processes: at(0)? + at(1)? + at(2)?,
        steal: at(7)?,
        total: ticks.iter().take(8).sum(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_ticks_parse_with_any_process_name() {
        let stat = "42 (a (b) c) S 1 2 3 4 5 6 7 8 9 10 120 34 0 0 20 0 5 0 900 1000 30";
        assert_eq!(cpu_ticks(stat), Some(154));
        assert_eq!(cpu_ticks("42 (cut off) S 1 2"), None);
    }

    #[test]
    fn machine_ticks_parse_from_first_line() {
        let stat = "cpu  10 1 5 100 7 2 3 4 0 0\ncpu0 1 1 1 1\n";
        let wanted = MachineTicks { processes: 16, steal: 4, total: 132 };
        assert_eq!(parse_machine(stat), Some(wanted));
        assert_eq!(parse_machine("cpu0 1 2 3"), None);
    }

    #[test]
    fn own_cpu_time_is_not_disturbance() {
        let before = MachineTicks { processes: 0, steal: 0, total: 0 };
        let second = rustix::param::clock_ticks_per_second();
        let after = MachineTicks { processes: second, steal: second / 10, total: 2 * second };
        let seen = after.disturbance_since(before, Duration::from_millis(800));
        assert!((seen.background - 0.1).abs() < 1e-9, "{seen:?}");
        assert!((seen.steal - 0.05).abs() < 1e-9, "{seen:?}");
    }

    #[test]
    fn own_process_reports_memory() {
        assert!(usage(std::process::id()).unwrap().rss_bytes > 100_000);
    }

    #[test]
    fn pss_is_parsed_from_rollup() {
        let rollup = "55-7f [rollup]\nRss:    900 kB\nPss:    310 kB\nPss_Anon:    9 kB\n";
        assert_eq!(proportional_bytes(rollup), Some(310 * 1024));
        assert_eq!(proportional_bytes("Rss: 900 kB\n"), None);
    }

    #[test]
    fn partition_sectors_are_not_counted() {
        let stats = "254 0 vda 9 9 9 9 9 9 100 9 9 9 9\n254 1 vda1 9 9 9 9 9 9 60 9 9 9 9\n";
        assert_eq!(written_by(stats, |name| name == "vda"), 51_200);
    }
}
