//! The `$lookup` stage: a left outer join with a foreign collection.
//!
//! Input rows are batched so that one foreign query serves many of them. The join strategy is
//! chosen adaptively:
//!
//! ```text
//! batch of rows ─► join keys ─┬─ field is indexed: range scan, or {$in: keys} ─┬─► join table
//!                             └─ no index, or many rows: scan the collection ──┘       │
//!                  joined row ◄─ sub-pipeline, if any ◄─ matches for one row ◄─────────┘
//! ```
//!
//! If the input arrives in key order, as is common for collections that grew together, the range
//! scan is merged with the sorted keys instead of hashed. If the foreign key is also `_id` and an
//! `$unwind` follows, a streaming merge join needs no table at all.
//!
//! A join table that exceeds its memory limit spills its documents to disk. If even the keys do not
//! fit, the collection is scanned again for each batch.
//!
//! Without a join key, or if an index also serves the sub-pipeline's filter or limit, the
//! sub-pipeline is planned for each input row with the values of its variables. Leading stages that
//! are uncorrelated run only once.
//!
//! A following `$unwind` is absorbed into the stage, so matches are streamed as they are found and
//! only the fields needed downstream are retained.

mod absorbed_unwind;
mod document_arena;
mod join;
mod joined;
mod key_index;
mod merge;
mod parse;
mod prefix_cache;
mod range_kind;
mod row_query;
mod sorted_keys;
mod spec;
mod strategy;
mod table;
mod table_loader;

pub(super) use parse::parse;

use super::flow::{Output, Stage, StageStep, Stopped};
use super::foreign::{ForeignCollections, ForeignCursor, ForeignQuery, ForeignSource};
use super::memory::{MemoryLimitHit, StageMemory};
use super::nested_field::set;
use super::parsed::Pipeline;
use super::row_batch::LookupRowBatch;
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Variables, collect_values};
use absorbed_unwind::AbsorbedUnwind;
use joined::{KeyLookupResult, RowMatches};
use key_index::JoinPositions;
use merge::{MergeJoin, MergeProgress, MergedRows};
use prefix_cache::PrefixCache;
use quire_bson::{ArrayBuilder, ScratchBuffer};
use quire_errors::{CommandError, Result};
use spec::{LookupSpec, LookupStage};
use std::sync::Arc;
use strategy::JoinStrategyChooser;
use table::{JoinTable, TableProgress};

/// Factor by which the `$lookup` input batch grows when every batch must scan a foreign collection
/// that is too large to cache.
const SCAN_FACTOR: usize = 8;

/// Growth factor of the input batch after a successful range scan.
const RANGE_FACTOR: usize = 4;

const ARRAY: u8 = 0x04;

struct Running {
    spec: Arc<LookupSpec>,
    /// The `pipeline` option of the `$lookup`.
    stages: Pipeline,
    unwound: Option<AbsorbedUnwind>,
    outer: Variables,
    waiting: LookupRowBatch,
    table: Option<JoinTable>,
    merge: Option<MergeJoin>,
    strategy: JoinStrategyChooser,
    /// Whether each row of the current batch gets its own foreign query, once that is decided.
    is_per_row: Option<bool>,
    prefix: PrefixCache,
    /// Maximum number of input documents whose matches are loaded into one join table.
    table_rows: usize,
    /// True once the foreign collection has proved too large to cache.
    is_too_large: bool,
    /// The open sub-pipeline cursor for the batch's first input document.
    inner: Option<ForeignCursor>,
    found: ArrayBuilder,
    /// True if the result of an uncorrelated sub-pipeline was too large to cache.
    result_too_large: bool,
    /// The matches for the first row of the batch.
    joined: Option<RowMatches>,
    local_picker: FieldPicker,
    foreign_fields: FieldSet,
    scratch: ScratchBuffer,
    memory: StageMemory,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let variables = self.variables_for(row)?;
        let bytes = self.waiting.add(|parts| self.local_picker.keep(row, parts), variables);
        self.memory.take(bytes).map_err(|full| self.memory_error(full))?;
        Ok(StageStep::NoRow(self.waiting.flow()))
    }

    fn resume_output(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        if self.waiting.is_ready() { self.emit_batch(output, foreign) } else { Ok(Flow::More) }
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        self.waiting.end();
        self.emit_batch(output, foreign)
    }

    fn on_idle(&mut self) -> usize {
        self.memory.used() + self.prefix.bytes() + self.table.as_ref().map_or(0, JoinTable::bytes)
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        if self.unwound.is_some() { wanted.min(1) } else { wanted }
    }
}

