//! Time series scans that expose column blocks, so that a query can skip a block by its summary or
//! decode only some of its fields.

use super::{ReadView, VisitSkipped, corrupt_row, decode_row, prefixed_range, without_id};
use crate::CollectionId;
use crate::engine_keys::key_range;
use crate::layers::{KeyLayer, TOMBSTONE};
use crate::time_series::{BlockLayers, corrupt_block};
use quire_engine::{Direction, EngineError, Read};
use quire_keys::Range;
use quire_records::Row;
use quire_time_series::MeasurementKey;
use quire_time_series::column_block::{
    BlockHeader, BlockSummary, ColumnBlock, FieldTest, is_block,
};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// An engine snapshot, which does not expand column blocks.
#[derive(Clone)]
pub(crate) struct StoredBlocks {
    pub(crate) reader: Arc<dyn Read>,
    /// The layers whose blocks may be overridden by deferred changes.
    pub(crate) deferred_layers: Arc<BlockLayers>,
}

/// Adjacent measurements of one series: a column block, or a single uncompressed row.
pub struct Measurements<'a> {
    pub first: MeasurementKey,
    pub last: MeasurementKey,
    collection: CollectionId,
    last_key: &'a [u8],
    content: Content<'a>,
}

enum Content<'a> {
    Row(Row<'a>),
    Block(BlockHeader<'a>, &'a [u8]),
}

impl<'a> Measurements<'a> {
    fn new(
        collection: CollectionId,
        last_key: &'a [u8],
        content: Content<'a>,
    ) -> Result<Measurements<'a>, EngineError> {
        let decode = |key| MeasurementKey::decode(key).ok_or_else(|| corrupt_row(collection, key));
        let last = decode(last_key)?;
        let first = match &content {
            Content::Row(_) => last,
            Content::Block(header, _) => decode(without_id(header.first_key))?,
        };
        Ok(Measurements { first, last, collection, last_key, content })
    }

    fn of_stored(
        collection: CollectionId,
        key: &'a [u8],
        value: &'a [u8],
    ) -> Result<Measurements<'a>, EngineError> {
        let content = match is_block(value) {
            true => {
                let header = BlockHeader::read(value).map_err(|why| corrupt_block(key, why))?;
                Content::Block(header, value)
            }
            false => Content::Row(decode_row(value).ok_or_else(|| corrupt_row(collection, key))?),
        };
        Measurements::new(collection, without_id(key), content)
    }

    pub fn is_block(&self) -> bool {
        matches!(self.content, Content::Block(..))
    }

    /// Returns the summary of a column block, if it has one.
    pub fn summary(&self) -> Result<Option<BlockSummary<'a>>, EngineError> {
        match &self.content {
            Content::Row(_) => Ok(None),
            Content::Block(header, _) => {
                header.summary().map_err(|why| corrupt_block(self.last_key, why))
            }
        }
    }

    /// Visits the rows until the visitor breaks. Their documents may lack the fields that `fields`
    /// rejects.
    pub fn visit_rows(
        &self,
        fields: Option<&FieldTest<'_>>,
        direction: Direction,
        mut visit: impl FnMut(&[u8], Row<'_>) -> ControlFlow<()>,
    ) -> Result<(), EngineError> {
        let stored = match self.content {
            Content::Row(row) => {
                _ = visit(self.last_key, row);
                return Ok(());
            }
            Content::Block(_, stored) => stored,
        };
        let block = ColumnBlock::decode_fields(stored, fields)
            .map_err(|why| corrupt_block(self.last_key, why))?;
        let mut entries = block.iter();
        while let Some((key, value)) = match direction {
            Direction::Forward => entries.next(),
            Direction::Backward => entries.next_back(),
        } {
            let key = without_id(key);
            let row = Row::decode(value).ok_or_else(|| corrupt_row(self.collection, key))?;
            if visit(key, row).is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl ReadView {
    /// Scans a time series from the row key `after` (exclusive) until the visitor breaks. The first
    /// block may also contain rows up to that key.
    ///
    /// A live view, a transaction's view and a collection with several copy-on-write layers or with
    /// deferred changes yield single rows instead of blocks.
    pub fn scan_measurements(
        &self,
        collection: CollectionId,
        (after, direction): (Option<&[u8]>, Direction),
        visit: &mut dyn FnMut(&Measurements<'_>) -> ControlFlow<()>,
        pass: &mut VisitSkipped<'_>,
    ) -> Result<(), EngineError> {
        let position = after.map_or(Bound::Unbounded, |key| Bound::Excluded(key.to_vec()));
        let range = match direction {
            Direction::Forward => Range { lower: position, ..Range::ALL },
            Direction::Backward => Range { upper: position, ..Range::ALL },
        };
        let mut outcome = Ok(());
        let mut offer = |found: Result<Measurements<'_>, EngineError>| match found {
            Ok(found) => visit(&found),
            Err(error) => {
                outcome = Err(error);
                ControlFlow::Break(())
            }
        };
        let own = KeyLayer::Rows(collection.0);
        let layers = self.catalog().layers().map_or_else(|| vec![own], |layers| layers.stack(own));
        let is_current = |blocks: &&StoredBlocks| {
            !layers.iter().any(|layer| blocks.deferred_layers.contains(layer))
        };
        let stored = self.stored.as_ref().filter(is_current).map(|blocks| &blocks.reader);
        let (Some(stored), &[layer]) = (stored, layers.as_slice()) else {
            let mut visit_row = |key: &[u8], row: Row<'_>| {
                offer(Measurements::new(collection, key, Content::Row(row)))
            };
            self.scan_rows_yielding(collection, &range, direction, &mut visit_row, pass)?;
            return outcome;
        };
        let mut visit_stored = |key: &[u8], value: &[u8]| match value == TOMBSTONE {
            true => pass(without_id(key)),
            false => offer(Measurements::of_stored(collection, key, value)),
        };

        let _bound = self.value_bound(collection).enter();
        let mut flow = ControlFlow::Continue(());
        if let (Some(after), Direction::Backward) = (after, direction) {
            // A block is stored under its last key, so the block that contains the position lies
            // outside the range. It belongs to the same series.
            let after = layer.key(after);
            let series = after.len().saturating_sub(MeasurementKey::SUFFIX_BYTES);
            let upper = Range::of_prefix(after.get(..series).unwrap_or_default()).upper;
            let rest = Range { lower: Bound::Included(after.clone()), upper };
            stored.scan(
                layer.space(),
                key_range(&rest),
                Direction::Forward,
                &mut |key, value| {
                    let is_before = |header: BlockHeader<'_>| header.first_key < after.as_slice();
                    if is_block(value) && BlockHeader::read(value).map_or(true, is_before) {
                        flow = visit_stored(key, value);
                    }
                    ControlFlow::Break(())
                },
            )?;
        }
        if flow.is_continue() {
            let range = prefixed_range(layer.range(), layer.id(), &range);
            stored.scan(layer.space(), key_range(&range), direction, &mut visit_stored)?;
        }
        outcome
    }
}
