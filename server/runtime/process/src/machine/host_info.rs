//! The `hostInfo` document, built from Linux's `/proc` and `/sys`.

use super::{descriptors, host_name, memory_bytes, memory_total_mib};
use quire_bson::{Document, doc};
use std::collections::BTreeSet;
use std::fs::read_to_string;

pub fn host_info() -> Document {
    let uname = rustix::system::uname();
    let release = uname.release().to_string_lossy().into_owned();
    let cpus = CpuInfo::read();
    let nodes = numa_nodes();
    doc! {
        "system": {
            "hostname": host_name(),
            "cpuAddrSize": 64,
            "memSizeMB": memory_total_mib(),
            "memLimitMB": i64::try_from(memory_bytes() >> 20).unwrap_or(i64::MAX),
            "numCores": small(cpus.cores),
            "numCoresAvailableToProcess": small(cpus.cores),
            "numPhysicalCores": small(cpus.physical_cores),
            "numCpuSockets": small(cpus.sockets),
            "cpuArch": std::env::consts::ARCH,
            "numaEnabled": nodes > 1,
            "numNumaNodes": small(nodes),
        },
        "os": { "type": "Linux", "name": os_name(), "version": release.clone() },
        "extra": extra(release, cpus),
    }
}

fn extra(kernel: String, cpus: CpuInfo) -> Document {
    let page_bytes = rustix::param::page_size().max(1);
    let pages =
        memory_total_mib().saturating_mul(1 << 20) / i64::try_from(page_bytes).unwrap_or(i64::MAX);
    let (_, open_max) = descriptors();
    let mut extra = doc! {
        "versionString": read_to_string("/proc/version").unwrap_or_default().trim(),
        "kernelVersion": kernel,
        "cpuString": cpus.model,
        "cpuFrequencyMHz": cpus.megahertz,
        "pageSize": i64::try_from(page_bytes).unwrap_or(i64::MAX),
        "numPages": i32::try_from(pages).unwrap_or(i32::MAX),
        "maxOpenFiles": open_max.map_or(i32::MAX, |max| i32::try_from(max).unwrap_or(i32::MAX)),
    };
    if let Some(version) = libc_version() {
        extra.insert("libcVersion", version);
    }
    extra
}

struct CpuInfo {
    /// Logical CPUs available to this process.
    cores: usize,
    physical_cores: usize,
    sockets: usize,
    model: String,
    megahertz: String,
}

impl CpuInfo {
    /// Reads `/proc/cpuinfo`. Where it has no topology fields, assumes one socket and one logical
    /// CPU per core.
    fn read() -> CpuInfo {
        let cpuinfo = read_to_string("/proc/cpuinfo").unwrap_or_default();
        let value = |of: &str, name: &str| {
            let (_, value) = of.lines().find(|line| line.starts_with(name))?.split_once(':')?;
            Some(value.trim().to_owned())
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let (mut sockets, mut physical) = (BTreeSet::new(), BTreeSet::new());
        for processor in cpuinfo.split("\n\n") {
            let socket = value(processor, "physical id");
            if let (Some(socket), Some(core)) = (socket, value(processor, "core id")) {
                physical.insert((socket.clone(), core));
                sockets.insert(socket);
            }
        }
        CpuInfo {
            cores,
            physical_cores: if physical.is_empty() { cores } else { physical.len() },
            sockets: sockets.len().max(1),
            model: value(&cpuinfo, "model name").unwrap_or_default(),
            megahertz: value(&cpuinfo, "cpu MHz").unwrap_or_default(),
        }
    }
}

fn small(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

fn numa_nodes() -> usize {
    let Ok(entries) = std::fs::read_dir("/sys/devices/system/node") else { return 1 };
    let is_node =
        |name: &str| name.strip_prefix("node").is_some_and(|number| number.parse::<u32>().is_ok());
    let names = entries.flatten().map(|entry| entry.file_name());
    names.filter(|name| name.to_str().is_some_and(is_node)).count().max(1)
}

/// Returns the version of the loaded C library, found by searching its file for the version string.
fn libc_version() -> Option<String> {
    const BEFORE: &[u8] = b"release version ";
    let maps = read_to_string("/proc/self/maps").ok()?;
    let path = maps
        .split_whitespace()
        .find(|word| word.contains("/libc.so") || word.contains("/libc-"))?;
    let bytes = std::fs::read(path).ok()?;
    let at = bytes.windows(BEFORE.len()).position(|window| window == BEFORE)?;
    let version = bytes.get(at + BEFORE.len()..)?.iter();
    let version = version.take_while(|byte| byte.is_ascii_digit() || **byte == b'.');
    let version: String = version.map(|byte| char::from(*byte)).collect();
    Some(version.trim_end_matches('.').to_owned())
}

fn os_name() -> String {
    let release = read_to_string("/etc/os-release").unwrap_or_default();
    let name = release.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map_or_else(|| "Linux".to_owned(), |name| name.trim_matches('"').to_owned())
}

#[cfg(test)]
mod tests {
    use super::host_info;
    use quire_bson::Bson;

    #[test]
    fn host_info_counts_are_positive() {
        let info = host_info();
        for (part, names) in [
            ("system", &["numCores", "numPhysicalCores", "numCpuSockets", "numNumaNodes"][..]),
            ("extra", &["pageSize", "numPages", "maxOpenFiles"]),
        ] {
            let part = info.get_document(part).unwrap();
            for name in names {
                let count = match part.get(name) {
                    Some(Bson::Int32(n)) => i64::from(*n),
                    Some(Bson::Int64(n)) => *n,
                    other => panic!("{name}: {other:?}"),
                };
                assert!(count > 0, "{name}");
            }
        }
        for name in ["versionString", "kernelVersion"] {
            assert!(!info.get_document("extra").unwrap().get_str(name).unwrap().is_empty());
        }
    }
}
