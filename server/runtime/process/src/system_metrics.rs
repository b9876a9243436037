//! Host metrics from `/proc`, in the format of the `systemMetrics` section of mongod's diagnostic
//! data (FTDC).
//!
//! A section is omitted if its kernel file is missing, as in some containers.

use crate::machine;
use quire_bson::{Bson, Document, doc};
use std::fs;
use std::path::Path;

const MEMORY: [&str; 14] = [
    "MemTotal",
    "MemFree",
    "MemAvailable",
    "Cached",
    "Dirty",
    "Buffers",
    "SwapTotal",
    "SwapFree",
    "SwapCached",
    "Active",
    "Inactive",
    "Active(anon)",
    "Inactive(anon)",
    "Active(file)",
];

/// Names of the CPU time columns of `/proc/stat`, in order.
const CPU_TIMES: [&str; 10] = [
    "user_ms",
    "nice_ms",
    "system_ms",
    "idle_ms",
    "iowait_ms",
    "irq_ms",
    "softirq_ms",
    "steal_ms",
    "guest_ms",
    "guest_nice_ms",
];

const CPU_COUNTERS: [&str; 5] = ["ctxt", "btime", "processes", "procs_running", "procs_blocked"];

/// Names of the `/proc/diskstats` columns after the device name, in order.
const DISK: [&str; 11] = [
    "reads",
    "reads_merged",
    "read_sectors",
    "read_time_ms",
    "writes",
    "writes_merged",
    "write_sectors",
    "write_time_ms",
    "io_in_progress",
    "io_time_ms",
    "io_queued_ms",
];

const PAGES: [&str; 4] = ["pgfault", "pgmajfault", "pswpin", "pswpout"];

pub fn read(data: Option<&Path>) -> Document {
    let text = |path| fs::read_to_string(path).unwrap_or_default();
    let ticks_per_second = rustix::param::clock_ticks_per_second().max(1);
    let is_disk = |name: &str| Path::new("/sys/block").join(name).exists();
    let mut metrics = Document::new();
    for (name, section) in [
        ("cpu", cpu(&text("/proc/stat"), ticks_per_second)),
        ("memory", memory(&text("/proc/meminfo"))),
        ("disks", disks(&text("/proc/diskstats"), is_disk)),
        ("mounts", data.map_or_else(Document::new, mount)),
        ("vmstat", named_counters(&text("/proc/vmstat"), &PAGES)),
        ("netstat", network(&[text("/proc/net/netstat"), text("/proc/net/snmp")])),
    ] {
        if !section.is_empty() {
            metrics.insert(name, section);
        }
    }
    metrics
}

fn number(text: &str) -> Option<Bson> {
    text.parse().ok().map(Bson::Int64)
}

fn named_counters(text: &str, names: &[&str]) -> Document {
    let pair = |line: &str| {
        let (name, rest) = line.split_once(' ')?;
        let value = number(rest.split_whitespace().next()?)?;
        names.contains(&name).then(|| (name.to_owned(), value))
    };
    text.lines().filter_map(pair).collect()
}

fn cpu(text: &str, ticks_per_second: u64) -> Document {
    let Some(all) = text.lines().find_map(|line| line.strip_prefix("cpu ")) else {
        return Document::new();
    };
    let is_one = |line: &&str| line.starts_with("cpu") && !line.starts_with("cpu ");
    let count = i32::try_from(text.lines().filter(is_one).count()).unwrap_or(i32::MAX);
    let mut result = doc! { "num_cpus": count };
    for (name, ticks) in CPU_TIMES.iter().zip(all.split_whitespace()) {
        let millis = ticks.parse::<u64>().unwrap_or(0).saturating_mul(1000) / ticks_per_second;
        result.insert(*name, i64::try_from(millis).unwrap_or(i64::MAX));
    }
    result.extend(named_counters(text, &CPU_COUNTERS));
    result
}

