//! The memory budget shared by all client requests.
//!
//! The default is a quarter of the machine's memory, capped at the cache size if one is configured,
//! and at least 256 MiB.

use crate::process::machine;
use quire_config::Settings;
use quire_memory::MemoryBudget;

const MACHINE_PARTS: u64 = 4;
const LEAST_BYTES: u64 = 256 << 20;

pub(crate) fn budget(settings: &Settings) -> MemoryBudget {
    let bytes = settings
        .request_memory_bytes
        .unwrap_or_else(|| usual(machine::memory_bytes(), settings.storage.cache_bytes));
    MemoryBudget::new(usize::try_from(bytes).unwrap_or(usize::MAX))
}

fn usual(machine_bytes: u64, cache_bytes: Option<u64>) -> u64 {
    let part = machine_bytes / MACHINE_PARTS;
    cache_bytes.map_or(part, |cache| cache.min(part)).max(LEAST_BYTES)
}

#[cfg(test)]
mod tests {
    use super::usual;

    #[test]
    fn default_budget_is_capped_by_cache_size() {
        const GIB: u64 = 1 << 30;
        assert_eq!(usual(64 * GIB, None), 16 * GIB);
        assert_eq!(usual(64 * GIB, Some(GIB)), GIB);
        assert_eq!(usual(4 * GIB, Some(3 * GIB)), GIB);
        assert_eq!(usual(GIB / 2, Some(GIB / 4)), GIB / 4);
    }
}
