//! Terms, entries and logs, small enough to copy and hash for every transition.

use std::fmt;

pub type ModelTerm = u8;
pub type ModelIndex = u8;

/// Numbers the memberships in the order of their proposal. The initial one is zero.
pub type ConfigId = u8;

/// Each incarnation owns this many consecutive terms.
pub const INCARNATION_TERMS: ModelTerm = 5;
pub const TERMS: ModelTerm = 3 * INCARNATION_TERMS;

pub fn incarnation_of(term: ModelTerm) -> u8 {
    term / INCARNATION_TERMS
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ModelEntry {
    /// A client's write, or the first entry of a term.
    Write,
    /// A write that no member can apply.
    Poison,
    Config(ConfigId),
}

/// Up to eight entries, one per byte from the lowest: a nonzero term and a payload, of four bits each.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelLog(u64);

impl ModelLog {
    pub fn last_index(self) -> ModelIndex {
        8 - (self.0.leading_zeros() / 8) as ModelIndex
    }

    fn byte(self, index: ModelIndex) -> u8 {
        if index == 0 { 0 } else { self.0.to_le_bytes()[usize::from(index - 1)] }
    }

    /// Returns an entry's term, or zero if there is no such entry.
    pub fn term(self, index: ModelIndex) -> ModelTerm {
        self.byte(index) >> 4
    }

    pub fn last_term(self) -> ModelTerm {
        self.term(self.last_index())
    }

    pub fn payload(self, index: ModelIndex) -> ModelEntry {
        match self.byte(index) & 15 {
            0 => ModelEntry::Write,
            15 => ModelEntry::Poison,
            config => ModelEntry::Config(config),
        }
    }

    pub fn push(&mut self, term: ModelTerm, payload: ModelEntry) {
        assert!(self.last_index() < 8 && term < TERMS, "the scenario exceeds the model's capacity");
        let code = match payload {
            ModelEntry::Write => 0,
            ModelEntry::Poison => 15,
            ModelEntry::Config(config) => config,
        };
        self.0 |= u64::from(term << 4 | code) << (8 * self.last_index());
    }

    pub fn prefix(self, through: ModelIndex) -> ModelLog {
        ModelLog(self.0 & !u64::MAX.unbounded_shl(8 * u32::from(through)))
    }

    pub fn starts_with(self, other: ModelLog) -> bool {
        self.prefix(other.last_index()) == other
    }

    /// Returns whether the logs have different entries at some index.
    pub fn conflicts_with(self, other: ModelLog) -> bool {
        !self.starts_with(other) && !other.starts_with(self)
    }

    /// Returns the key by which elections compare logs.
    pub fn end(self) -> (ModelTerm, ModelIndex) {
        (self.last_term(), self.last_index())
    }

    pub fn has_poison(self) -> bool {
        (1..=self.last_index()).any(|index| self.payload(index) == ModelEntry::Poison)
    }

    /// Returns the index of the last membership change, or zero.
    pub fn config_index(self) -> ModelIndex {
        let is_config = |index: &ModelIndex| matches!(self.payload(*index), ModelEntry::Config(_));
        (1..=self.last_index()).rev().find(is_config).unwrap_or(0)
    }

    /// Returns the lowest commit index that a node with this log can have. A membership change is
    /// proposed, and therefore received, only after the previous one is committed.
    pub fn implied_commit(self) -> ModelIndex {
        self.prefix(self.config_index().saturating_sub(1)).config_index()
    }

    /// Returns the membership that results from applying this log.
    pub fn config(self) -> ConfigId {
        match self.payload(self.config_index()) {
            ModelEntry::Config(config) => config,
            ModelEntry::Write | ModelEntry::Poison => 0,
        }
    }
}

impl fmt::Debug for ModelLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = (1..=self.last_index()).map(|index| (self.term(index), self.payload(index)));
        f.debug_list().entries(entries).finish()
    }
}
