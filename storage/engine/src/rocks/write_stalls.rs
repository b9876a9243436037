//! RocksDB stalls writes and flushes until compactions catch up. If those cannot read their input from
//! object storage, a stall would block the Raft thread for the rest of the outage.

use super::RocksEngine;
use super::errors::to_engine_error;
use crate::EngineResult;
use std::sync::atomic::Ordering::Relaxed;

/// The initial settings of a store with table files in object storage.
pub(super) const SUSPENDED: [(&str, &str); 4] = settings(["1000000", "1000000", "0", "0"]);
const ROCKSDB_DEFAULTS: [(&str, &str); 4] = settings(["20", "36", "64G", "256G"]);

/// Stalls resume only when the backlog of level 0 files is below this.
const BACKLOG_FILES_MAX: u64 = 16;

const fn settings([slowdown, stop, soft, hard]: [&str; 4]) -> [(&str, &str); 4] {
    [
        ("level0_slowdown_writes_trigger", slowdown),
        ("level0_stop_writes_trigger", stop),
        ("soft_pending_compaction_bytes_limit", soft),
        ("hard_pending_compaction_bytes_limit", hard),
    ]
}

impl RocksEngine {
    /// Must be called periodically if the store has [`crate::TableFiles`].
    pub fn allow_write_stalls(&self, is_allowed: bool) -> EngineResult<()> {
        let (store, families) = (&self.store, self.store.all_families());
        let has_backlog = || {
            families.iter().any(|it| {
                store.int_property(it, "rocksdb.num-files-at-level0") >= BACKLOG_FILES_MAX
            })
        };
        if store.may_stall.load(Relaxed) == is_allowed || is_allowed && has_backlog() {
            return Ok(());
        }
        let settings = if is_allowed { ROCKSDB_DEFAULTS } else { SUSPENDED };
        families
            .iter()
            .try_for_each(|it| store.db.set_options_cf(it, &settings))
            .map_err(to_engine_error)?;
        store.may_stall.store(is_allowed, Relaxed);
        Ok(())
    }
}
