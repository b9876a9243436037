//! Limits the measured memory of each index, of each database's indexes, and of all indexes.
//!
//! An open index or a merge allocates under the account of its [`MemoryGrant`]. The ledger enforces
//! a limit by revoking a grant, whose owner then frees its memory and drops the grant. Memory that
//! remains after that, such as segments that a cursor still reads, keeps counting for its database.
//!
//! Max-min fairness: when all indexes together exceed their limit, the database that uses most loses
//! a grant, regardless of which one allocated last. Before that, cursors lose their closed indexes.
//!
//! A running search can keep a closed index beyond its database's limit, because fragmentation is only measured under
//! pressure. No revocation frees that excess. It therefore counts as the database's retained memory, and not for the total.

use parking_lot::Mutex;
use quire_allocator::MemoryAccount;
use quire_errors::{Code, CommandError, Result};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

/// Half of Linux's default `vm.max_map_count`. A process without free mappings cannot allocate or start a thread.
const MAPPED_FILES_MAX: usize = 32_768;

/// The sizes, in bytes, that follow from the memory limit of the process.
#[derive(Clone, Copy)]
pub(crate) struct IndexingLimits {
    pub total: usize,
    pub database: usize,
    pub index: usize,
    /// An indexing step ends with a new segment when it has allocated this much.
    pub step: usize,
    /// The largest segment that a merge produces. The merge needs several times as much.
    pub segment: usize,
    /// Applies once to the caches of all segments, and once to all journals.
    pub discardable: usize,
    /// The charge for a mapped file, through which the limits above also bound the number of mappings.
    pub mapping: usize,
}

impl IndexingLimits {
    pub fn of_process(process_bytes: usize) -> IndexingLimits {
        let total = process_bytes / 4;
        IndexingLimits {
            total,
            database: total / 4 * 3,
            index: total / 2,
            step: (total / 32).clamp(4 << 20, 32 << 20),
            segment: (total / 16).clamp(4 << 20, 128 << 20),
            discardable: total / 8,
            mapping: total.div_ceil(MAPPED_FILES_MAX),
        }
    }
}

/// The right to hold memory, until it is revoked.
#[derive(Default)]
pub(crate) struct MemoryGrant {
    pub account: MemoryAccount,
    is_expendable: AtomicBool,
    revocation: OnceLock<CommandError>,
}

impl MemoryGrant {
    /// Fails with the reason for the revocation, if there was one.
    pub fn check(&self) -> Result<()> {
        self.revocation.get().cloned().map_or(Ok(()), Err)
    }

    /// Interrupts the owner's work. Only the first reason is kept.
    pub fn revoke(&self, reason: CommandError) {
        let _ = self.revocation.set(reason);
    }

    /// An expendable grant is revoked before the others of its database, because no search needs it.
    pub fn set_expendable(&self, is_expendable: bool) {
        self.is_expendable.store(is_expendable, Ordering::Relaxed);
    }
}

struct Entry {
    database: Arc<str>,
    account: MemoryAccount,
    grant: Weak<MemoryGrant>,
}

impl Entry {
    /// Returns whether the owner has yet to react to a revocation.
    fn is_revoked(&self) -> bool {
        self.grant.upgrade().is_some_and(|grant| grant.check().is_err())
    }
}

pub(crate) struct MemoryLedger {
    pub limits: IndexingLimits,
    entries: Mutex<Vec<Entry>>,
    is_overdrawn: AtomicBool,
}

/// A database's memory, without that of revoked grants.
#[derive(Default)]
struct DatabaseUsage {
    bytes: usize,
    revocable: Vec<Arc<MemoryGrant>>,
}

impl MemoryLedger {
    pub fn new(limits: IndexingLimits) -> MemoryLedger {
        MemoryLedger { limits, entries: Mutex::default(), is_overdrawn: AtomicBool::new(false) }
    }

    pub fn grant(&self, database: &Arc<str>) -> Arc<MemoryGrant> {
        let grant = Arc::new(MemoryGrant::default());
        self.entries.lock().push(Entry {
            database: database.clone(),
            account: grant.account.clone(),
            grant: Arc::downgrade(&grant),
        });
        grant
    }

    pub fn bytes(&self) -> usize {
        total_bytes(&self.entries.lock())
    }

    /// Returns whether the total exceeded its limit at the last call of `enforce`. Work should then
    /// pause until the owners of revoked grants have freed their memory.
    pub fn is_overdrawn(&self) -> bool {
        self.is_overdrawn.load(Ordering::Relaxed)
    }