fn memory(text: &str) -> Document {
    let pair = |line: &str| {
        let (name, rest) = line.split_once(':')?;
        let value = number(rest.split_whitespace().next()?)?;
        MEMORY.contains(&name).then(|| (format!("{name}_kb"), value))
    };
    text.lines().filter_map(pair).collect()
}

/// Parses `/proc/diskstats`. Partitions are skipped, because their I/O is already counted under
/// their disk.
fn disks(text: &str, is_disk: impl Fn(&str) -> bool) -> Document {
    let disk = |line: &str| {
        let mut columns = line.split_whitespace().skip(2);
        let name = columns.next().filter(|name| is_disk(name))?;
        let stats: Document = DISK
            .iter()
            .zip(columns)
            .filter_map(|(name, column)| Some(((*name).to_owned(), number(column)?)))
            .collect();
        let is_used = stats.values().any(|value| value.as_i64() != Some(0));
        is_used.then(|| (name.to_owned(), Bson::Document(stats)))
    };
    text.lines().filter_map(disk).collect()
}

fn mount(data: &Path) -> Document {
    let Some(space) = machine::disk(data) else { return Document::new() };
    let bytes = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let (capacity, free) = (bytes(space.total), bytes(space.free));
    let stats = doc! { "capacity": capacity, "available": free, "free": free };
    doc! { data.to_string_lossy(): stats }
}

/// Parses network tables that consist of line pairs: a table name with column names, then the same
/// name with values.
fn network(tables: &[String]) -> Document {
    let mut result = Document::new();
    for table in tables {
        let mut lines = table.lines();
        while let (Some(names), Some(values)) = (lines.next(), lines.next()) {
            let mut names = names.split_whitespace();
            let table = names.next().unwrap_or_default();
            for (name, value) in names.zip(values.split_whitespace().skip(1)) {
                if let Some(value) = number(value) {
                    result.insert(format!("{table}{name}"), value);
                }
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_count_and_times_in_milliseconds() {
        let text = "cpu  100 0 50 2000 7 0 1 0 0 0\ncpu0 50 0 25 1000 3 0 1 0 0 0\n\
                    cpu1 50 0 25 1000 4 0 0 0 0 0\nintr 9 1 2\nctxt 42\nbtime 5\nprocs_running 3\n";
        let result = cpu(text, 100);
        assert_eq!(result.get_i32("num_cpus").unwrap(), 2);
        assert_eq!(result.get_i64("user_ms").unwrap(), 1000);
        assert_eq!(result.get_i64("iowait_ms").unwrap(), 70);
        assert_eq!(result.get_i64("ctxt").unwrap(), 42);
        assert!(!result.contains_key("intr"));
        assert!(cpu("", 100).is_empty());
    }

    #[test]
    fn memory_disk_network_use_ftdc_names() {
        let result = memory("MemTotal:  100 kB\nMemFree: 7 kB\nHugepagesize: 2048 kB\n");
        assert_eq!(result, doc! { "MemTotal_kb": 100_i64, "MemFree_kb": 7_i64 });
        let table = "   8  0 sda 1 2 3 4 5 6 7 8 9 10 11 0 0\n   8  1 sda1 1 2 3 4 5 6 7 8 9 10 11\n\
                     1 0 ram0 0 0 0 0 0 0 0 0 0 0 0\n";
        let result = disks(table, |name| name != "sda1");
        assert_eq!(
            result.keys().collect::<Vec<_>>(),
            ["sda"],
            "partitions and idle disks are skipped"
        );
        assert_eq!(result.get_document("sda").unwrap().get_i64("io_queued_ms").unwrap(), 11);
        let result = network(&["Tcp: ActiveOpens InErrs\nTcp: 4 -1\nUdp: A\n".to_owned()]);
        assert_eq!(result, doc! { "Tcp:ActiveOpens": 4_i64, "Tcp:InErrs": -1_i64 });
    }

    #[test]
    fn host_reports_cpu_memory_and_mounts() {
        let metrics = read(Some(Path::new("/")));
        for section in ["cpu", "memory", "mounts"] {
            assert!(metrics.contains_key(section), "{section}: {metrics}");
        }
    }
}
