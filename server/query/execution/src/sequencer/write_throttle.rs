//! Delays the writes of the tenants that cause a compaction backlog (design record 0023).
//!
//! Each new level 0 file is attributed to the tenants in proportion to their writes since the previous one.
//! Every tenant has a token bucket, whose rate falls to zero as its files approach the number that is still free.
//! Near the limit, all catalog changes wait, because each new database would get a token bucket of its own.
//!
//! The sequencer enforces the throttle under its lock, for all kinds of writes. Writers also wait for it
//! before they take a turn, so that they do not plan their writes again and again.

use super::Sequencer;
use crate::concurrency::PlannedEntry;
use crate::wait::Signal;
use parking_lot::Mutex;
use quire_documents::{CompactionBacklog, Effect};
use quire_memory::Tenant;
use std::collections::HashMap;
use std::time::Duration;

/// The interval between calls of [`Sequencer::update_write_throttle`].
pub const WRITE_THROTTLE_INTERVAL: Duration = Duration::from_millis(100);

/// The rate of a tenant that has caused none of the backlog.
const BYTES_PER_INTERVAL: f64 = 16e6;

/// A drop is a short effect, but a few of them can cause a flush through their range tombstones.
const CATALOG_CHANGE_BYTES: usize = 1 << 20;

/// The memtable space of the applied position and the counts, which each entry writes.
const ENTRY_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct WriteThrottle {
    /// `None` unless the backlog is high.
    shares: Mutex<Option<BacklogShares>>,
    refilled: Signal,
}

impl WriteThrottle {
    /// Returns whether the current tenant may propose an entry.
    pub(super) fn admits(&self) -> bool {
        self.shares.lock().as_ref().is_none_or(|shares| shares.admits(Tenant::current()))
    }

    /// Returns whether the current tenant may propose an entry that changes the catalog.
    pub(super) fn admits_catalog_change(&self) -> bool {
        let shares = self.shares.lock();
        shares.as_ref().is_none_or(|shares| shares.admits_catalog_change(Tenant::current()))
    }

    async fn wait_until(&self, is_admitted: impl Fn(&WriteThrottle) -> bool) {
        loop {
            let generation = self.refilled.generation();
            if is_admitted(self) {
                return;
            }
            self.refilled.changed_since(generation).await;
        }
    }

    /// Charges the current tenant for a proposed entry.
    pub(super) fn charge(&self, entry: &PlannedEntry) {
        if let Some(shares) = &mut *self.shares.lock() {
            shares.charge(Tenant::current(), memtable_bytes(entry));
        }
    }
}

/// Estimates how much an entry adds to the memtables.
fn memtable_bytes(entry: &PlannedEntry) -> usize {
    let parts = entry.parts.iter().flat_map(|(_, part)| &part.effects);
    let effects = entry.effects.effects.iter().chain(parts);
    let effect_bytes: usize =
        effects.clone().map(|effect| effect.encoded_bytes() + effect.omitted_bytes()).sum();

    let drops = effects.filter(|effect| matches!(effect, Effect::DropCollection { .. })).count();
    let fixed_bytes =
        if entry.changes_catalog { drops.max(1) * CATALOG_CHANGE_BYTES } else { ENTRY_BYTES };
    fixed_bytes + effect_bytes + entry.key_cost
}

impl Sequencer {
    /// Waits until the current tenant may propose an entry.
    pub(crate) async fn wait_for_write_throttle(&self) {
        self.write_throttle.wait_until(WriteThrottle::admits).await;
    }

    /// Waits until the current tenant may propose an entry that changes the catalog.
    pub(super) async fn wait_for_catalog_throttle(&self) {
        self.write_throttle.wait_until(WriteThrottle::admits_catalog_change).await;
    }

    /// Measures the compaction backlog, and refills the tenants' token buckets.
    pub fn update_write_throttle(&self) {
        let backlog = self.documents.compaction_backlog().filter(|backlog| backlog.is_high());

        // The writers of a former primary must fail instead of waiting.
        let backlog = backlog.filter(|_| self.replica.is_writable());

        let mut shares = self.write_throttle.shares.lock();
        let was_near_limit = shares.as_ref().is_some_and(|shares| shares.backlog.is_near_limit());
        if !was_near_limit && backlog.is_some_and(CompactionBacklog::is_near_limit) {
            tracing::warn!(
                target: "STORAGE",
                id = 7_600_012,
                "The compaction backlog is near its limit; delaying all changes to collections and indexes"
            );
        }

        match (&mut *shares, backlog) {
            (None, None) => return,
            (None, Some(backlog)) => {
                *shares = Some(BacklogShares::new(backlog));
                tracing::warn!(
                    target: "STORAGE",
                    id = 7_600_009,
                    files = backlog.files,
                    filesMax = backlog.files_max,
                    "Compactions have fallen behind; throttling the databases that write most"
                );
            }
            (Some(shares), Some(backlog)) => shares.update(backlog),
            (Some(_), None) => {
                *shares = None;
                tracing::info!(target: "STORAGE", id = 7_600_010, "Writes are no longer throttled");
            }
        }
        drop(shares);

        self.write_throttle.refilled.notify();
        self.applied.notify();
    }
}