    /// Revokes grants until the others are within all limits. Returns whether it revoked any.
    ///
    /// Each revocation is preceded by `free_closed_indexes` for the databases involved, largest first.
    /// That function returns whether it made progress, and must not use the ledger.
    pub fn enforce(&self, mut free_closed_indexes: impl FnMut(&str) -> bool) -> bool {
        let mut entries = self.entries.lock();
        entries.retain(|entry| entry.grant.strong_count() > 0 || entry.account.bytes() > 0);

        let mut has_revoked = false;
        while total_bytes(&entries) > self.limits.index {
            // Accounts grow concurrently. In this order, a victim implies that a limit is seen to be exceeded.
            let victim = self.next_victim(&entries);
            if self.databases_over_limit(&entries).into_iter().any(&mut free_closed_indexes) {
                continue;
            }

            let Some((victim, reason)) = victim else { break };
            victim.revoke(reason);
            has_revoked = true;
        }

        let excess: usize = self.excess_of(&entries).values().sum();
        let total = total_bytes(&entries).saturating_sub(excess);
        self.is_overdrawn.store(total > self.limits.total, Ordering::Relaxed);
        has_revoked
    }

    /// Returns the databases that exceed their limit, or all if the total does. The largest is first.
    fn databases_over_limit<'e>(&self, entries: &'e [Entry]) -> Vec<&'e str> {
        let mut databases: BTreeMap<&str, usize> = BTreeMap::new();
        for entry in entries.iter().filter(|entry| !entry.is_revoked()) {
            *databases.entry(&entry.database).or_default() += entry.account.footprint_bytes();
        }

        let total: usize = databases.values().sum();
        databases.retain(|_, bytes| *bytes > self.limits.database || total > self.limits.total);

        let mut names: Vec<_> = databases.keys().copied().collect();
        names.sort_by_key(|name| Reverse(databases[name]));
        names
    }

    /// Returns by how much each database's memory without a grant exceeds the limit of a database.
    pub fn irrevocable_excess(&self) -> BTreeMap<Arc<str>, usize> {
        self.excess_of(&self.entries.lock())
    }

    fn excess_of(&self, entries: &[Entry]) -> BTreeMap<Arc<str>, usize> {
        let mut databases: BTreeMap<Arc<str>, usize> = BTreeMap::new();
        for entry in entries.iter().filter(|entry| entry.grant.strong_count() == 0) {
            *databases.entry(entry.database.clone()).or_default() +=
                entry.account.footprint_bytes();
        }
        for bytes in databases.values_mut() {
            *bytes = bytes.saturating_sub(self.limits.database);
        }
        databases
    }

    fn next_victim(&self, entries: &[Entry]) -> Option<(Arc<MemoryGrant>, CommandError)> {
        let mut databases: BTreeMap<&str, DatabaseUsage> = BTreeMap::new();
        for entry in entries {
            let bytes = entry.account.footprint_bytes();
            match entry.grant.upgrade() {
                Some(grant) if grant.check().is_err() => {}
                Some(grant) if bytes > self.limits.index => {
                    return Some((grant, exceeded("the index needs", self.limits.index)));
                }
                grant => {
                    let usage = databases.entry(&entry.database).or_default();
                    usage.bytes += bytes;
                    usage.revocable.extend(grant);
                }
            }
        }

        let total: usize =
            databases.values().map(|usage| usage.bytes.min(self.limits.database)).sum();
        let candidates = databases.into_values().filter(|usage| !usage.revocable.is_empty());
        let largest = candidates.max_by_key(|usage| usage.bytes)?;
        let reason = if largest.bytes > self.limits.database {
            exceeded("the search indexes of this database need", self.limits.database)
        } else if total > self.limits.total {
            exceeded("the search indexes of all databases need", self.limits.total)
        } else {
            return None;
        };

        let victim = largest.revocable.into_iter().max_by_key(|grant| {
            (grant.is_expendable.load(Ordering::Relaxed), grant.account.footprint_bytes())
        })?;
        Some((victim, reason))
    }
}

fn total_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.account.footprint_bytes()).sum()
}

fn exceeded(subject: &str, limit: usize) -> CommandError {
    let message = format!(
        "{subject} more than {} MB of memory; reduce the definitions, synonyms or indexed text, \
         or raise --memoryLimitGB",
        limit >> 20
    );
    CommandError::new(Code::ExceededMemoryLimit, message)
}