impl Running {
    fn new(lookup: &LookupStage, variables: &Variables) -> Running {
        Running {
            spec: lookup.spec.clone(),
            stages: lookup.stages.clone(),
            unwound: lookup.unwound.clone(),
            outer: variables.clone(),
            waiting: LookupRowBatch::new(variables),
            table: None,
            merge: None,
            strategy: JoinStrategyChooser::default(),
            is_per_row: None,
            prefix: PrefixCache::new(&lookup.spec, &lookup.stages),
            table_rows: usize::MAX,
            is_too_large: false,
            inner: None,
            found: ArrayBuilder::detached(),
            result_too_large: false,
            joined: None,
            local_picker: FieldPicker::new(&lookup.local_fields),
            foreign_fields: lookup.foreign_fields.clone(),
            scratch: ScratchBuffer::default(),
            memory: StageMemory::new(&lookup.spec.constants.workspace),
        }
    }

    /// Evaluates the `let` variables for a row, and returns them with their memory size.
    fn variables_for(&self, row: PipelineRow<'_>) -> Result<Option<(Variables, usize)>> {
        if self.spec.variables.is_empty() {
            return Ok(None);
        }
        let env = Env::new(row, &self.outer);
        let values = self.spec.variables.iter().map(|expression| expression.evaluate(env));
        let (values, bytes) = collect_values(values, "$lookup")?;
        Ok(Some((self.outer.with(values), bytes)))
    }

