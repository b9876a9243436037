//! Reserves and looks up the unique keys of a document that has very many. The protocol is described in
//! `concurrency::key_reservation`.

use super::Sequencer;
use crate::CommitDeadline;
use crate::blocking::blocking_if;
use crate::concurrency::{BatchRejection, PreparedWrites, TransactionId};
use quire_memory::{FairPermit, Tenant};
use quire_query::interruption::checkpoint;

/// Limits the size of the lock table, whose growth takes time under the sequencer's lock. Databases share these.
pub(super) const RESERVATIONS_MAX: usize = 8;

/// The number of keys that are locked at once, which takes about a millisecond.
const KEYS_PER_STEP: usize = 4096;

/// Releases the write locks on a change's keys when dropped.
pub(super) struct ReservedKeys<'s> {
    sequencer: &'s Sequencer,
    owner: TransactionId,
    _permit: FairPermit,
}

impl Sequencer {
    /// Reserves the keys if there are very many. The caller must keep the result until it has submitted the change.
    /// If the writer must not wait any longer, validation makes the lookups.
    pub(super) async fn reserve_keys(
        &self,
        prepared: &mut PreparedWrites<'_>,
        deadline: &CommitDeadline,
    ) -> Result<Option<ReservedKeys<'_>>, BatchRejection> {
        let Some(keys) = prepared.keys_to_reserve() else { return Ok(None) };
        let collection = prepared.collection().id;

        let permit = self.reservations.acquire(Tenant::current());
        let Some(permit) = Box::pin(self.wait_unless_overdue(permit, deadline)).await else {
            return Ok(None);
        };
        let reservation = self.lock_for_writes()?.control.begin_reservation();
        let reserved = ReservedKeys { sequencer: self, owner: reservation.owner, _permit: permit };

        for values in keys.values.chunks(KEYS_PER_STEP) {
            checkpoint()?;
            self.wait_for_long_hold().await;
            let mut state = self.lock_for_writes()?;
            // A catalog change waits for all write locks, so new ones would starve it.
            if state.is_closed(collection) {
                return Err(state.busy());
            }
            let (row, is_long) = ((collection, keys.row_key), state.control.has_many_locks());
            blocking_if(is_long, || state.control.reserve_keys(&reservation, row, values))?;
        }

        let settled = self.caught_up();
        let is_settled = Box::pin(self.wait_unless_overdue(settled, deadline)).await.is_some();
        let live = self.documents.live();
        prepared.set_reserved(reservation, is_settled.then_some(&live))?;
        Ok(Some(reserved))
    }
}

impl Drop for ReservedKeys<'_> {
    fn drop(&mut self) {
        self.sequencer.end_transaction(self.owner);
    }
}
