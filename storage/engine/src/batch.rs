//! Atomic write batches.
//!
//! Keys and values share one byte arena, so a batch of many small writes needs few allocations and
//! can be reused.

use crate::Space;

/// One operation of a write batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchOperation<'a> {
    Put {
        key: &'a [u8],
        value: &'a [u8],
    },
    Delete {
        key: &'a [u8],
    },
    /// Deletes the keys in `from..to`. Does nothing if the bounds are out of order.
    DeleteRange {
        from: &'a [u8],
        to: &'a [u8],
    },
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Put,
    Delete,
    DeleteRange,
}

#[derive(Clone, Copy, Debug)]
struct Record {
    kind: Kind,
    space: Space,
    first_end: usize,
    second_end: usize,
}

#[derive(Clone, Debug, Default)]
pub struct Batch {
    arena: Vec<u8>,
    records: Vec<Record>,
}

impl Batch {
    pub fn new() -> Batch {
        Batch::default()
    }

    pub fn with_capacity(bytes: usize) -> Batch {
        Batch { arena: Vec::with_capacity(bytes), records: Vec::new() }
    }

    /// Adds a put whose key and value the closures write directly into the batch's buffer, avoiding
    /// a copy.
    pub fn put_with(
        &mut self,
        space: Space,
        key: impl FnOnce(&mut Vec<u8>),
        value: impl FnOnce(&mut Vec<u8>),
    ) {
        key(&mut self.arena);
        let first_end = self.arena.len();
        value(&mut self.arena);
        let second_end = self.arena.len();
        self.records.push(Record { kind: Kind::Put, space, first_end, second_end });
    }

    pub fn put(&mut self, space: Space, key: &[u8], value: &[u8]) {
        self.push(Kind::Put, space, key, value);
    }

    pub fn delete(&mut self, space: Space, key: &[u8]) {
        self.push(Kind::Delete, space, key, &[]);
    }

    pub fn delete_range(&mut self, space: Space, from: &[u8], to: &[u8]) {
        self.push(Kind::DeleteRange, space, from, to);
    }

    pub fn range_deletions(&self) -> usize {
        self.iter()
            .filter(|(_, operation)| matches!(operation, BatchOperation::DeleteRange { .. }))
            .count()
    }

    /// Appends all operations of another batch.
    pub fn append(&mut self, other: &Batch) {
        let offset = self.arena.len();
        self.arena.extend_from_slice(&other.arena);
        self.records.extend(other.records.iter().map(|record| Record {
            first_end: record.first_end + offset,
            second_end: record.second_end + offset,
            ..*record
        }));
    }

    fn push(&mut self, kind: Kind, space: Space, first: &[u8], second: &[u8]) {
        self.arena.extend_from_slice(first);
        let first_end = self.arena.len();
        self.arena.extend_from_slice(second);
        self.records.push(Record { kind, space, first_end, second_end: self.arena.len() });
    }

    pub fn iter(&self) -> impl Iterator<Item = (Space, BatchOperation<'_>)> {
        (0..self.len()).filter_map(|index| self.get(index))
    }

    pub fn get(&self, index: usize) -> Option<(Space, BatchOperation<'_>)> {
        let record = self.records.get(index)?;
        let before = index.checked_sub(1).and_then(|before| self.records.get(before));
        let start = before.map_or(0, |before| before.second_end);
        let first = &self.arena[start..record.first_end];
        let second = &self.arena[record.first_end..record.second_end];
        let operation = match record.kind {
            Kind::Put => BatchOperation::Put { key: first, value: second },
            Kind::Delete => BatchOperation::Delete { key: first },
            Kind::DeleteRange => BatchOperation::DeleteRange { from: first, to: second },
        };
        Some((record.space, operation))
    }

    pub fn len(&self) -> usize {
        self.records.len()
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.arena.len()
    }
}
