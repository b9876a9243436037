//! The equality condition of a `$lookup`: extracts join keys and builds foreign queries from them.
//!
//! Each element of a local array is a separate key, and a missing value counts as null. A foreign
//! document matches if its field equals any key under query filter semantics.

use super::super::value_search::{JoinKey, ValueSearch, join_key, visit_join_values};
use super::key_index::{DocumentsByKey, JoinKeyIndex};
use super::range_kind::{RangeKind, RangeOrdinal};
use super::sorted_keys::SortedJoinKeys;
use crate::document::path::{FieldPath, LeafArrays};
use crate::document::row::PipelineRow;
use crate::expression::Variables;
use crate::expression::value_key::append_key;
use crate::limits::interruption::yield_point;
use hashbrown::HashSet;
use hashbrown::hash_map::Entry;
use quire_bson::{ArrayBuilder, Bson, DocBuf, DocBuilder, RawDoc, RawElement, RawValue};
use quire_collation::ValueOrder;
use smallvec::SmallVec;
use std::cmp::Ordering;
use std::convert::Infallible;
use std::ops::RangeInclusive;

/// A range scan is tried only if the number of join keys is in this range. With fewer keys, point
/// lookups are faster; with more, the scan would use too much memory.
const RANGE_KEYS: RangeInclusive<usize> = 32..=16_384;

#[derive(Debug)]
pub(super) struct Join {
    pub(super) foreign: FieldPath,
    pub(super) local: Local,
}

#[derive(Debug)]
pub(super) enum Local {
    Field(FieldPath),
    /// The index of the `let` variable that `$expr` compares with the foreign field. The join finds
    /// a superset of the matches, which the sub-pipeline filters.
    Variable(usize),
}

impl Join {
    /// Returns an input document's join keys, or `None` if a key lookup could miss some of its
    /// matches.
    pub(super) fn keys(
        &self,
        row: PipelineRow<'_>,
        variables: &Variables,
        order: &ValueOrder,
    ) -> Option<SmallVec<JoinKey, 1>> {
        let (mut keys, mut bytes) = (SmallVec::new(), Vec::new());
        let mut add = |value: RawValue<'_>| keys.push(join_key(&mut bytes, value, order));
        self.values(row, variables, &mut add).then_some(keys)
    }

