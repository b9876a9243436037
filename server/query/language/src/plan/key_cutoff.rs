//! Top-k pruning on index keys: avoids fetching documents that a sort with a limit would discard.
//!
//! This applies if an index contains the sort fields but cannot provide their order, as after a
//! range on an earlier field.

use super::description::IndexDescription;
use super::{AccessPath, QueryPlan};
use crate::filter::Filter;
use crate::sort::SortPattern;
use quire_keys::{FieldOrder, skip_value};
use std::collections::BTreeSet;

/// Maximum size of the retained keys. A scan that needs more fetches all documents.
const BYTES_MAX: usize = 256 << 10;

/// The best sort keys among the index entries seen so far.
#[derive(Clone, Debug)]
pub struct KeyCutoff {
    /// The position in the index of each sort field, and whether the sort reverses its order.
    fields: Vec<(usize, bool)>,
    limit: usize,
    /// True if a document can have several entries.
    repeats: bool,
    /// Each sort key is followed by a key that identifies its document, which makes it harmless to
    /// see a document again.
    best: BTreeSet<Vec<u8>>,
    bytes: usize,
    buffer: Vec<u8>,
}

impl QueryPlan {
    /// Returns the cutoff for a sort that keeps `limit` documents, if this plan is a forward index
    /// scan whose entries all match and contain the sort fields.
    pub fn key_cutoff(
        &self,
        filter: &Filter,
        (sort, limit): (&SortPattern, u64),
        indexes: &[IndexDescription],
    ) -> Option<KeyCutoff> {
        let AccessPath::Index(scan) = &self.access else { return None };
        let index = indexes.get(scan.index).filter(|index| index.spec.order == *sort.order())?;
        if scan.backwards {
            return None;
        }
        let fields = sort.fields().iter().map(|(path, direction)| {
            let mut fields = index.spec.fields.iter().enumerate();
            let (n, field) = fields.find(|(_, field)| *field.path == **path)?;
            let is_descending = match field.order {
                _ if index.is_multikey(n) || field.has_position() => return None,
                FieldOrder::Ascending => false,
                FieldOrder::Descending => true,
                _ => return None,
            };
            Some((n, is_descending != (*direction < 0)))
        });
        let (fields, limit) = (fields.collect::<Option<_>>()?, usize::try_from(limit).ok()?);
        let cutoff = KeyCutoff {
            fields,
            limit,
            repeats: scan.repeats,
            best: BTreeSet::new(),
            bytes: 0,
            buffer: Vec::new(),
        };
        self.is_exact_index_scan(filter, indexes).then_some(cutoff)
    }
}

impl KeyCutoff {
    /// Records the key of a matching index entry. Returns false if enough better entries have been
    /// seen.
    pub fn admits(&mut self, key: &[u8], row_key: &[u8]) -> bool {
        if self.write_sort_key(key).is_none() {
            return true;
        }
        // The sort keeps ties in scan order, which is that of the entry keys. If documents repeat,
        // their first entry is not known here, so all ties are admitted.
        if !self.repeats {
            self.buffer.extend_from_slice(key);
        }
        if self.best.len() >= self.limit && self.best.last().is_some_and(|last| *last < self.buffer)
        {
            return false;
        }
        if self.repeats {
            self.buffer.extend_from_slice(row_key);
        }
        if self.bytes + self.buffer.len() <= BYTES_MAX && self.best.insert(self.buffer.clone()) {
            self.bytes += self.buffer.len();
            if self.best.len() > self.limit {
                self.bytes -= self.best.pop_last().map_or(0, |worst| worst.len());
            }
        }
        true
    }

    fn write_sort_key(&mut self, key: &[u8]) -> Option<()> {
        self.buffer.clear();
        for &(position, is_reversed) in &self.fields {
            let mut rest = key;
            for _ in 0..position {
                rest = rest.get(skip_value(rest)?..)?;
            }
            let value = rest.get(..skip_value(rest)?)?;
            self.buffer.extend(value.iter().map(|byte| if is_reversed { !byte } else { *byte }));
        }
        Some(())
    }
}
