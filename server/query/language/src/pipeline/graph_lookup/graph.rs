//! The in-memory graph of foreign documents for `$graphLookup`.
//!
//! Documents and edge values are interned as integer ids, so that many traversals can share the
//! graph cheaply.

use super::super::memory::{MemoryLimitHit, StageMemory};
use super::super::value_search::{JoinKey, ValueSearch, join_key, visit_join_values};
use crate::Constants;
use crate::document::field_set::FieldPicker;
use crate::document::path::{FieldPath, LeafArrays};
use hashbrown::HashMap;
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_collation::ValueOrder;
use smallvec::SmallVec;
use std::convert::Infallible;
use std::ops::Range;

/// Estimated memory overhead per document or value.
const ENTRY_BYTES: usize = 96;

type IdList = SmallVec<usize, 2>;

#[derive(Debug)]
pub(super) struct Edges {
    pub(super) from: FieldPath,
    pub(super) to: FieldPath,
}

struct Node {
    doc: DocBuf,
    /// Ids of the document's `connectFromField` values.
    next: IdList,
}

pub(super) struct Graph {
    nodes: Vec<Node>,
    by_id: HashMap<JoinKey, usize>,
    values: HashMap<JoinKey, usize>,
    /// For each interned join value, the ids of the documents whose `connectToField` matches it.
    found: Vec<IdList>,
    /// Join values that have not been looked up in the foreign collection yet.
    unqueried: ValueSearch,
    searched: Range<usize>,
    /// True if the whole collection is loaded instead of queried by value.
    is_full_scan: bool,
    /// True once the whole collection has been loaded.
    is_complete: bool,
    order: ValueOrder,
    scratch: Vec<u8>,
    memory: StageMemory,
    full: Option<MemoryLimitHit>,
}

impl Graph {
    pub(super) fn new(constants: &Constants) -> Graph {
        Graph {
            nodes: Vec::new(),
            by_id: HashMap::new(),
            values: HashMap::new(),
            found: Vec::new(),
            unqueried: ValueSearch::new(),
            searched: 0..0,
            is_full_scan: false,
            is_complete: false,
            order: constants.order.clone(),
            scratch: Vec::new(),
            memory: StageMemory::new(&constants.workspace),
            full: None,
        }
    }

    pub(super) fn is_full_scan(&self) -> bool {
        self.is_full_scan
    }

    pub(super) fn start_full_scan(&mut self) {
        self.is_full_scan = true;
    }

    /// Called when a query on the foreign collection ends. If it was a full scan, the graph is now
    /// complete.
    pub(super) fn complete(&mut self) {
        self.is_complete = self.is_full_scan;
    }

    /// Returns the id of a `startWith` value, or `None` if the value is known to match nothing.
    pub(super) fn start(&mut self, value: RawValue<'_>) -> Option<usize> {
        match self.is_complete {
            true => self.values.get(&join_key(&mut self.scratch, value, &self.order)).copied(),
            false => Some(self.value(value)),
        }
    }

    /// Removes and returns the join values that have not been looked up in the foreign collection
    /// yet, if any.
    pub(super) fn take_unqueried(&mut self) -> Option<ValueSearch> {
        let unqueried = std::mem::replace(&mut self.unqueried, ValueSearch::new());
        self.searched = self.searched.end..self.found.len();
        Some(unqueried).filter(|unqueried| !unqueried.is_empty())
    }

    /// Interns a value and returns its id.
    pub(super) fn value(&mut self, value: RawValue<'_>) -> usize {
        let key = join_key(&mut self.scratch, value, &self.order);
        if let Some(known) = self.values.get(&key) {
            return *known;
        }
        let number = self.found.len();
        self.charge(key.len() + value_bytes(value) + ENTRY_BYTES);
        self.values.insert(key, number);
        self.found.push(IdList::new());
        if !self.is_full_scan {
            self.unqueried.add(value);
        }
        number
    }

