//! Bounds the memory and CPU time that one document's index entries can cost.
//!
//! Cost is measured in bytes: those of the index entries, each of which repeats the row key, plus a
//! charge for work that produces no bytes, such as scanning fields. One unit is at most a few dozen
//! nanoseconds. Charges are deterministic, so the leader computes before proposing exactly what
//! every member computes when applying.
//!
//! All indexes of a collection share one budget, in catalog order. A document gets entries in an
//! index only if the budget lasts through that index; writes and index builds both check this. New
//! indexes are appended and dropping one only frees budget, so a stored document's entries can
//! always be regenerated and deleted at bounded cost. For the same reason, charges must never be
//! raised for documents that are already stored.

use super::{IndexKeys, KeyError, add_keys};
use crate::{Index, IndexStorage};
use quire_bson::{RawDoc, RawValue};
use quire_collation::ValueOrder;

/// The maximum cost of one document version across all indexes. An update can cost twice this,
/// since it removes the old entries and adds new ones.
pub const KEY_COST_MAX: usize = 64 << 20;

/// Per-entry overhead besides the key and row key: index id, insertion timestamp and the engine's
/// record.
const ENTRY_COST: usize = 20;

/// Entries of this length and above cost double if a document has several in one index: the engine also keeps
/// long keys with a common prefix in its block index.
const LONG_ENTRY_BYTES: usize = 4 << 10;

/// Reading this many bytes of a stored document costs one unit.
const READ_BYTES_PER_UNIT: usize = 16;

/// An interruptible generator polls for interruption after this much work.
const POLL_EVERY: usize = 64 << 10;

/// The cost spent so far on one document.
#[derive(Debug, Default)]
pub(super) struct KeyBudget {
    spent: usize,
    /// Charges below this total need no further check.
    checked_up_to: usize,
    may_continue: Option<fn() -> bool>,
    is_interrupted: bool,
}

impl KeyBudget {
    pub(super) fn remaining(&self) -> usize {
        KEY_COST_MAX.saturating_sub(self.spent)
    }

    /// Adds to the cost. After one failure, all later charges fail too.
    pub(super) fn charge(&mut self, cost: usize) -> Result<(), KeyError> {
        self.spent = self.spent.saturating_add(cost);
        if self.spent < self.checked_up_to { Ok(()) } else { self.check() }
    }

    fn check(&mut self) -> Result<(), KeyError> {
        if self.spent > KEY_COST_MAX {
            return Err(KeyError::TooLarge);
        }
        let is_due = self.spent >= POLL_EVERY;
        self.is_interrupted |= is_due && self.may_continue.is_some_and(|ask| !ask());
        if self.is_interrupted {
            return Err(KeyError::Interrupted);
        }
        self.checked_up_to = KEY_COST_MAX.min(self.spent + POLL_EVERY);
        Ok(())
    }

    /// Call before `values` are encoded. Fails early if they cannot fit, and charges for collating them:
    /// a long string can have a short collation key.
    pub(super) fn before_encoding<'v>(
        &mut self,
        order: &ValueOrder,
        values: impl IntoIterator<Item = RawValue<'v>>,
    ) -> Result<(), KeyError> {
        let length = |value| match value {
            RawValue::String(text) | RawValue::Symbol(text) => text.len(),
            RawValue::Document(doc) | RawValue::Array(doc) => doc.as_bytes().len(),
            _ => 0,
        };
        let bytes: usize = values.into_iter().map(length).sum();
        let is_charged = order.collation().is_some() || bytes > self.remaining();
        if is_charged { self.charge(bytes) } else { Ok(()) }
    }

    /// Like [`RawDoc::get`], but charges for each field scanned.
    pub(super) fn field<'d>(
        &mut self,
        doc: RawDoc<'d>,
        name: &str,
    ) -> Result<Option<RawValue<'d>>, KeyError> {
        let mut cost = 1 + name.len() / READ_BYTES_PER_UNIT;
        let found = doc.iter().find(|element| {
            cost += 1 + element.key_bytes().len() / READ_BYTES_PER_UNIT;
            element.key_bytes() == name.as_bytes()
        });
        self.charge(cost)?;
        Ok(found.map(|element| element.value()))
    }

    /// Returns the array element at the position that `name` spells, charging for the scan.
    pub(super) fn element<'d>(
        &mut self,
        array: RawDoc<'d>,
        name: &str,
    ) -> Result<Option<RawValue<'d>>, KeyError> {
        self.charge(name.len() / READ_BYTES_PER_UNIT)?;
        let Some(position) = quire_keys::array_position(name) else { return Ok(None) };
        self.charge(position.min(array.as_bytes().len() / 2))?;
        Ok(array.nth(position).map(|element| element.value()))
    }
}

/// Generates the keys of one document for the indexes of its collection, within [`KEY_COST_MAX`].
#[derive(Debug)]
pub struct KeyGenerator<'d> {
    doc: RawDoc<'d>,
    row_key_bytes: usize,
    budget: KeyBudget,
}

impl<'d> KeyGenerator<'d> {
    pub fn new(doc: RawDoc<'d>, row_key_bytes: usize) -> KeyGenerator<'d> {
        KeyGenerator { doc, row_key_bytes, budget: KeyBudget::default() }
    }

    /// Calls `may_continue` regularly during long work. Once it has returned false, all further calls fail.
    #[must_use]
    pub fn interruptible(mut self, may_continue: fn() -> bool) -> KeyGenerator<'d> {
        self.budget.may_continue = Some(may_continue);
        self
    }

    /// Returns the keys for the next index, ignoring its partial filter. Indexes must be passed in
    /// catalog order.
    pub fn keys(&mut self, index: &Index) -> Result<IndexKeys, KeyError> {
        let mut keys = IndexKeys::default();
        match index.storage {
            IndexStorage::NotStored => {}
            IndexStorage::Rows => {
                let id = self.doc.get("_id").unwrap_or(RawValue::Null);
                keys.push(&mut KeyBudget::default(), |out| quire_keys::encode_value(out, id))?;
            }
            IndexStorage::Entries => {
                let is_first = self.budget.spent == 0;
                let read = if is_first { self.doc.as_bytes().len() } else { 0 };
                self.budget.charge(1 + read / READ_BYTES_PER_UNIT)?;
                add_keys(&index.spec, self.doc, &mut keys, &mut self.budget)?;
                keys.sort();
                self.budget.charge(keys.len().saturating_mul(self.row_key_bytes + ENTRY_COST))?;
                if keys.len() > 1 {
                    let entries = keys.iter().map(|key| key.len() + self.row_key_bytes);
                    self.budget.charge(entries.filter(|bytes| *bytes >= LONG_ENTRY_BYTES).sum())?;
                }
            }
        }
        Ok(keys)
    }

    /// Returns the cost of all calls so far, including failed ones.
    pub fn cost(&self) -> usize {
        self.budget.spent.min(KEY_COST_MAX)
    }
}
