//! Documents of another collection as a graph: to which of them a value leads, and where they lead on.
//!
//! Documents and values have numbers, so that many ways through the graph take little memory and time.

use super::super::memory::{Full, StageMemory};
use super::super::value_search::{JoinKey, ValueSearch, join_key, show_items};
use crate::Constants;
use crate::document::path::{FieldPath, LeafArrays};
use hashbrown::HashMap;
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_collation::ValueOrder;
use smallvec::SmallVec;
use std::convert::Infallible;
use std::ops::Range;

/// What a document or a value takes in memory beside its bytes.
const ENTRY_BYTES: usize = 96;

type Numbers = SmallVec<[usize; 2]>;

/// The fields by which one document leads to others.
#[derive(Debug)]
pub(super) struct Edges {
    pub(super) from: FieldPath,
    pub(super) to: FieldPath,
}

struct Node {
    doc: DocBuf,
    /// The values by which it leads on.
    next: Numbers,
}

pub(super) struct Graph {
    nodes: Vec<Node>,
    by_id: HashMap<JoinKey, usize>,
    values: HashMap<JoinKey, usize>,
    /// The documents to which each value leads.
    found: Vec<Numbers>,
    /// The values that nobody has searched for.
    unknown: ValueSearch,
    /// The numbers of the values that were searched for last.
    searched: Range<usize>,
    /// It gets every document of the collection, and no value is searched for.
    is_whole: bool,
    /// It has got them all.
    is_complete: bool,
    order: ValueOrder,
    /// Where keys are written first.
    scratch: Vec<u8>,
    memory: StageMemory,
    full: Option<Full>,
}

impl Graph {
    pub(super) fn new(constants: &Constants) -> Graph {
        Graph {
            nodes: Vec::new(),
            by_id: HashMap::new(),
            values: HashMap::new(),
            found: Vec::new(),
            unknown: ValueSearch::new(),
            searched: 0..0,
            is_whole: false,
            is_complete: false,
            order: constants.order.clone(),
            scratch: Vec::new(),
            memory: StageMemory::new(&constants.workspace),
            full: None,
        }
    }

    pub(super) fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// From now on every document of the collection comes.
    pub(super) fn expect_whole(&mut self) {
        self.is_whole = true;
    }

    /// All documents that were expected have come.
    pub(super) fn complete(&mut self) {
        self.is_complete = self.is_whole;
    }

    /// The number of a value with which a way begins; none where it leads nowhere.
    pub(super) fn start(&mut self, value: RawValue<'_>) -> Option<usize> {
        match self.is_complete {
            true => self.values.get(&join_key(&mut self.scratch, value, &self.order)).copied(),
            false => Some(self.value(value)),
        }
    }

    /// The values to search for next.
    pub(super) fn take_unknown(&mut self) -> Option<ValueSearch> {
        let unknown = std::mem::replace(&mut self.unknown, ValueSearch::new());
        self.searched = self.searched.end..self.found.len();
        Some(unknown).filter(|unknown| !unknown.is_empty())
    }

    /// The number of a value.
    pub(super) fn value(&mut self, value: RawValue<'_>) -> usize {
        let key = join_key(&mut self.scratch, value, &self.order);
        if let Some(known) = self.values.get(&key) {
            return *known;
        }
        let number = self.found.len();
        self.hold(key.len() + value_bytes(value) + ENTRY_BYTES);
        self.values.insert(key, number);
        self.found.push(Numbers::new());
        if !self.is_whole {
            self.unknown.add(value);
        }
        number
    }

    /// Takes in a document, unless no value that is asked for leads to it. False when it has no `_id`, by
    /// which documents are told apart.
    pub(super) fn add(&mut self, edges: &Edges, doc: RawDoc<'_>) -> bool {
        let Some(id) = doc.get("_id") else { return false };
        let mut led_by = Numbers::new();
        let mut visit = |value: Option<RawValue<'_>>, _| {
            // What is missing is not found by null either.
            if let Some(value) = value.filter(|value| !matches!(value, RawValue::Undefined)) {
                led_by.extend(self.led_by(value));
            }
            Ok::<_, Infallible>(false)
        };
        let Ok(_) = edges.to.any(doc, LeafArrays::Items, &mut visit);
        if led_by.is_empty() {
            return true;
        }
        let id = join_key(&mut self.scratch, id, &ValueOrder::BYTES);
        let node = match self.by_id.get(&id) {
            Some(known) => *known,
            None => self.add_node(edges, id, doc),
        };
        for value in led_by {
            if let Some(found) = self.found.get_mut(value).filter(|it| it.last() != Some(&node)) {
                found.push(node);
            }
        }
        true
    }

    /// The number of a value under which a document that has it belongs.
    fn led_by(&mut self, value: RawValue<'_>) -> Option<usize> {
        if self.is_whole {
            return Some(self.value(value));
        }
        // By the others it was found before, or will be.
        let known = self.values.get(&join_key(&mut self.scratch, value, &self.order)).copied();
        known.filter(|number| self.searched.contains(number))
    }

    fn add_node(&mut self, edges: &Edges, id: JoinKey, doc: RawDoc<'_>) -> usize {
        let mut next = Numbers::new();
        show_items(&edges.from, doc, &mut |value| next.push(self.value(value)));
        let bytes = doc.as_bytes().len() + id.len() + next.len() * size_of::<usize>();
        self.hold(bytes + ENTRY_BYTES);
        let number = self.nodes.len();
        self.nodes.push(Node { doc: DocBuf::from(doc), next });
        self.by_id.insert(id, number);
        number
    }

    /// The documents to which a value leads.
    pub(super) fn found(&self, value: usize) -> &[usize] {
        self.found.get(value).map_or(&[], Numbers::as_slice)
    }

    /// The values by which a document leads on.
    pub(super) fn next(&self, node: usize) -> &[usize] {
        self.nodes.get(node).map_or(&[], |node| node.next.as_slice())
    }

    pub(super) fn document(&self, node: usize) -> RawDoc<'_> {
        self.nodes.get(node).map_or(RawDoc::EMPTY, |node| node.doc.as_raw())
    }

    /// Counts what is held for the sake of it.
    pub(super) fn hold(&mut self, bytes: usize) {
        if let Err(full) = self.memory.take(bytes) {
            self.full = Some(full);
        }
    }

    /// Whether it is too much, since something was released last.
    pub(super) fn full(&self) -> Option<Full> {
        self.full
    }

    pub(super) fn release(&mut self, bytes: usize) {
        self.memory.give_back(bytes);
        self.full = None;
    }

    pub(super) fn memory(&self) -> &StageMemory {
        &self.memory
    }
}

/// What a value takes while it waits for a search.
fn value_bytes(value: RawValue<'_>) -> usize {
    match value {
        RawValue::Document(doc) | RawValue::Array(doc) => doc.as_bytes().len(),
        RawValue::String(text) => text.len(),
        RawValue::Binary { bytes, .. } => bytes.len(),
        _ => size_of::<u64>(),
    }
}