    /// Adds a foreign document to the graph if its `connectToField` matches a queried value.
    /// Returns false if it has no `_id`, which deduplication requires.
    pub(super) fn add(&mut self, edges: &Edges, doc: RawDoc<'_>, picker: &mut FieldPicker) -> bool {
        let Some(id) = doc.get("_id") else { return false };
        let mut incoming_edge = IdList::new();
        let mut visit = |value: Option<RawValue<'_>>, _| {
            // A missing `connectToField` does not match null.
            if let Some(value) = value.filter(|value| !matches!(value, RawValue::Undefined)) {
                incoming_edge.extend(self.incoming_edge(value));
            }
            Ok::<_, Infallible>(false)
        };
        let Ok(_) = edges.to.any(doc, LeafArrays::Items, &mut visit);
        if incoming_edge.is_empty() {
            return true;
        }
        let id = join_key(&mut self.scratch, id, &ValueOrder::BYTES);
        let node = match self.by_id.get(&id) {
            Some(known) => *known,
            None => self.add_node(edges, id, doc, picker),
        };
        for value in incoming_edge {
            if let Some(found) = self.found.get_mut(value).filter(|it| it.last() != Some(&node)) {
                found.push(node);
            }
        }
        true
    }

    /// Returns the id of a `connectToField` value, or `None` if the current query does not search
    /// for it.
    fn incoming_edge(&mut self, value: RawValue<'_>) -> Option<usize> {
        if self.is_full_scan {
            return Some(self.value(value));
        }
        // Ignore join values that the current foreign query did not ask for; other queries handle
        // them.
        let known = self.values.get(&join_key(&mut self.scratch, value, &self.order)).copied();
        known.filter(|number| self.searched.contains(number))
    }

    fn add_node(
        &mut self,
        edges: &Edges,
        id: JoinKey,
        doc: RawDoc<'_>,
        picker: &mut FieldPicker,
    ) -> usize {
        let mut next = IdList::new();
        visit_join_values(&edges.from, doc, &mut |value| next.push(self.value(value)));
        let doc = picker.pick(doc);
        let bytes = doc.as_bytes().len() + id.len() + next.len() * size_of::<usize>();
        self.charge(bytes + ENTRY_BYTES);
        let number = self.nodes.len();
        self.nodes.push(Node { doc: DocBuf::from(doc), next });
        self.by_id.insert(id, number);
        number
    }

    pub(super) fn found(&self, value: usize) -> &[usize] {
        self.found.get(value).map_or(&[], IdList::as_slice)
    }

    /// Returns the ids of a node's `connectFromField` values.
    pub(super) fn next(&self, node: usize) -> &[usize] {
        self.nodes.get(node).map_or(&[], |node| node.next.as_slice())
    }

    pub(super) fn document(&self, node: usize) -> RawDoc<'_> {
        self.nodes.get(node).map_or(RawDoc::EMPTY, |node| node.doc.as_raw())
    }

    /// Counts `bytes` towards the graph's memory use, and records a failure if a limit is exceeded.
    pub(super) fn charge(&mut self, bytes: usize) {
        if let Err(full) = self.memory.take(bytes) {
            self.full = Some(full);
        }
    }

    /// Returns the memory limit that was exceeded since the last `release`, if any.
    pub(super) fn full(&self) -> Option<MemoryLimitHit> {
        self.full
    }

    pub(super) fn release(&mut self, bytes: usize) {
        self.memory.release(bytes);
        self.full = None;
    }

    pub(super) fn memory(&self) -> &StageMemory {
        &self.memory
    }
}

fn value_bytes(value: RawValue<'_>) -> usize {
    match value {
        RawValue::Document(doc) | RawValue::Array(doc) => doc.as_bytes().len(),
        RawValue::String(text) => text.len(),
        RawValue::Binary { bytes, .. } => bytes.len(),
        _ => size_of::<u64>(),
    }
}
