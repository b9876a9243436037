//! Unique key checks for a document with very many new keys, whose lookups are too slow for the
//! sequencer's lock.
//!
//! Other writes check optimistically, and repeat a lookup under that lock if a concurrent write may
//! have outdated it. Among so many keys, that is true for most. The writer therefore reserves them:
//!
//! 1. It takes write locks on the keys, like a transaction. No later write can acquire them.
//! 2. It waits until all earlier writes are applied. Storage now shows every owner.
//! 3. It looks up the keys without the sequencer's lock.
//! 4. It submits the change, which is alone in its batch, and then releases the locks.
//!
//! Another leader knows nothing of the locks, so a change of leader invalidates the reservation.

use super::duplicate_key::DuplicateKey;
use super::unique::{PreparedChange, find_duplicate_in};
use super::{BatchRejection, ConcurrencyControl, PreparedWrites, TransactionId};
use quire_documents::{CollectionId, IndexId, ReadView};
use quire_errors::{CommandError, Result};
use quire_log::Timestamp;

#[derive(Clone, Debug)]
pub(crate) struct KeyReservation {
    pub(crate) owner: TransactionId,
    epoch: u64,
    last_untracked: Timestamp,
    /// A key that another document had after the locks were taken.
    pub(super) duplicate: Option<DuplicateKey>,
}

/// The keys that a change must reserve.
pub(crate) struct NewKeys<'c> {
    /// The key of an inserted row, if that is its `_id`.
    pub(crate) row_key: Option<&'c [u8]>,
    pub(crate) values: Vec<&'c (IndexId, Vec<u8>)>,
}

impl PreparedWrites<'_> {
    /// Returns the keys to reserve, or `None` if the changes are checked optimistically.
    pub(crate) fn keys_to_reserve(&self) -> Option<NewKeys<'_>> {
        let change = self.changes.first().filter(|change| change.has_many_new_values())?;
        let row_key = change.row_key.as_deref().filter(|_| change.seen.is_none());
        Some(NewKeys { row_key, values: change.new_values().collect() })
    }

    /// Records that the keys are locked, and looks them up in `settled`, a view with all earlier writes.
    /// Without one, validation makes the lookups.
    pub(crate) fn set_reserved(
        &mut self,
        mut reservation: KeyReservation,
        settled: Option<&ReadView>,
    ) -> Result<()> {
        let [change] = self.changes.as_mut_slice() else {
            return Err(CommandError::internal("a change with reserved keys must be alone"));
        };
        if let Some(view) = settled {
            reservation.duplicate = find_duplicate_in(view, self.collection, change)?;
            change.absent_at = reservation.duplicate.is_none().then_some(Timestamp(u64::MAX));
        }
        change.reservation = Some(Box::new(reservation));
        Ok(())
    }
}

impl ConcurrencyControl {
    /// Starts a reservation. Pass its owner to [`ConcurrencyControl::end_transaction`] to release it.
    pub(crate) fn begin_reservation(&mut self) -> KeyReservation {
        KeyReservation {
            owner: self.locks.next_id(),
            epoch: self.progress.epoch,
            last_untracked: self.last_untracked,
            duplicate: None,
        }
    }

    /// Locks a row key and unique values. Fails, and locks none of them, if another writer has locked one.
    pub(crate) fn reserve_keys(
        &mut self,
        reservation: &KeyReservation,
        (collection, row_key): (CollectionId, Option<&[u8]>),
        values: &[&(IndexId, Vec<u8>)],
    ) -> Result<(), BatchRejection> {
        let (owner, values) = (reservation.owner, values.iter().copied());
        if let Some(by) =
            self.locks.other_holder(Some(owner), (collection, row_key), values.clone())
        {
            return Err(BatchRejection::Locked { by, collection });
        }

        self.locks.add(owner, (collection, row_key), values);
        Ok(())
    }

    /// Fails if writes were lost, or another leader's were applied, since the change's keys were reserved.
    pub(super) fn check_reservation(&self, change: &PreparedChange) -> Result<(), BatchRejection> {
        let is_valid = change.reservation.as_ref().is_none_or(|reservation| {
            reservation.epoch == self.progress.epoch
                && reservation.last_untracked == self.last_untracked
        });
        if is_valid { Ok(()) } else { Err(BatchRejection::CatalogChanged) }
    }
}
