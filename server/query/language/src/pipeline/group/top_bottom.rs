//! The `$top`, `$topN`, `$bottom` and `$bottomN` accumulators.

use super::state::{AccumulatorState, Growth};
use crate::expression::{Evaluated, Value, size_of_value};
use crate::sort::SortPattern;
use quire_bson::{Binary, BinarySubtype, Bson, RawDoc};
use quire_errors::Result;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::pipeline) enum TopOrBottom {
    Top,
    Bottom,
}

pub(super) struct Ranked {
    pattern: SortPattern,
    end: TopOrBottom,
    limit: usize,
    /// True if the result is a single value rather than an array.
    single: bool,
    /// Values ordered by sort key, with ties in input order.
    values: BTreeMap<(Vec<u8>, u64), Bson>,
    sequence: u64,
    held_bytes: usize,
}

impl Ranked {
    pub(super) fn new(pattern: SortPattern, end: TopOrBottom, n: Option<usize>) -> Ranked {
        Ranked {
            pattern,
            end,
            limit: n.unwrap_or(1),
            single: n.is_none(),
            values: BTreeMap::new(),
            sequence: 0,
            held_bytes: 0,
        }
    }

    fn bytes(key: &[u8], value: &Bson) -> usize {
        key.len().saturating_add(size_of_value(value))
    }

    fn insert(&mut self, key: Vec<u8>, value: Bson) {
        self.held_bytes = self.held_bytes.saturating_add(Ranked::bytes(&key, &value));
        self.values.insert((key, self.sequence), value);
        self.sequence = self.sequence.saturating_add(1);
        if self.values.len() > self.limit {
            let dropped = match self.end {
                TopOrBottom::Top => self.values.pop_last(),
                TopOrBottom::Bottom => self.values.pop_first(),
            };
            if let Some(((key, _), value)) = dropped {
                self.held_bytes = self.held_bytes.saturating_sub(Ranked::bytes(&key, &value));
            }
        }
    }
}

impl AccumulatorState for Ranked {
    fn add(&mut self, doc: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        let before = self.held_bytes;
        let key = self.pattern.key(doc)?;
        let value = value.into_value().unwrap_or(Bson::Null);
        self.insert(key, value);
        Ok(Growth::between(before, self.held_bytes))
    }

    fn finish(&mut self) -> Result<Value> {
        let mut values = std::mem::take(&mut self.values).into_values();
        Ok(if self.single { values.next() } else { Some(Bson::Array(values.collect())) })
    }

    fn save(&mut self) -> Bson {
        let subtype = BinarySubtype::Generic;
        let values = std::mem::take(&mut self.values).into_iter();
        let values = values.map(|((bytes, _), value)| [Binary { subtype, bytes }.into(), value]);
        Bson::Array(values.flatten().collect())
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        let Bson::Array(saved) = saved else { return None };
        let (mut saved, before) = (saved.into_iter(), self.held_bytes);
        while let (Some(Bson::Binary(key)), Some(value)) = (saved.next(), saved.next()) {
            self.insert(key.bytes, value);
        }
        Some(Growth::between(before, self.held_bytes))
    }
}