struct BacklogShares {
    backlog: CompactionBacklog,
    tenants: HashMap<Tenant, TenantShare>,
}

#[derive(Default)]
struct TenantShare {
    /// The part of the backlog's excess files that the tenant has caused.
    files: f64,
    /// The bytes of the tenant's writes that no file accounts for yet.
    unattributed: f64,
    /// The tokens that the tenant has used and not yet regained.
    spent: usize,
}

impl TenantShare {
    /// Returns the size of the token bucket in bytes. It is refilled by as much in each interval.
    fn tokens(&self, backlog: CompactionBacklog) -> usize {
        let free_files = backlog.free_files() as f64;
        if self.files >= free_files {
            return 0;
        }

        let unused_share = 1.0 - self.files / free_files;
        (BYTES_PER_INTERVAL * unused_share.powi(2)) as usize
    }
}

impl BacklogShares {
    fn new(backlog: CompactionBacklog) -> BacklogShares {
        BacklogShares { backlog, tenants: HashMap::new() }
    }

    fn admits(&self, tenant: Tenant) -> bool {
        match self.tenants.get(&tenant) {
            Some(share) => share.spent < share.tokens(self.backlog),
            None => self.backlog.free_files() > 0,
        }
    }

    fn admits_catalog_change(&self, tenant: Tenant) -> bool {
        !self.backlog.is_near_limit() && self.admits(tenant)
    }

    fn charge(&mut self, tenant: Tenant, bytes: usize) {
        let share = self.tenants.entry(tenant).or_default();
        share.spent += bytes;
        share.unattributed += bytes as f64;
    }

    fn update(&mut self, backlog: CompactionBacklog) {
        let files_before = self.backlog.excess_files() as f64;
        let files = backlog.excess_files() as f64;
        let unattributed: f64 = self.tenants.values().map(|share| share.unattributed).sum();
        self.backlog = backlog;

        for share in self.tenants.values_mut() {
            if files < files_before {
                share.files *= files / files_before;
            } else if files > files_before && unattributed > 0.0 {
                share.files += (files - files_before) * share.unattributed / unattributed;

                // Flushes lag behind writes, so some of these belong to the next files.
                share.unattributed /= 2.0;
            }
            share.spent = share.spent.saturating_sub(share.tokens(backlog));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    const FILE_BYTES: usize = 32 * MIB;

    /// A store whose compactions have stopped, and whose flushes take one interval.
    struct StuckStore {
        shares: BacklogShares,
        bytes: usize,
    }

    fn backlog_of(bytes: usize) -> CompactionBacklog {
        CompactionBacklog { files: (bytes / FILE_BYTES) as u64, files_max: 36 }
    }

    impl StuckStore {
        fn new() -> StuckStore {
            let bytes = 16 * FILE_BYTES;
            StuckStore { shares: BacklogShares::new(backlog_of(bytes)), bytes }
        }

        fn write(&mut self, database: &str, bytes: usize) -> bool {
            let tenant = Tenant::of_database(database);
            let is_admitted = self.shares.admits(tenant);
            if is_admitted {
                self.shares.charge(tenant, bytes);
                self.bytes += bytes;
            }
            is_admitted
        }

        /// Writes as fast as possible, beside a light writer. Returns how often that one had to wait.
        fn flood(&mut self, database: &str, entry_bytes: usize) -> usize {
            let mut waits = 0;
            for _ in 0..2000 {
                let flushed = self.bytes;
                while self.write(database, entry_bytes) {}
                waits += usize::from(!self.write("light", 1000));
                self.shares.update(backlog_of(flushed));
            }
            waits
        }
    }

    #[test]
    fn heavy_writer_leaves_half_of_the_room() {
        for entry_bytes in [10_000, MIB, 16 * MIB] {
            let mut store = StuckStore::new();
            assert_eq!(store.flood("first", entry_bytes), 0);
            assert!((9..=11).contains(&store.shares.backlog.free_files()));

            assert_eq!(store.flood("second", entry_bytes), 0);
            assert!((4..=6).contains(&store.shares.backlog.free_files()));
        }
    }

    #[test]
    fn many_tenants_stop_at_the_limit() {
        let mut store = StuckStore::new();
        for number in 0..20 {
            store.flood(&number.to_string(), MIB);
        }
        assert!(!backlog_of(store.bytes).is_overrun());
        assert!(!store.write("new", 1));
    }

    #[test]
    fn new_databases_leave_room_for_existing_ones() {
        let mut store = StuckStore::new();
        for database in (0..1000).map(|number| number.to_string()) {
            if store.shares.admits_catalog_change(Tenant::of_database(&database)) {
                assert_eq!(store.flood(&database, MIB), 0);
            }
        }
        assert!((1..=3).contains(&store.shares.backlog.free_files()));
    }

    #[test]
    fn partial_compaction_lets_a_heavy_writer_continue() {
        let mut store = StuckStore::new();
        store.flood("heavy", MIB);
        assert!(!store.write("heavy", MIB));

        store.shares.update(backlog_of(18 * FILE_BYTES));
        assert!(store.write("heavy", MIB));
    }
}