/// Discards the content of the largest items until the rest fit into `limit`.
pub(crate) fn discard_largest<T>(
    items: impl Iterator<Item = T>,
    limit: usize,
    bytes_of: impl Fn(&T) -> usize,
    discard: impl Fn(&T),
) {
    let mut sized: Vec<_> = items.map(|item| (bytes_of(&item), item)).collect();
    sized.sort_unstable_by_key(|(bytes, _)| *bytes);

    let mut total = 0;
    for (bytes, item) in sized {
        total += bytes;
        if total > limit {
            discard(&item);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{IndexingLimits, MemoryGrant, MemoryLedger, discard_largest};
    use quire_allocator::TrackingAllocator;
    use std::alloc::System;
    use std::cell::Cell;
    use std::hint::black_box;
    use std::sync::Arc;

    #[global_allocator]
    static ALLOCATOR: TrackingAllocator<System> = TrackingAllocator(System);

    struct Owner {
        grant: Arc<MemoryGrant>,
        _memory: Vec<u8>,
    }

    /// Allows 50 MB for an index, 75 MB for a database and 100 MB in total.
    fn ledger() -> MemoryLedger {
        MemoryLedger::new(IndexingLimits::of_process(400 << 20))
    }

    fn allocate(ledger: &MemoryLedger, database: &str, megabytes: usize) -> Owner {
        let grant = ledger.grant(&database.into());
        let memory = grant.account.enter(|| black_box(Vec::with_capacity(megabytes << 20)));
        ledger.enforce(|_| false);
        Owner { grant, _memory: memory }
    }

    #[test]
    fn largest_index_of_largest_database_is_revoked() {
        for (indexes, expected) in [
            (vec![("a", 50), ("a", 25), ("b", 25)], vec![]),
            (vec![("a", 1), ("a", 51)], vec![1]),
            (vec![("a", 40), ("a", 35), ("a", 1)], vec![0]),
            (vec![("a", 45), ("b", 25), ("b", 30), ("c", 1), ("c", 1)], vec![2]),
            (vec![("a", 24), ("a", 25), ("a", 26), ("b", 26)], vec![2]),
        ] {
            let ledger = ledger();
            let owners: Vec<_> =
                indexes.iter().map(|(database, size)| allocate(&ledger, database, *size)).collect();
            let revoked = (0..owners.len()).filter(|at| owners[*at].grant.check().is_err());
            assert_eq!(revoked.collect::<Vec<_>>(), expected, "{indexes:?}");
        }
    }

    #[test]
    fn expendable_grant_is_revoked_first() {
        let ledger = ledger();
        let merge = allocate(&ledger, "a", 30);
        merge.grant.set_expendable(true);
        let index = allocate(&ledger, "a", 50);
        assert!(merge.grant.check().is_err() && index.grant.check().is_ok());
    }

    #[test]
    fn memory_counts_until_it_is_freed() {
        let ledger = ledger();
        let Owner { grant, _memory: pinned } = allocate(&ledger, "a", 50);
        drop(grant);
        assert!(allocate(&ledger, "a", 30).grant.check().is_err());
        assert!(allocate(&ledger, "b", 30).grant.check().is_ok());

        drop(pinned);
        assert!(allocate(&ledger, "a", 30).grant.check().is_ok());
    }

    #[test]
    fn largest_closed_index_is_freed_before_any_revocation() {
        let ledger = ledger();
        let mut closed = std::collections::BTreeMap::new();
        for (database, megabytes) in [("a", 30), ("b", 35)] {
            let Owner { _memory: memory, .. } = allocate(&ledger, database, megabytes);
            closed.insert(database, memory);
        }

        let grant = ledger.grant(&"c".into());
        let _memory = grant.account.enter(|| black_box(Vec::<u8>::with_capacity(45 << 20)));
        assert!(!ledger.enforce(|database| closed.remove(database).is_some()));
        assert_eq!(Vec::from_iter(closed.into_keys()), ["a"]);
        assert!(!ledger.is_overdrawn());
    }

    #[test]
    fn irrevocable_excess_affects_no_other_database() {
        let ledger = ledger();
        let Owner { grant, _memory: _pinned } = allocate(&ledger, "a", 200);
        drop(grant);

        assert!(allocate(&ledger, "b", 20).grant.check().is_ok());
        assert!(!ledger.is_overdrawn());
        assert_eq!(ledger.irrevocable_excess()["a"], 125 << 20);
    }

    #[test]
    fn overdraft_lasts_until_the_victim_frees_its_memory() {
        let ledger = ledger();
        let victim = allocate(&ledger, "a", 101);
        assert!(!ledger.enforce(|_| false) && ledger.is_overdrawn());
        drop(victim);
        assert!(!ledger.enforce(|_| false) && !ledger.is_overdrawn());
    }

    #[test]
    fn largest_items_are_discarded() {
        let items = [5, 1, 9, 4].map(Cell::new);
        discard_largest(items.iter(), 9, |item| item.get(), |item| item.set(0));
        assert_eq!(items.map(Cell::into_inner), [0, 1, 0, 4]);
    }
}
