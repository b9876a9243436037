//! The estimated time to log and apply changes.

use quire_documents::Effect;
use std::iter::Sum;
use std::ops::Add;

const ENTRY_NANOS: u64 = 10_000;
const EFFECT_NANOS: u64 = 2_000;
const BYTE_NANOS: u64 = 2;
/// For each unit of [`quire_documents::KeyGenerator::cost`], or byte of logged index entries.
const KEY_NANOS: u64 = 20;

/// Nanoseconds on a typical machine. Every byte has a cost, so a limit on cost also bounds memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApplyCost(pub(crate) u64);

impl ApplyCost {
    pub const UNLIMITED: ApplyCost = ApplyCost(u64::MAX);

    /// The cost of a log entry apart from its changes.
    pub(crate) const ENTRY: ApplyCost = ApplyCost(ENTRY_NANOS);

    pub(crate) const fn of_bytes(bytes: usize) -> ApplyCost {
        ApplyCost(bytes as u64 * BYTE_NANOS)
    }

    pub(crate) fn of_keys(key_cost: usize) -> ApplyCost {
        ApplyCost(key_cost as u64 * KEY_NANOS)
    }

    /// Returns the cost of `count` changes with a total size of `bytes`, without their index keys.
    pub(crate) fn of_changes(count: usize, bytes: usize) -> ApplyCost {
        ApplyCost(count as u64 * EFFECT_NANOS) + ApplyCost::of_bytes(bytes)
    }

    /// Returns the cost of an entry with these effects, without the index keys of their rows.
    pub(crate) fn of_entry(effects: &[Effect]) -> ApplyCost {
        let cost = |effect: &Effect| match effect {
            Effect::IndexEntries { .. } => ApplyCost::of_keys(effect.encoded_bytes()),
            _ => ApplyCost::of_changes(1, effect.encoded_bytes() + effect.omitted_bytes()),
        };
        ApplyCost::ENTRY + effects.iter().map(cost).sum()
    }

    pub(crate) fn saturating_sub(self, other: ApplyCost) -> ApplyCost {
        ApplyCost(self.0.saturating_sub(other.0))
    }
}

impl Add for ApplyCost {
    type Output = ApplyCost;

    fn add(self, other: ApplyCost) -> ApplyCost {
        ApplyCost(self.0.saturating_add(other.0))
    }
}

impl Sum for ApplyCost {
    fn sum<Costs: Iterator<Item = ApplyCost>>(costs: Costs) -> ApplyCost {
        costs.fold(ApplyCost::default(), Add::add)
    }
}
