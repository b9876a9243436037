//! Accounting for memory that a request needs outside of blocking stages: parse trees, folded
//! constants, compiled regular expressions and row buffers.
//!
//! All of these can be far larger than the request, so they are charged to the server's memory limit.

use crate::limits::interruption::request_charge;
use quire_bson::validate::BYTES_MAX;
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_errors::Result;
use quire_memory::MemoryCharge;
use std::sync::Arc;

/// Allocations below this size do not count towards the server's memory limit, so that ordinary
/// requests never touch its shared counter.
const UNCHARGED_BYTES: usize = 2 << 10;

/// Specifications up to this size are parsed without estimating the size of their parse trees.
const SHORT_SPEC_BYTES: usize = 16 << 10;

/// Approximate parse tree size per array item, per named field, and per additional component of a
/// dotted path, respectively.
const ITEM_BYTES: usize = 48;
const FIELD_BYTES: usize = 192;
const COMPONENT_BYTES: usize = 384;

/// Measured peak memory per predicate while sorting the predicates of an `$and`.
const CONDITION_BYTES: usize = 768;

/// Memory reserved from the server's budget for the current request. It is released when the last
/// clone is dropped.
#[derive(Clone, Debug, Default)]
pub(crate) struct WorkingMemory(Option<Arc<MemoryCharge>>);

impl WorkingMemory {
    pub(crate) fn of(bytes: usize) -> Result<WorkingMemory> {
        let mut memory = WorkingMemory::default();
        memory.grow_to(bytes)?;
        Ok(memory)
    }

    /// Reserves memory for a document's parse tree, estimated down to the given depth.
    #[inline]
    pub(crate) fn for_parsing(spec: RawDoc<'_>, levels: usize) -> Result<WorkingMemory> {
        match spec.as_bytes().len() <= SHORT_SPEC_BYTES {
            true => Ok(WorkingMemory::default()),
            false => WorkingMemory::of(tree_bytes(spec, FIELD_BYTES, levels)),
        }
    }

    /// Reserves memory for the parse tree of a filter, whose conditions take much more space than
    /// other nodes.
    #[inline]
    pub(crate) fn for_filter(filter: RawDoc<'_>) -> Result<WorkingMemory> {
        if filter.as_bytes().len() <= SHORT_SPEC_BYTES {
            return Ok(WorkingMemory::default());
        }
        let operands = tree_bytes(filter, FIELD_BYTES, usize::MAX);
        WorkingMemory::of(conditions(filter) * CONDITION_BYTES + operands)
    }

    /// Reserves memory for decoding a document or array, if it exceeds the maximum size of a stored
    /// document.
    #[inline]
    pub(crate) fn for_decoding(doc: RawDoc<'_>) -> Result<WorkingMemory> {
        match doc.as_bytes().len() <= BYTES_MAX {
            true => Ok(WorkingMemory::default()),
            false => WorkingMemory::of(2 * tree_bytes(doc, FIELD_BYTES, usize::MAX)),
        }
    }

    #[inline]
    pub(crate) fn grow_to(&mut self, bytes: usize) -> Result<()> {
        let held = self.0.as_ref().map_or(UNCHARGED_BYTES, |charge| charge.bytes());
        if bytes <= held { Ok(()) } else { self.charge(bytes) }
    }

    #[cold]
    fn charge(&mut self, bytes: usize) -> Result<()> {
        if self.0.as_mut().and_then(Arc::get_mut).is_none() {
            self.0 = request_charge().map(Arc::new);
        }
        match self.0.as_mut().and_then(Arc::get_mut) {
            Some(charge) => Ok(charge.hold_with_reserve(bytes)?),
            None => Ok(()),
        }
    }
}

fn conditions(filter: RawDoc<'_>) -> usize {
    filter.iter().map(|element| 1 + nested_conditions(element)).sum()
}

fn nested_conditions(element: RawElement<'_>) -> usize {
    match (element.key(), element.value()) {
        ("$and" | "$or" | "$nor" | "$all", RawValue::Array(branches)) => {
            branches.iter().filter_map(|branch| branch.value().as_document()).map(conditions).sum()
        }
        ("$elemMatch" | "$not", RawValue::Document(inner)) => conditions(inner),
        (key, RawValue::Document(operators)) if !key.starts_with('$') => {
            operators.iter().filter(|it| it.key().starts_with('$')).map(nested_conditions).sum()
        }
        _ => 0,
    }
}

fn tree_bytes(spec: RawDoc<'_>, element_bytes: usize, levels: usize) -> usize {
    let Some(below) = levels.checked_sub(1) else { return 0 };
    let sizes = spec.iter().map(|element| {
        let inner = || RawDoc::from_validated(element.value_bytes());
        let nested = match element.tag() {
            0x03 => tree_bytes(inner(), FIELD_BYTES, below),
            0x04 => tree_bytes(inner(), ITEM_BYTES, below),
            _ => 0,
        };
        let dots = memchr::memchr_iter(b'.', element.key_bytes()).count();
        element_bytes + dots * COMPONENT_BYTES + nested
    });
    sizes.sum()
}
