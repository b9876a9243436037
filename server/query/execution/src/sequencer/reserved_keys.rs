//! Reserves and looks up the unique keys of a document that has very many. The protocol is described in
//! `concurrency::key_reservation`.

use super::Sequencer;
use crate::CommitDeadline;
use crate::concurrency::{BatchRejection, PreparedWrites, TransactionId};
use quire_query::interruption::checkpoint;

/// The number of keys that are locked at once, which takes about a millisecond.
const KEYS_PER_STEP: usize = 4096;

/// Releases the write locks on a change's keys when dropped.
pub(super) struct ReservedKeys<'s> {
    sequencer: &'s Sequencer,
    owner: TransactionId,
}

impl Sequencer {
    /// Reserves the keys if there are very many. The caller must keep the result until it has submitted the change.
    pub(super) async fn reserve_keys(
        &self,
        prepared: &mut PreparedWrites<'_>,
        deadline: &CommitDeadline,
    ) -> Result<Option<ReservedKeys<'_>>, BatchRejection> {
        let Some(keys) = prepared.keys_to_reserve() else { return Ok(None) };
        let collection = prepared.collection().id;
        let reservation = self.lock_for_writes()?.control.begin_reservation();
        let reserved = ReservedKeys { sequencer: self, owner: reservation.owner };

        for values in keys.values.chunks(KEYS_PER_STEP) {
            checkpoint()?;
            let mut state = self.lock_for_writes()?;
            // A catalog change waits for all write locks, so new ones would starve it.
            if state.is_closed(collection) {
                return Err(state.busy());
            }
            state.control.reserve_keys(&reservation, (collection, keys.row_key), values)?;
        }

        // A write whose `wtimeout` has passed is still executed.
        let is_settled = Box::pin(deadline.wait(self.caught_up())).await.is_some();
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
