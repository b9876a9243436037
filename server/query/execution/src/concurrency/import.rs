//! Atomic admission of changes that another database has already validated and committed.

use super::batch::Draft;
use super::unique::{self, PreparedChange};
use super::{
    ApplyCost, BatchRejection, ChangeVerdict, ConcurrencyControl, PlannedEntry, RowChange,
};
use crate::collection_cache::rules_of;
use quire_documents::{Collection, Effect, ReadView, RowLogging, SessionKey};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;

/// An import that needs several log entries is logged as a transaction of this session.
const SESSION: SessionKey = SessionKey { id: [0; 16], user: [0; 32] };

/// The net changes between two consistent states of the other database.
///
/// Net changes can swap unique values, so only `_id` is checked for uniqueness. Capped collections
/// are not trimmed, because the changes include the other database's evictions.
#[derive(Default)]
pub struct Import<'a> {
    writes: Vec<(&'a Collection, Vec<PreparedChange>)>,
    /// The size of the changes in the log, and of the documents that are logged only as diffs.
    bytes: usize,
}

impl<'a> Import<'a> {
    pub(crate) fn apply_cost(&self) -> ApplyCost {
        let changes = self.writes.iter().flat_map(|(_, changes)| changes);
        ApplyCost::ENTRY + changes.map(PreparedChange::apply_cost).sum()
    }

    /// Generates the changes' index keys. `read` must include all writes up to `read_at`.
    pub(crate) fn add(
        &mut self,
        (read, read_at): (&ReadView, Timestamp),
        collection: &'a Collection,
        changes: Vec<RowChange>,
        row_logging: RowLogging,
    ) -> Result<()> {
        let (rules, id_index) = (rules_of(collection)?, collection.id_index().map(|it| it.id));
        let mut prepared = Vec::with_capacity(changes.len());
        for change in changes {
            let mut change = unique::prepare_one(collection, &rules, change, row_logging)?;
            change.held.retain(|(index, _)| Some(*index) == id_index);

            let (logged, omitted) = change.effect_bytes();
            let old_row: usize =
                change.old_row_effects(collection).iter().map(Effect::encoded_bytes).sum();
            self.bytes += logged + omitted + old_row;
            prepared.push(change);
        }
        unique::check_keys_absent(read, read_at, collection, &mut prepared)?;
        self.writes.push((collection, prepared));
        Ok(())
    }
}

impl ConcurrencyControl {
    /// Plans the log entries of an import. The caller must withdraw them after an error.
    pub(crate) fn admit_import(
        &mut self,
        read: &ReadView,
        import: Import<'_>,
        now_millis: i64,
    ) -> Result<PlannedEntry, BatchRejection> {
        let count = import.writes.iter().map(|(_, changes)| changes.len()).sum();
        let bytes = import.bytes;
        let first_part = self.reserve_part_times((bytes, count), now_millis);
        let mut draft = Draft::new(count, now_millis);
        for (collection, changes) in import.writes {
            // Unlike a query plan, the changes stay valid when an index becomes multikey.
            super::transaction::check_same(read.catalog(), collection)?;
            for change in changes {
                let error = match self.admit_one(read, collection, change, &mut draft)? {
                    ChangeVerdict::Accepted => continue,
                    ChangeVerdict::Duplicate(duplicate) => duplicate.to_error(),
                    ChangeVerdict::Unindexable(error) => error,
                    _ => CommandError::new(Code::WriteConflict, "a document changed concurrently"),
                };
                return Err(error
                    .context(&format!("cannot write to {}", collection.namespace))
                    .into());
            }
        }
        let entry = match first_part {
            Some(first) => {
                let number = (self.next_timestamp(now_millis).0 >> 1).cast_signed();
                let times = (first, now_millis);
                self.entry_in_parts(read.catalog(), (SESSION, number), draft.effects, times)
            }
            None => self.entry(read.catalog(), draft.effects, now_millis),
        };
        Ok(entry.with_key_cost(draft.key_cost))
    }
}
