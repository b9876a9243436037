//! Window functions over values ordered by key: `$minN`, `$maxN`, `$top`, `$topN`, `$bottom`,
//! `$bottomN` and `$addToSet`.

use super::function::{WindowItem, WindowState};
use crate::expression::{Value, size_of_value};
use crate::pipeline::group::TopOrBottom;
use quire_bson::Bson;
use quire_errors::Result;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub(super) enum RankedValues {
    /// The top or bottom `n` values, or a single value for `$top` and `$bottom`.
    Of(TopOrBottom, Option<usize>),
    /// The largest `n` values in descending order (`$maxN`).
    LastFirst(usize),
}

impl RankedValues {
    fn wanted(&self) -> (TopOrBottom, usize) {
        match self {
            RankedValues::Of(end, n) => (*end, n.unwrap_or(1)),
            RankedValues::LastFirst(n) => (TopOrBottom::Bottom, *n),
        }
    }
}

/// A value's sort key and its sequence number, which breaks ties.
type Rank = (Arc<[u8]>, u64);

pub(super) struct Ranking {
    selection: RankedValues,
    /// True if null and missing values are ignored.
    skips_null: bool,
    values: BTreeMap<Rank, Bson>,
    bytes: usize,
    added: u64,
    /// The sort keys of the window's values in insertion order, used to remove the oldest value.
    /// `None` if the window does not slide.
    insertion_order: Option<VecDeque<Option<Rank>>>,
}

impl Ranking {
    pub(super) fn new(selection: RankedValues, skips_null: bool, slides: bool) -> Ranking {
        Ranking {
            selection,
            skips_null,
            values: BTreeMap::new(),
            bytes: 0,
            added: 0,
            insertion_order: slides.then(VecDeque::new),
        }
    }
}

impl WindowState for Ranking {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        let is_null = matches!(item.value, None | Some(Bson::Null | Bson::Undefined));
        let counts = !self.skips_null || !is_null;
        let key: Option<Rank> = counts.then(|| (Arc::from(item.key), self.added));
        self.added = self.added.saturating_add(1);
        if let Some(key) = &key {
            let value = item.value.unwrap_or(Bson::Null);
            self.bytes = self.bytes.saturating_add(bytes_of(&key.0, &value));
            self.values.insert(key.clone(), value);
        }
        match &mut self.insertion_order {
            Some(insertion_order) => insertion_order.push_back(key),
            // The window does not slide, so a value outside the top or bottom `n` can never
            // re-enter the result and is dropped.
            None => {
                let (end, most) = self.selection.wanted();
                let dropped = match end {
                    _ if self.values.len() <= most => None,
                    TopOrBottom::Top => self.values.pop_last(),
                    TopOrBottom::Bottom => self.values.pop_first(),
                };
                let bytes = dropped.map_or(0, |((key, _), value)| bytes_of(&key, &value));
                self.bytes = self.bytes.saturating_sub(bytes);
            }
        }
        Ok(())
    }

    fn remove_first(&mut self) {
        let first = self.insertion_order.as_mut().and_then(VecDeque::pop_front).flatten();
        if let Some(key) = first
            && let Some(value) = self.values.remove(&key)
        {
            self.bytes = self.bytes.saturating_sub(bytes_of(&key.0, &value));
        }
    }

    fn result(&mut self) -> Result<Value> {
        let values = self.values.values().cloned();
        // Read only the top or bottom `n` values, since the window may be much larger than the
        // result.
        let (end, most) = self.selection.wanted();
        let mut values: Vec<Bson> = match end {
            TopOrBottom::Top => values.take(most).collect(),
            TopOrBottom::Bottom => values.rev().take(most).collect(),
        };
        if end == TopOrBottom::Bottom && matches!(self.selection, RankedValues::Of(..)) {
            values.reverse();
        }
        Ok(Some(match self.selection {
            RankedValues::Of(_, None) => values.pop().unwrap_or(Bson::Null),
            RankedValues::Of(..) | RankedValues::LastFirst(_) => Bson::Array(values),
        }))
    }

    fn bytes(&self) -> usize {
        let insertion_order = self.insertion_order.as_ref().map_or(0, VecDeque::len);
        self.bytes.saturating_add(insertion_order.saturating_mul(size_of::<Option<Rank>>()))
    }
}

/// The state of `$addToSet`: reference-counted distinct values in sorted order.
pub(super) struct MovingSet {
    values: BTreeMap<Arc<[u8]>, (u64, Bson)>,
    bytes: usize,
    insertion_order: Option<VecDeque<Option<Arc<[u8]>>>>,
}

impl MovingSet {
    pub(super) fn new(slides: bool) -> MovingSet {
        MovingSet { values: BTreeMap::new(), bytes: 0, insertion_order: slides.then(VecDeque::new) }
    }
}

impl WindowState for MovingSet {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        let mut key = None;
        if let Some(value) = item.value {
            let known = self.values.get_key_value(item.key.as_slice());
            let known =
                known.map_or_else(|| Arc::from(item.key.as_slice()), |(key, _)| key.clone());
            let bytes = bytes_of(&known, &value);
            let entry = self.values.entry(known.clone()).or_insert((0, value));
            if entry.0 == 0 {
                self.bytes = self.bytes.saturating_add(bytes);
            }
            entry.0 = entry.0.saturating_add(1);
            key = Some(known);
        }
        if let Some(insertion_order) = &mut self.insertion_order {
            insertion_order.push_back(key);
        }
        Ok(())
    }

    fn remove_first(&mut self) {
        let first = self.insertion_order.as_mut().and_then(VecDeque::pop_front).flatten();
        let Some(key) = first else { return };
        let Some((count, value)) = self.values.get_mut(&key) else { return };
        *count = count.saturating_sub(1);
        if *count == 0 {
            self.bytes = self.bytes.saturating_sub(bytes_of(&key, value));
            self.values.remove(&key);
        }
    }

    fn result(&mut self) -> Result<Value> {
        Ok(Some(Bson::Array(self.values.values().map(|(_, value)| value.clone()).collect())))
    }

    fn bytes(&self) -> usize {
        let insertion_order = self.insertion_order.as_ref().map_or(0, VecDeque::len);
        self.bytes.saturating_add(insertion_order.saturating_mul(size_of::<Option<Arc<[u8]>>>()))
    }
}

fn bytes_of(key: &[u8], value: &Bson) -> usize {
    key.len().saturating_add(size_of_value(value))
}
