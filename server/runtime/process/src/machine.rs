//! Host and process information, read from the operating system.

mod cgroup;
mod host_info;

pub use host_info::host_info;

use quire_request::host::{DiskSpace, HostProcessUsage, MemoryUse};
use std::path::Path;
use std::time::Duration;

/// The block size in which process I/O counts are reported.
const BLOCK_BYTES: u64 = 512;

pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns an id that is unique to this machine until it reboots, even inside containers, or `None`
/// if unavailable.
pub fn boot_id() -> Option<String> {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let (first, _) = id.split_once('-')?;
    Some(first.to_owned())
}

/// File descriptors reserved for storage and the log.
const RESERVED_DESCRIPTORS: u64 = 1500;

/// Raises the file descriptor limit, and caps the requested number of connections to fit it.
pub fn connections_possible(wanted: u64) -> u64 {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let _ = setrlimit(Resource::Nofile, limit);
    match getrlimit(Resource::Nofile).current {
        Some(descriptors) => wanted.min(descriptors.saturating_sub(RESERVED_DESCRIPTORS).max(64)),
        None => wanted,
    }
}

/// Returns the number of open file descriptors and the limit (`None` if unlimited).
pub fn descriptors() -> (u64, Option<u64>) {
    let open = std::fs::read_dir("/proc/self/fd").map_or(0, |open| open.count() as u64);
    (open, rustix::process::getrlimit(rustix::process::Resource::Nofile).current)
}

pub fn memory() -> MemoryUse {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    MemoryUse {
        resident: kib("VmRSS:").unwrap_or(0).saturating_mul(1024),
        virtual_size: kib("VmSize:").unwrap_or(0).saturating_mul(1024),
    }
}

/// Returns the process's resource usage since startup.
pub fn process_use() -> HostProcessUsage {
    let of_process =
        |name: &str| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
    let (stat, status, io) = (of_process("stat"), of_process("status"), of_process("io"));
    let line = |text: &str, name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    // The parenthesised command name may contain any character; field 3 follows the last `)`.
    let fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let field = |number: usize| {
        fields.split_whitespace().nth(number.saturating_sub(3))?.parse::<u64>().ok()
    };
    let micros = |ticks: Option<u64>| {
        let ticks = Duration::from_secs(ticks.unwrap_or(0)).as_micros();
        let per_second = u128::from(rustix::param::clock_ticks_per_second().max(1));
        u64::try_from(ticks / per_second).unwrap_or(u64::MAX)
    };
    HostProcessUsage {
        user_micros: micros(field(14)),
        system_micros: micros(field(15)),
        resident_max_kib: line(&status, "VmHWM:").unwrap_or(0),
        blocks_read: line(&io, "read_bytes:").unwrap_or(0) / BLOCK_BYTES,
        blocks_written: line(&io, "write_bytes:").unwrap_or(0) / BLOCK_BYTES,
        page_reclaims: field(10).unwrap_or(0),
        page_faults: field(12).unwrap_or(0),
        voluntary_switches: line(&status, "voluntary_ctxt_switches:").unwrap_or(0),
        involuntary_switches: line(&status, "nonvoluntary_ctxt_switches:").unwrap_or(0),
        threads: field(20).unwrap_or(0),
    }
}

/// Returns the free and total space of the file system that contains `path`.
pub fn disk(path: &Path) -> Option<DiskSpace> {
    let space = rustix::fs::statvfs(path).ok()?;
    Some(DiskSpace {
        free: space.f_bavail.saturating_mul(space.f_frsize),
        total: space.f_blocks.saturating_mul(space.f_frsize),
    })
}

/// Returns the memory available to this process: the machine's total, or the cgroup limit if that
/// is lower.
pub(crate) fn memory_bytes() -> u64 {
    let membership = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = cgroup::memory_limit(&membership, |path| std::fs::read_to_string(path).ok());
    let total = u64::try_from(memory_total_mib()).unwrap_or(0) << 20;
    limit.map_or(total, |limit| limit.min(total))
}

pub(crate) fn memory_total_mib() -> i64 {
    let info = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|rest| rest.split_whitespace().next()?.parse::<i64>().ok());
    kib.unwrap_or(0) / 1024
}
