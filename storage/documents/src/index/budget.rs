//! Bounds the memory and CPU time that generating one document's index entries can cost.
//!
//! Cost is measured in bytes: the size of the index entries, each of which repeats the document's
//! storage key, plus an allowance for work that produces no bytes, such as scanning fields. One
//! unit takes at most about 100 nanoseconds. Costs are deterministic, so the leader knows
//! before proposing what applying costs every member at most.
//!
//! All indexes of a collection share one budget per document, spent in catalog order. Writes and
//! index builds both fail if a document exceeds it. New indexes come last and dropping one only
//! frees budget, so a stored document's entries can always be regenerated and deleted within the
//! budget. To keep that true, the cost of an already stored document must never be raised. The `_id`
//! index has a budget of its own, because updates skip it.

use super::{IndexKeys, KeyError, add_keys};
use crate::checkpoints::continue_after_checkpoint;
use crate::{Index, IndexState, IndexStorage};
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_collation::{CollatedValue, KeyTooLarge, ValueOrder};
use quire_keys::IndexKind;

/// The maximum cost, in bytes, of generating one document's entries in all its indexes. An update
/// can cost twice this, since it removes the old entries and adds new ones.
pub const KEY_COST_MAX: usize = 64 << 20;

/// The limit on the collation keys in one index entry. They can be dozens of times larger than their text,
/// and computing them for a committed entry cannot be aborted.
const COLLATION_KEY_BYTES_MAX: usize = 16 << 20;

/// The cost of collating one byte, besides that of the resulting key. Ordinary text takes up to 100 ns
/// a byte, and runs of combining marks up to 400 ns.
const COLLATION_COST_PER_BYTE: usize = 4;

/// Bytes that each index entry needs besides its key and document reference: index id, type
/// tags and the storage engine's overhead.
const ENTRY_COST: usize = 20;

/// Entries of this size or more cost double if a document has several in one index. The storage
/// engine repeats long, similar keys in its block index.
const LONG_ENTRY_BYTES: usize = 4 << 10;

/// Reading this many bytes of a document costs as much as generating one byte of index entries.
const READ_BYTES_PER_UNIT: usize = 16;

/// The same for text, whose UTF-8 is validated each time that it is decoded.
const TEXT_BYTES_PER_UNIT: usize = 64;

/// How much key generation work, in bytes of index entries, is done between checks for
/// interruption.
const POLL_EVERY: usize = 64 << 10;

/// An upper bound on what one path component of a single key costs for each byte of the document
/// and of the path. It covers searching the document and encoding the value.
const COMPONENT_COST_PER_BYTE_MAX: usize = 16;

/// Tracks the cost of generating one document's index keys.
#[derive(Debug, Default)]
pub(super) struct KeyBudget {
    spent: usize,
    /// A limit below [`KEY_COST_MAX`].
    lowered_limit: Option<usize>,
    /// The value of `spent` at which to next check the limit and interruption.
    checked_up_to: usize,
    may_continue: Option<fn() -> bool>,
    is_interrupted: bool,
}

impl KeyBudget {
    /// Returns a budget for work that the server interrupts through the checkpoint hook.
    pub(super) fn with_checkpoints() -> KeyBudget {
        KeyBudget { may_continue: Some(continue_after_checkpoint), ..KeyBudget::default() }
    }

    fn limit(&self) -> usize {
        self.lowered_limit.unwrap_or(KEY_COST_MAX)
    }

    pub(super) fn remaining(&self) -> usize {
        self.limit().saturating_sub(self.spent)
    }

    /// Returns the check for a computation that has its own budget. It returns false if that must stop.
    pub(super) fn interruption_check(&self) -> fn() -> bool {
        match self.may_continue {
            Some(may_continue) => may_continue,
            None => || true,
        }
    }

    /// Records that the [`KeyBudget::interruption_check`] has stopped a computation, and returns the error.
    pub(super) fn interrupt(&mut self) -> KeyError {
        self.is_interrupted = true;
        self.checked_up_to = 0;
        KeyError::Interrupted
    }

    /// Adds to the cost of generating a document's index keys, and fails if the limit is exceeded
    /// or the operation was interrupted. After one failure, all later calls fail too.
    pub(super) fn charge(&mut self, cost: usize) -> Result<(), KeyError> {
        self.spent = self.spent.saturating_add(cost);
        if self.spent < self.checked_up_to { Ok(()) } else { self.check() }
    }

    fn check(&mut self) -> Result<(), KeyError> {
        if self.spent > self.limit() {
            return Err(KeyError::TooLarge);
        }
        let is_due = self.spent >= POLL_EVERY;
        self.is_interrupted |= is_due && self.may_continue.is_some_and(|ask| !ask());
        if self.is_interrupted {
            return Err(KeyError::Interrupted);
        }
        self.checked_up_to = self.limit().min(self.spent + POLL_EVERY);
        Ok(())
    }

