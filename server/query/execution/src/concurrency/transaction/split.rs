//! Splitting of large transactions into several log entries.
//!
//! The parts are proposed consecutively, so later writers wait for all of them, and a final entry
//! makes them visible. One huge entry would instead be copied whole several times, be resent in
//! full after a broken connection, and stall a member while it syncs or sends hundreds of
//! megabytes.

use crate::concurrency::{ConcurrencyControl, PlannedEntry, Transaction};
use quire_documents::{
    Catalog, Effect, Effects, EntryNames, SessionKey, Statements, TransactionPart,
};
use quire_log::Timestamp;

/// Size thresholds for splitting a transaction into log entries.
#[derive(Clone, Copy, Debug)]
pub struct EntrySizes {
    /// Transactions up to this size are logged as one entry.
    pub unsplit_bytes_max: usize,
    /// Target size of each part of a split transaction. A single large row may exceed it.
    pub part_bytes: usize,
}

impl Default for EntrySizes {
    /// By default, each part of a split transaction fits into one replication message, so several
    /// can be in flight at once.
    fn default() -> EntrySizes {
        EntrySizes { unsplit_bytes_max: 16 << 20, part_bytes: 960 << 10 }
    }
}

impl ConcurrencyControl {
    pub fn set_entry_sizes(&mut self, entry_sizes: EntrySizes) {
        self.entry_sizes = entry_sizes;
    }

    /// Returns true if the transaction's commit needs several log entries.
    pub fn needs_split(&self, transaction: &Transaction) -> bool {
        transaction.pending_bytes() > self.entry_sizes.unsplit_bytes_max
    }

    /// Reserves timestamps for the log entries of a transaction that is too large for one entry.
    /// Returns the first timestamp, or `None` if one entry is enough.
    ///
    /// The reserved timestamps precede those of the transaction's rows. Otherwise, applying one of
    /// the entries would advance the applied timestamp past rows that are not committed yet.
    pub(in crate::concurrency) fn reserve_part_times(
        &mut self,
        (bytes, changes): (usize, usize),
        now_millis: i64,
    ) -> Option<Timestamp> {
        if bytes <= self.entry_sizes.unsplit_bytes_max {
            return None;
        }
        let first = self.next_timestamp(now_millis);
        self.last = Timestamp(first.0.saturating_add(changes as u64));
        Some(first)
    }

    /// Builds the log entries of a split transaction: the parts that hold its changes, then the
    /// commit entry, which gets the last assigned timestamp.
    pub(in crate::concurrency) fn entry_in_parts(
        &self,
        catalog: &Catalog,
        (session, txn_number): (SessionKey, i64),
        effects: Vec<Effect>,
        (first_time, wall_millis): (Timestamp, i64),
    ) -> PlannedEntry {
        let all_names = EntryNames::of(&effects, catalog).with_created(&effects);
        let commit = self.last;
        let mut position = TransactionPart {
            session,
            txn_number,
            commit,
            effects_before: 0,
            operations_before: 0,
            time_before: Timestamp::ZERO,
        };
        let mut parts = Vec::new();
        for (time, mut effects) in
            (first_time.0..).zip(split_effects(effects, self.entry_sizes.part_bytes))
        {
            let names = all_names.subset_for(&effects);
            let next = next_position(position, &effects);
            effects.push(Effect::StagePart(position));
            parts.push((
                Timestamp(time),
                Effects { wall_millis, computation_cost: 0, names, effects },
            ));
            position = next;
        }
        let count = u32::try_from(parts.len()).unwrap_or(u32::MAX);
        let statements = Statements::commit_marker();
        let effects = vec![
            Effect::PublishParts { parts: count },
            Effect::RecordStatements { session, txn_number, revision: commit, statements },
        ];
        let effects = Effects { wall_millis, computation_cost: 0, names: all_names, effects };
        PlannedEntry { parts, ..self.entry_of(effects) }
    }
}

fn next_position(position: TransactionPart, effects: &[Effect]) -> TransactionPart {
    let operations = effects.iter().filter(|effect| effect.is_operation()).count();
    let last_time = effects.iter().rev().find_map(Effect::row_revision);
    TransactionPart {
        effects_before: position.effects_before.saturating_add(effects.len() as u64),
        operations_before: position.operations_before.saturating_add(operations as u64),
        time_before: last_time.unwrap_or(position.time_before),
        ..position
    }
}

/// Splits a transaction's logged changes into parts of about `part_bytes`. A part ends only after a
/// row change, so that a pre-image stays with its row.
fn split_effects(effects: Vec<Effect>, part_bytes: usize) -> Vec<Vec<Effect>> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), Vec::new(), 0_usize);
    for effect in effects {
        let is_row = effect.row_revision().is_some();
        let own = effect.encoded_bytes().saturating_add(effect.omitted_bytes());
        bytes = bytes.saturating_add(own);
        part.push(effect);
        if is_row && bytes >= part_bytes {
            parts.push(std::mem::take(&mut part));
            bytes = 0;
        }
    }
    if !part.is_empty() {
        parts.push(part);
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::{next_position, split_effects};
    use quire_bson::{DocBuf, doc};
    use quire_documents::{CollectionId, Effect, SessionKey, TransactionPart};
    use quire_log::Timestamp;

    const COLLECTION: CollectionId = CollectionId(1);

    fn insert(revision: u64, bytes: usize) -> Effect {
        Effect::InsertRow {
            collection: COLLECTION,
            revision: Timestamp(revision),
            doc: DocBuf::from(&doc! { "_id": "x".repeat(bytes) }).into(),
            partial: Vec::new(),
        }
    }

    fn image() -> Effect {
        let doc = DocBuf::from(&doc! { "_id": "x".repeat(500) }).into();
        Effect::PreImage { collection: COLLECTION, doc }
    }

    fn lengths(effects: Vec<Effect>, part_bytes: usize) -> Vec<usize> {
        split_effects(effects, part_bytes).iter().map(Vec::len).collect()
    }

    #[test]
    fn part_ends_with_row_that_fills_it() {
        let small = || (1..=6).map(|n| insert(n, 10)).collect::<Vec<_>>();
        assert_eq!(lengths(small(), 1), [1; 6]);
        assert_eq!(lengths(small(), 1000), [6]);
        let weight = small()[0].encoded_bytes();
        assert_eq!(lengths(small(), 2 * weight), [2, 2, 2]);
        assert_eq!(lengths(small(), 4 * weight), [4, 2]);
        assert_eq!(lengths(vec![insert(1, 1), insert(2, 5000), insert(3, 1)], 300), [2, 1]);
        assert_eq!(lengths(Vec::new(), 1), [0; 0]);
    }

    #[test]
    fn pre_image_stays_with_its_row() {
        let effects = vec![image(), insert(1, 1), image(), insert(2, 1)];
        assert_eq!(lengths(effects, 1), [2, 2]);
    }

    #[test]
    fn part_counts_preceding_effects() {
        let first = TransactionPart {
            session: SessionKey { id: [1; 16], user: [2; 32] },
            txn_number: 1,
            commit: Timestamp(9),
            effects_before: 0,
            operations_before: 0,
            time_before: Timestamp::ZERO,
        };
        let second = next_position(first, &[image(), insert(4, 1), insert(5, 1)]);
        let actual = (second.effects_before, second.operations_before, second.time_before);
        assert_eq!((actual, second.commit), ((3, 2, Timestamp(5)), first.commit));
    }
}