    fn emit_batch(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        // If a merge join is running, finish reading its cursor even if no input rows remain.
        while !self.waiting.is_empty() || self.merge.is_some() {
            if self.merge.is_none() && !self.join_first(foreign)? {
                return Ok(Flow::Pause);
            }
            if self.merge.is_some() {
                match self.emit_merged(output, foreign)? {
                    Flow::More => continue,
                    flow => return Ok(flow),
                }
            }
            let (flow, is_done) = self.emit_first(output, foreign)?;
            if is_done {
                self.discard_first();
            }
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.is_per_row = None;
        self.memory.release(self.waiting.reset());
        Ok(Flow::More)
    }

    fn emit_merged(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        let (Some(merge), Some(unwound), Some(join)) =
            (&mut self.merge, &mut self.unwound, &self.spec.join)
        else {
            return Err(CommandError::internal("$lookup has no merge join in progress"));
        };
        let mut rows = MergedRows { join, waiting: &mut self.waiting, unwound, output };
        let flow = match merge.run(&mut rows, foreign)? {
            MergeProgress::Stopped(flow) => return Ok(flow),
            MergeProgress::Sparse => {
                self.strategy.record_sparse_range();
                Flow::More
            }
            MergeProgress::Complete(flow) => {
                self.strategy.record_dense_range();
                self.waiting.raise_row_limit(RANGE_FACTOR);
                flow
            }
        };
        self.merge = None;
        Ok(flow)
    }

    /// Emits the first buffered input row with its matches. Also returns whether that row is
    /// finished.
    fn emit_first(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<(Flow, bool)> {
        let (Some(first), Some(joined)) = (self.waiting.first(), &self.joined) else {
            return Ok((Flow::More, true));
        };
        let row = first.row;
        match (&mut self.unwound, joined) {
            (Some(unwound), RowMatches::Streamed(cursor)) => {
                unwound.stream_matches(row, cursor, foreign, output)
            }
            (Some(unwound), _) => unwound.emit_matches(row, joined, self.table.as_ref(), output),
            (None, RowMatches::InTable(_) | RowMatches::Streamed(_)) => {
                Err(CommandError::internal(
                    "$lookup expected its matching documents in an array, but they were not \
                     collected into one",
                ))
            }
            (None, RowMatches::Array(joined)) => {
                let value = Some((ARRAY, joined.as_bytes()));
                let scratch = set(&mut self.scratch, row.doc, &self.spec.into, value);
                output.push(row.with(scratch)).map(|flow| (flow, true))
            }
        }
    }

    /// Removes the first row after it has been emitted, and releases its matches.
    fn discard_first(&mut self) {
        self.waiting.take_first();
        if self.spec.runs_per_row() || matches!(self.joined, Some(RowMatches::Streamed(_))) {
            let joined = self.joined.take();
            self.memory.release(joined.map_or(0, |joined| joined.bytes()));
        }
        if let Some(table) = self.table.take_if(JoinTable::served_one) {
            self.strategy.record_pruned_size(table.pruned_size());
        }
    }

    /// Finds the matches for the first buffered row. Returns false if the time slice expires.
    fn join_first(&mut self, foreign: &mut dyn ForeignCollections) -> Result<bool> {
        if self.joined.is_some() {
            return Ok(true);
        }
        if let Some(positions) = self.known_positions() {
            self.joined = Some(RowMatches::InTable(positions));
            return Ok(true);
        }
        if self.inner.is_none() {
            let spec = self.spec.clone();
            let variables = self.waiting.first().map_or(&self.outer, |first| first.variables);
            if !self.prefix.fill(&spec, variables, foreign)? {
                return Ok(false);
            }
            let Some(matching) = self.matching(foreign)? else { return Ok(false) };
            let (source, pipeline) = match matching {
                KeyLookupResult::InTable(positions) => {
                    self.joined = Some(RowMatches::InTable(positions));
                    return Ok(true);
                }
                KeyLookupResult::Merged => return Ok(true),
                KeyLookupResult::Candidates(found) if spec.stages.is_empty() => {
                    self.memory
                        .take(found.as_bytes().len())
                        .map_err(|full| self.memory_error(full))?;
                    self.joined = Some(RowMatches::Array(found));
                    return Ok(true);
                }
                KeyLookupResult::Candidates(found) => {
                    (ForeignSource::Documents(Arc::new(found)), self.stages.clone())
                }
                KeyLookupResult::Query(search) => {
                    let found = spec.source.clone().then(search);
                    (spec.foreign(), found.then(self.stages.clone()))
                }
                KeyLookupResult::NoKey => match self.prefix.cached() {
                    Some((documents, rest)) => (ForeignSource::Documents(documents), rest),
                    None => (spec.foreign(), spec.source.clone().then(self.stages.clone())),
                },
            };
            let variables = self.waiting.first().map_or(&self.outer, |first| first.variables);
            let pipeline = pipeline.with_variables(variables.clone());
            let query = ForeignQuery { source, pipeline, constants: &spec.constants };
            let cursor = foreign.open(query)?;
            if self.streams_results() {
                self.joined = Some(RowMatches::Streamed(cursor));
                return Ok(true);
            }
            self.inner = Some(cursor);
        }
        self.read_inner(foreign)
    }

    /// Returns the join table positions of the next input row's matches. Returns `None` unless the
    /// input is sorted by join key and the matches can be emitted unchanged.
    fn known_positions(&self) -> Option<JoinPositions> {
        let emits_unchanged = self.unwound.is_some() && self.spec.stages.is_empty();
        self.table.as_ref().filter(|_| emits_unchanged)?.of_next_row()
    }

    /// Returns whether sub-pipeline results are streamed into a following `$unwind` instead of
    /// being cached.
    fn streams_results(&self) -> bool {
        self.unwound.is_some() && (self.spec.runs_per_row() || self.result_too_large)
    }

    /// Collects the sub-pipeline's results for the input row being joined. Returns false if the
    /// time slice expired before it finished.
    fn read_inner(&mut self, foreign: &mut dyn ForeignCollections) -> Result<bool> {
        let Some(cursor) = &self.inner else { return Ok(true) };
        let (found, memory) = (&mut self.found, &mut self.memory);
        let mut full = None;
        let mut keep = |row: PipelineRow<'_>| {
            let before = found.len();
            found.push_doc(row.doc);
            full = memory.take(found.len().saturating_sub(before)).err();
            Ok(if full.is_some() { Flow::End } else { Flow::More })
        };
        let stopped = foreign.read(cursor, &mut keep)?;
        if let Some(full) = full {
            if self.unwound.is_none() {
                return Err(self.memory_error(full));
            }
            if let Some(cursor) = self.inner.take_if(|_| stopped != Stopped::End) {
                foreign.close(cursor);
            }
            let found = std::mem::replace(&mut self.found, ArrayBuilder::detached());
            self.memory.release(found.len());
            (self.inner, self.result_too_large) = (None, true);
            return self.join_first(foreign);
        }
        if stopped != Stopped::End {
            return Ok(false);
        }
        self.inner = None;
        let found = std::mem::replace(&mut self.found, ArrayBuilder::detached());
        self.joined = Some(RowMatches::Array(found.finish()));
        Ok(true)
    }

    /// Finds the foreign documents that join with the first waiting row, in collection order.
    /// Returns `None` if the time slice expires.
    fn matching(
        &mut self,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Option<KeyLookupResult>> {
        let spec = self.spec.clone();
        let (Some(join), Some(first)) = (&spec.join, self.waiting.first()) else {
            return Ok(Some(KeyLookupResult::NoKey));
        };
        let Some(keys) = join.keys(first.row, first.variables, &spec.constants.order) else {
            return Ok(Some(KeyLookupResult::NoKey));
        };
        if self.queries_per_row(join, foreign)? {
            return Ok(Some(KeyLookupResult::Query(self.search_for_first(join)?)));
        }
        let full = match self.fill_table(join, foreign)? {
            TableProgress::Complete => {
                let Some(table) = &self.table else { return Ok(None) };
                let positions = table.matching(&keys);
                // The matches can be streamed from the table one at a time.
                if self.unwound.is_some() && spec.stages.is_empty() {
                    return Ok(Some(KeyLookupResult::InTable(positions)));
                }
                match table.collect_array(&positions)? {
                    Some(found) => return Ok(Some(KeyLookupResult::Candidates(found))),
                    None => MemoryLimitHit::Stage,
                }
            }
            TableProgress::Merged => return Ok(Some(KeyLookupResult::Merged)),
            TableProgress::Paused => return Ok(None),
            TableProgress::Full(full) => full,
            TableProgress::Sparse => {
                return Err(CommandError::internal(
                    "$lookup unexpectedly stopped scanning the foreign collection because too few \
                     documents matched",
                ));
            }
        };
        // The matches exceed the memory limit. A sub-pipeline may shrink them, so retry with just
        // the first input document.
        match spec.stages.is_empty() {
            true => Err(self.memory_error(full)),
            false => Ok(Some(KeyLookupResult::Query(self.search_for_first(join)?))),
        }
    }

    fn memory_error(&self, full: MemoryLimitHit) -> CommandError {
        let from = self.spec.from.as_deref().unwrap_or_default();
        match full {
            MemoryLimitHit::Server => self.memory.server_limit_error(),
            MemoryLimitHit::Stage => CommandError::location(
                4568,
                format!(
                    "Total size of documents in {from} matching pipeline's $lookup stage exceeds {} \
                     bytes",
                    super::memory::STAGE_BYTES_MAX
                ),
            ),
        }
    }
}
