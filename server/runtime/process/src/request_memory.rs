//! The memory budget shared by all client requests.
//!
//! The default is a quarter of the machine's memory, capped at the cache size if one is configured,
//! and at least 256 MiB.

use crate::machine;
use quire_config::Settings;
use quire_memory::MemoryBudget;

const MACHINE_MEMORY_DIVISOR: u64 = 4;
const BYTES_MIN: u64 = 256 << 20;

pub fn budget(settings: &Settings) -> MemoryBudget {
    let bytes = settings
        .request_memory_bytes
        .unwrap_or_else(|| default_bytes(machine::memory_bytes(), settings.storage.cache_bytes));
    MemoryBudget::new(usize::try_from(bytes).unwrap_or(usize::MAX))
}

fn default_bytes(machine_bytes: u64, cache_bytes: Option<u64>) -> u64 {
    let part = machine_bytes / MACHINE_MEMORY_DIVISOR;
    cache_bytes.map_or(part, |cache| cache.min(part)).max(BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use super::default_bytes;

    #[test]
    fn default_budget_is_capped_by_cache_size() {
        const GIB: u64 = 1 << 30;
        assert_eq!(default_bytes(64 * GIB, None), 16 * GIB);
        assert_eq!(default_bytes(64 * GIB, Some(GIB)), GIB);
        assert_eq!(default_bytes(4 * GIB, Some(3 * GIB)), GIB);
        assert_eq!(default_bytes(GIB / 2, Some(GIB / 4)), GIB / 4);
    }
}