    /// Visits an input document's join values. Returns false if a lookup by these values could miss
    /// matching foreign documents.
    fn values(
        &self,
        row: PipelineRow<'_>,
        variables: &Variables,
        visit_value: &mut dyn FnMut(RawValue<'_>),
    ) -> bool {
        match &self.local {
            Local::Field(path) => visit_field(path, row.doc, visit_value),
            Local::Variable(slot) => match variables.get(*slot) {
                // An array cannot serve as a join key here, because `$expr` compares an array as a
                // whole while indexes store only its elements.
                Some(Bson::Array(_)) => return false,
                None | Some(Bson::Undefined) => visit_value(RawValue::Null),
                Some(value) => {
                    let mut holder = DocBuilder::new();
                    holder.append_bson("", value);
                    let holder = holder.finish();
                    holder.as_raw().nth(0).iter().for_each(|value| visit_value(value.value()));
                }
            },
        }
        true
    }

    /// Returns the row's local field value, if there is exactly one and it is not an array.
    pub(super) fn local_value<'d>(&self, row: PipelineRow<'d>) -> Option<RawValue<'d>> {
        let Local::Field(path) = &self.local else { return None };
        if let Some(value) = path.value_in(row.doc) {
            return Some(value);
        }
        let (mut count, mut only) = (0, None);
        let mut visit = |value: Option<RawValue<'d>>, _| {
            (count, only) = (count + 1, value);
            Ok::<_, Infallible>(false)
        };
        let Ok(_) = path.any(row.doc, LeafArrays::Whole, &mut visit);
        only.filter(|value| count == 1 && !matches!(value, RawValue::Array(_)))
    }

    /// Returns whether the row's local field is byte-identical to this `_id`, including its type.
    /// Equal numbers of different types do not match.
    #[inline]
    pub(super) fn has_bytes_of(&self, row: PipelineRow<'_>, id: RawElement<'_>) -> bool {
        let Local::Field(path) = &self.local else { return false };
        path.field_in(row.doc).is_some_and(|local_value| {
            local_value.tag() == id.tag() && local_value.value_bytes() == id.value_bytes()
        })
    }

    /// Returns whether both documents' join values are in the same BSON type bracket, and the
    /// second value is greater than the first.
    fn is_ascending(
        &self,
        first: PipelineRow<'_>,
        second: PipelineRow<'_>,
        order: &ValueOrder,
    ) -> bool {
        let (Some(first), Some(second)) = (self.local_value(first), self.local_value(second))
        else {
            return false;
        };
        let kind = RangeKind::of(first);
        kind.is_some()
            && kind == RangeKind::of(second)
            && order.compare(first, second) == Ordering::Less
    }

    /// If the rows' join values are strictly ascending, builds one range query on the foreign
    /// collection from the first value to the last.
    pub(super) fn ascending_range<'a>(
        &self,
        rows: impl Iterator<Item = PipelineRow<'a>>,
        order: &ValueOrder,
    ) -> Option<DocBuf> {
        let Local::Field(path) = &self.local else { return None };
        let mut rows = rows.map(|row| (row, path.field_in(row.doc).and_then(RangeOrdinal::of)));
        let first = rows.next()?;
        let (mut count, mut last) = (1, first);
        for next in rows {
            let is_ascending = match (last.1, next.1) {
                (Some(last), Some(next)) if last.kind == next.kind => last.at < next.at,
                _ => self.is_ascending(last.0, next.0, order),
            };
            if !is_ascending {
                return None;
            }
            (count, last) = (count + 1, next);
        }
        if !RANGE_KEYS.contains(&count) {
            return None;
        }
        Some(self.search_between(
            &self.local_value(first.0)?.to_bson(),
            &self.local_value(last.0)?.to_bson(),
        ))
    }

    /// Returns the input rows' join keys and a range query that covers them, or `None` if no range
    /// is suitable.
    pub(super) fn range<'a>(
        &self,
        rows: impl Iterator<Item = (PipelineRow<'a>, &'a Variables)> + Clone,
        order: &ValueOrder,
    ) -> Option<JoinRange> {
        self.range_in_order(rows.clone(), order).or_else(|| self.range_of_any(rows, order))
    }

    /// Builds the join keys and a range query. Each input document must have one key, and the keys
    /// must be sorted.
    fn range_in_order<'a>(
        &self,
        rows: impl Iterator<Item = (PipelineRow<'a>, &'a Variables)>,
        order: &ValueOrder,
    ) -> Option<JoinRange> {
        let (mut keys, mut bytes) = (SortedJoinKeys::default(), Vec::new());
        let (mut kind, mut ends) = (None, None);
        for (row, variables) in rows {
            let (mut count, mut is_next) = (0, true);
            let is_complete = self.values(row, variables, &mut |value| {
                count += 1;
                bytes.clear();
                append_key(&mut bytes, value, order);
                let found = RangeKind::of(value);
                is_next &=
                    found.is_some() && *kind.get_or_insert(found) == found && keys.add_row(&bytes);
            });
            if !is_complete || !is_next || count != 1 || keys.len() > *RANGE_KEYS.end() {
                return None;
            }
            let (first, _) = ends.unwrap_or(((row, variables), (row, variables)));
            ends = Some((first, (row, variables)));
        }
        let (first, last) = ends.filter(|_| RANGE_KEYS.contains(&keys.len()))?;
        let value = |(row, variables)| {
            let mut found = Bson::Null;
            self.values(row, variables, &mut |value| found = value.to_bson());
            found
        };
        let search = self.search_between(&value(first), &value(last));
        Some(JoinRange { keys: JoinKeyIndex::InOrder(keys), search })
    }

    fn range_of_any<'a>(
        &self,
        rows: impl Iterator<Item = (PipelineRow<'a>, &'a Variables)>,
        order: &ValueOrder,
    ) -> Option<JoinRange> {
        let (mut keys, mut bytes) = (DocumentsByKey::new(), Vec::new());
        let (mut kind, mut is_range) = (None, true);
        let mut ends: Option<[(JoinKey, Bson); 2]> = None;
        for (row, variables) in rows {
            self.values(row, variables, &mut |value| {
                let found = RangeKind::of(value);
                is_range &= found.is_some() && *kind.get_or_insert(found) == found;
                if !is_range {
                    return;
                }
                let Entry::Vacant(entry) = keys.entry(join_key(&mut bytes, value, order)) else {
                    return;
                };
                let key = entry.key();
                match &mut ends {
                    Some([first, _]) if *key < first.0 => *first = (key.clone(), value.to_bson()),
                    Some([_, last]) if *key > last.0 => *last = (key.clone(), value.to_bson()),
                    Some(_) => {}
                    None => ends = Some([0, 1].map(|_| (key.clone(), value.to_bson()))),
                }
                entry.insert(SmallVec::new());
            });
            if !is_range || keys.len() > *RANGE_KEYS.end() {
                return None;
            }
        }
        let [(_, first), (_, last)] = ends.filter(|_| RANGE_KEYS.contains(&keys.len()))?;
        let search = self.search_between(&first, &last);
        Some(JoinRange { keys: JoinKeyIndex::only(keys), search })
    }

    /// Builds a pipeline that matches the foreign field between `first` and `last`, inclusive.
    fn search_between(&self, first: &Bson, last: &Bson) -> DocBuf {
        let mut stages = ArrayBuilder::detached();
        stages.push_with(|stage| {
            stage.append_with("$match", |filter| {
                filter.append_with(self.foreign.as_str(), |range| {
                    range.append_bson("$gte", first).append_bson("$lte", last);
                });
            });
        });
        stages.finish()
    }

    /// Builds a pipeline that matches any join key of the given rows.
    pub(super) fn search<'a>(
        &self,
        rows: impl Iterator<Item = (PipelineRow<'a>, &'a Variables)>,
        order: &ValueOrder,
    ) -> KeySearch {
        let (mut known, mut bytes) = (HashSet::new(), Vec::new());
        let mut search = ValueSearch::new();
        for (row, variables) in rows {
            self.values(row, variables, &mut |value| {
                if known.insert(join_key(&mut bytes, value, order)) {
                    search.add(value);
                }
            });
        }
        KeySearch { keys: known.len(), search: search.stages(self.foreign.as_str()) }
    }

    /// Visits the encoded join keys of a foreign document, using `bytes` as a scratch buffer.
    pub(super) fn foreign_keys(
        &self,
        doc: RawDoc<'_>,
        order: &ValueOrder,
        bytes: &mut Vec<u8>,
        visit_value: &mut dyn FnMut(&[u8]),
    ) {
        if let Some(value) = self.foreign.value_in(doc) {
            bytes.clear();
            append_key(bytes, value, order);
            return visit_value(bytes);
        }
        let mut visit = |value: Option<RawValue<'_>>, _| {
            yield_point();
            bytes.clear();
            append_key(bytes, value.unwrap_or(RawValue::Null), order);
            visit_value(bytes);
            Ok::<_, Infallible>(false)
        };
        let Ok(_) = self.foreign.any(doc, LeafArrays::Items, &mut visit);
    }
}

/// A foreign query that looks up each key individually.
pub(super) struct KeySearch {
    pub(super) keys: usize,
    pub(super) search: DocBuf,
}

pub(super) struct JoinRange {
    /// The join keys to look for. No foreign documents are attached yet.
    pub(super) keys: JoinKeyIndex,
    pub(super) search: DocBuf,
}

fn visit_field(path: &FieldPath, doc: RawDoc<'_>, visit_value: &mut dyn FnMut(RawValue<'_>)) {
    if !visit_join_values(path, doc, visit_value) {
        visit_value(RawValue::Null);
    }
}