    /// Rejects values too large for the indexing budget, and returns their collation keys, or nothing without
    /// a collation. Charges the input length for those, since a long string can have a short key.
    pub(super) fn before_encoding<'v>(
        &mut self,
        order: &ValueOrder,
        values: impl Iterator<Item = RawValue<'v>> + Clone,
    ) -> Result<Vec<CollatedValue<'v>>, KeyError> {
        let length = |value| match value {
            RawValue::String(text) | RawValue::Symbol(text) => text.len(),
            RawValue::Document(doc) | RawValue::Array(doc) => doc.as_bytes().len(),
            _ => 0,
        };
        let bytes: usize = values.clone().map(length).sum();
        let Some(collation) = order.collation() else {
            if bytes > self.remaining() {
                self.charge(bytes)?;
            }
            return Ok(Vec::new());
        };

        self.charge(bytes.saturating_mul(COLLATION_COST_PER_BYTE))?;

        let mut bytes_left = self.remaining().min(COLLATION_KEY_BYTES_MAX);
        let keys = values.map(|value| collation.key_within(value, &mut bytes_left));
        keys.collect::<Result<_, _>>().map_err(|KeyTooLarge| {
            // Use up the budget, so that each further index does not repeat the work.
            self.spent = self.limit() + 1;
            KeyError::TooLarge
        })
    }

    /// Looks up a field like [`RawDoc::get`], counting each field scanned against the document's
    /// limit on indexing work.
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
        found.map(|element| self.decode(element)).transpose()
    }

    /// Parses `name` as an array index and returns that element, charging the scan to the budget.
    pub(super) fn element<'d>(
        &mut self,
        array: RawDoc<'d>,
        name: &str,
    ) -> Result<Option<RawValue<'d>>, KeyError> {
        self.charge(name.len() / READ_BYTES_PER_UNIT)?;
        let Some(position) = quire_keys::array_position(name) else { return Ok(None) };
        self.charge(position.min(array.as_bytes().len() / 2))?;
        array.nth(position).map(|element| self.decode(element)).transpose()
    }

    /// Decodes an element, and charges for its text. Each of thousands of paths can reach the same
    /// long string without producing a long key.
    pub(super) fn decode<'d>(&mut self, element: RawElement<'d>) -> Result<RawValue<'d>, KeyError> {
        let value = element.value();
        if !matches!(value, RawValue::Document(_) | RawValue::Array(_) | RawValue::Binary { .. }) {
            self.charge(element.value_bytes().len() / TEXT_BYTES_PER_UNIT)?;
        }
        Ok(value)
    }
}

/// Generates the keys of one document for the indexes of its collection, within [`KEY_COST_MAX`].
#[derive(Debug)]
pub struct KeyGenerator<'d> {
    doc: RawDoc<'d>,
    row_key_bytes: usize,
    budget: KeyBudget,
    /// The cost of the key in the `_id` index.
    id_cost: usize,
}

impl<'d> KeyGenerator<'d> {
    pub fn new(doc: RawDoc<'d>, row_key_bytes: usize) -> KeyGenerator<'d> {
        KeyGenerator { doc, row_key_bytes, budget: KeyBudget::default(), id_cost: 0 }
    }

    /// Lowers the limit on the cost. Call it before generating any keys.
    #[must_use]
    pub fn within(mut self, cost_max: usize) -> KeyGenerator<'d> {
        self.budget.lowered_limit = Some(cost_max.min(KEY_COST_MAX));
        self
    }

    /// Makes key generation interruptible: it calls `may_continue` regularly, and fails permanently
    /// once that returns false.
    #[must_use]
    pub fn interruptible(mut self, may_continue: fn() -> bool) -> KeyGenerator<'d> {
        self.budget.may_continue = Some(may_continue);
        self
    }

    /// Returns the document's keys in `index`, ignoring any partial filter. Call this for the
    /// indexes in catalog order.
    pub fn keys(&mut self, index: &Index) -> Result<IndexKeys, KeyError> {
        let mut keys = IndexKeys::default();
        match index.storage {
            IndexStorage::NotStored => {}
            IndexStorage::Rows => {
                let id = self.doc.get("_id").unwrap_or(RawValue::Null);
                keys.push(&mut KeyBudget::default(), |out| quire_keys::encode_value(out, id))?;
            }
            IndexStorage::Entries if index.is_on_id() => {
                let KeyBudget { lowered_limit, may_continue, .. } = self.budget;
                let mut own = KeyBudget { lowered_limit, may_continue, ..KeyBudget::default() };
                add_keys(&index.spec, self.doc, &mut keys, &mut own)?;
                keys.sort();
                self.id_cost = own.spent;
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

    /// Charges an upper bound on the cost of the document's keys in `index`, without generating
    /// them. Returns false, and charges nothing, unless the index has exactly one key for each
    /// stored document and the bound is within the limit. The document must come from the same read
    /// view as `index`.
    ///
    /// A later [`KeyError::TooLarge`] may be due to the overestimate.
    pub fn skip(&mut self, index: &Index) -> bool {
        let spec = &index.spec;
        let covers_all =
            index.state == IndexState::Ready && !spec.sparse && spec.partial_filter.is_none();
        let is_plain = matches!(spec.kind, IndexKind::Plain) && spec.order.collation().is_none();
        if !covers_all || !is_plain || index.is_multikey() {
            return false;
        }
        let per_field = spec.fields.iter().map(|field| {
            let components = 1 + field.path.bytes().filter(|byte| *byte == b'.').count();
            let bytes = self.doc.as_bytes().len() + field.path.len();
            components.saturating_mul(bytes).saturating_mul(COMPONENT_COST_PER_BYTE_MAX)
        });
        let bound = per_field.fold(self.row_key_bytes + ENTRY_COST, usize::saturating_add);
        bound <= self.budget.remaining() && self.budget.charge(bound).is_ok()
    }

    /// Returns the total cost of the index keys generated so far for this document, including
    /// failed attempts.
    pub fn cost(&self) -> usize {
        self.budget.spent.min(KEY_COST_MAX).saturating_add(self.id_cost)
    }
}
