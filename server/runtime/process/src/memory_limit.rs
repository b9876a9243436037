//! The memory limit of the process: its default, its shares, and how the process is measured.

use crate::machine;
use quire_config::Settings;
use quire_memory::{MemoryBudget, MemoryProbe, ProcessMemory};
use std::fs::File;
use std::os::unix::fs::FileExt;

/// By default, requests and the cache each get at most the limit divided by this.
const SHARE_DIVISOR: u64 = 4;

/// The requests' share holds at least a few documents of the maximum size.
const REQUEST_BYTES_MIN: u64 = 128 << 20;
const DEFAULT_CACHE_BYTES: u64 = 256 << 20;

/// Returns the configured limit, or else that of the container or the machine.
fn limit_bytes(settings: &Settings) -> u64 {
    settings.memory_limit_bytes.unwrap_or_else(|| match machine::memory_bytes() {
        // Without `/proc`, neither the machine nor the process can be measured.
        0 => SHARE_DIVISOR * DEFAULT_CACHE_BYTES,
        bytes => bytes,
    })
}

/// Returns the size of the storage engine's cache, or `None` if the engine's default fits the limit.
pub fn cache_bytes(settings: &Settings) -> Option<u64> {
    let share = limit_bytes(settings) / SHARE_DIVISOR;
    settings.storage.cache_bytes.or((share < DEFAULT_CACHE_BYTES).then_some(share))
}

/// Warns of each configured share of memory that the limit keeps the server from using in full.
pub fn warn_of_oversized_shares(settings: &Settings) {
    let limit = limit_bytes(settings);
    let shares = [
        ("--wiredTigerCacheSizeGB", settings.storage.cache_bytes),
        ("--requestMemoryGB", settings.request_memory_bytes),
    ];

    for (setting, _) in shares.iter().filter(|(_, bytes)| bytes.is_some_and(|bytes| bytes >= limit))
    {
        tracing::warn!(
            target: "CONTROL",
            id = 7_148_402,
            tag = "startupWarnings",
            setting,
            memoryLimitBytes = limit,
            "The setting does not fit into the memory limit, which takes precedence; lower it, or raise --memoryLimitGB"
        );
    }
}

/// Returns how many connections fit the limit. Each can hold a short message and its TLS buffers without a reservation.
pub fn connections_max(settings: &Settings) -> u64 {
    const LIMIT_BYTES_PER_CONNECTION: u64 = 96 << 10;
    /// Up to 64 KiB that the peer has not read, an incomplete record, and the state of the session.
    const TLS_BYTES_PER_CONNECTION: u64 = 96 << 10;

    let tls_bytes = if settings.net.tls.is_some() { TLS_BYTES_PER_CONNECTION } else { 0 };
    limit_bytes(settings) / (LIMIT_BYTES_PER_CONNECTION + tls_bytes)
}

/// Returns the server's budget. `release_free_pages` belongs to the global allocator.
pub fn budget(settings: &Settings, release_free_pages: fn()) -> MemoryBudget {
    let limit = limit_bytes(settings);
    let requests = settings
        .request_memory_bytes
        .unwrap_or_else(|| default_request_bytes(limit, settings.storage.cache_bytes));

    let to_usize = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
    let probe = ResidentMemory { statm: File::open("/proc/self/statm").ok(), release_free_pages };
    MemoryBudget::in_process(
        to_usize(requests),
        ProcessMemory::new(to_usize(limit), Box::new(probe)),
    )
}

fn default_request_bytes(limit_bytes: u64, cache_bytes: Option<u64>) -> u64 {
    let share = limit_bytes / SHARE_DIVISOR;
    cache_bytes.map_or(share, |cache| cache.min(share)).max(REQUEST_BYTES_MIN)
}

#[derive(Debug)]
struct ResidentMemory {
    /// Kept open, so that measuring is one system call and needs no free descriptor.
    statm: Option<File>,
    release_free_pages: fn(),
}

impl ResidentMemory {
    fn read(&self) -> Option<usize> {
        let mut buffer = [0; 128];
        let length = self.statm.as_ref()?.read_at(&mut buffer, 0).ok()?;
        let pages = counted_pages(str::from_utf8(buffer.get(..length)?).ok()?)?;
        Some(pages * rustix::param::page_size())
    }
}

/// Returns the pages that count towards the limit, given the contents of `/proc/self/statm`.
fn counted_pages(statm: &str) -> Option<usize> {
    let mut fields = statm.split(' ').skip(1).map(str::parse::<usize>);
    let resident = fields.next()?.ok()?;
    let mapped_files = fields.next()?.ok()?;
    let code = fields.next()?.ok()?;

    // The kernel drops mapped search indexes when it needs the memory, but the code must stay.
    Some(resident.saturating_sub(mapped_files) + mapped_files.min(code))
}

impl MemoryProbe for ResidentMemory {
    fn resident_bytes(&self) -> usize {
        self.read().unwrap_or(0)
    }

    fn release_free_pages(&self) {
        (self.release_free_pages)();
    }
}

#[cfg(test)]
mod tests {
    use super::{counted_pages, default_request_bytes};

    #[test]
    fn mapped_files_count_up_to_the_size_of_the_code() {
        assert_eq!(counted_pages("9000 130 30 50 0 800 0\n"), Some(130));
        assert_eq!(counted_pages("9000 400 300 50 0 800 0\n"), Some(150));
    }

    #[test]
    fn request_share_follows_the_limit_and_the_cache() {
        const GIB: u64 = 1 << 30;
        assert_eq!(default_request_bytes(16 * GIB, None), 4 * GIB);
        assert_eq!(default_request_bytes(16 * GIB, Some(GIB)), GIB);
        assert_eq!(default_request_bytes(16 * GIB, Some(8 * GIB)), 4 * GIB);
        assert_eq!(default_request_bytes(GIB / 4, None), GIB / 8);
    }
}
