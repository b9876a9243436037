//! Expiry of logical session records.
//!
//! Scans the records and deletes old ones in batches through the Raft log. A session that writes
//! concurrently keeps its record, because a record is deleted only if it has not changed since it
//! was read.

use crate::blocking::blocking_if;
use crate::wait::yield_now;
use crate::{Sequencer, Watch, local_failure};
use quire_documents::{Effect, SessionHeader, SessionKey};
use quire_errors::Result;
use std::ops::ControlFlow;

/// Maximum number of session keys scanned per batch.
const KEYS_MAX: usize = 1024;

/// Deletes the records of sessions whose last write was before `before_millis`. Returns the number
/// deleted.
pub async fn expire_sessions(
    sequencer: &Sequencer,
    before_millis: i64,
    watch: &dyn Watch,
) -> Result<u64> {
    let (mut expired, mut after) = (0_u64, None);
    loop {
        watch.check()?;
        let mut effects = Vec::new();
        let mut visit = |session: SessionKey, header: SessionHeader| {
            if header.wall_millis < before_millis {
                effects.push(Effect::RemoveSession { session, revision: header.revision });
            }
            ControlFlow::Continue(())
        };

        // The key limit does not count the deleted records that the scan crosses.
        let scan = || sequencer.documents().view().scan_sessions(after, KEYS_MAX, &mut visit);
        after = blocking_if(true, scan).map_err(local_failure)?;

        let count = effects.len() as u64;
        if count > 0 {
            sequencer.append(effects).await?;
            expired = expired.saturating_add(count);
        }
        if after.is_none() {
            return Ok(expired);
        }
        yield_now().await;
    }
}
