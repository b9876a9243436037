//! `$lookup`: puts into each document those of another collection that belong to it.
//!
//! Documents are gathered, so that one search serves many of them ([`ways`] has the choice between searches):
//!
//! ```text
//! some thousand documents ─► their keys ─┬─ an index has the field: a range, or {$in: keys} ─┬─► table by key
//!                                        └─ none has, or many came: all documents, once ─────┘       │
//!               document with theirs ◄─ the inner pipeline, if there is one ◄─ those of one document ◄┘
//! ```
//!
//! Documents that come in the order of their keys, as those of collections that grew side by side, are merged with
//! the range ([`keys_in_order`]). Where the keys are `_id`s and an `$unwind` follows, not even a table is made
//! ([`merge`]).
//!
//! Of a table that does not fit into memory the documents lie in a file. A collection of which not even the keys
//! fit is looked at again for every few thousand documents.
//!
//! Where nothing of the document leads to others by a key, the inner pipeline runs over the collection
//! for each of them, or once if it asks for nothing of them. An `$unwind` behind the stage becomes part of it
//! ([`unwound`]): then documents are passed on as they are found, and of those that are kept no more than is
//! looked at behind it.

mod join;
mod joined;
mod keys_in_order;
mod merge;
mod packed;
mod parse;
mod places;
mod range_kind;
mod searching;
mod spec;
mod table;
mod unwound;
mod ways;

pub(super) use parse::parse;

use super::flow::{Output, Stage, StageStep, Stopped};
use super::foreign::{ForeignCollections, ForeignCursor, ForeignQuery, ForeignSource};
use super::gathered_rows::GatheredRows;
use super::memory::{Full, StageMemory};
use super::nested_field::set;
use super::parsed::Pipeline;
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Variables, collect_values};
use join::{Join, KeySearch};
use joined::{Joined, Matching};
use merge::{MergeJoin, MergeProgress, MergedRows};
use places::TablePlaces;
use quire_bson::{ArrayBuilder, DocBuf, ScratchBuffer};
use quire_errors::{CommandError, Result};
use spec::{LookupSpec, LookupStage};
use std::sync::Arc;
use table::{JoinTable, TableProgress};
use unwound::Unwound;
use ways::JoinWays;

/// So many times as much is gathered where each search looks at all of a collection that cannot be kept.
const SCAN_FACTOR: usize = 8;

/// So many times as many are gathered where each search leads to one range.
const RANGE_FACTOR: usize = 4;

const ARRAY: u8 = 0x04;

struct Running {
    spec: Arc<LookupSpec>,
    /// The inner pipeline.
    stages: Pipeline,
    unwound: Option<Unwound>,
    outer: Variables,
    /// The documents that others are looked up for together.
    waiting: GatheredRows,
    table: Option<JoinTable>,
    /// The documents that are read beside the rows, if they are.
    merge: Option<MergeJoin>,
    ways: JoinWays,
    /// For so many documents others are searched at once.
    table_rows: usize,
    /// The other collection does not fit into memory.
    is_too_large: bool,
    /// The inner pipeline over what belongs to the first document, and what came out of it.
    inner: Option<ForeignCursor>,
    found: ArrayBuilder,
    /// What came out of it for all documents was too much to be kept.
    is_too_much: bool,
    /// All that belongs to the first document.
    joined: Option<Joined>,
    /// What is kept of documents.
    kept: FieldPicker,
    /// What is kept of those that are looked up.
    kept_of_others: FieldSet,
    shown: ScratchBuffer,
    memory: StageMemory,
}

impl Stage for Running {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let variables = self.variables_for(row)?;
        let bytes = self.waiting.add(|parts| self.kept.keep(row, parts), variables);
        self.memory.take(bytes).map_err(|full| self.refuse(full))?;
        Ok(StageStep::NoRow(self.waiting.flow()))
    }

    fn go_on(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        if self.waiting.is_due() { self.give(output, foreign) } else { Ok(Flow::More) }
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        self.waiting.end();
        self.give(output, foreign)
    }

    fn rest(&mut self) -> usize {
        self.memory.used() + self.table.as_ref().map_or(0, JoinTable::bytes)
    }

    fn needs(&self, wanted: u64) -> u64 {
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
            waiting: GatheredRows::new(variables),
            table: None,
            merge: None,
            ways: JoinWays::default(),
            table_rows: usize::MAX,
            is_too_large: false,
            inner: None,
            found: ArrayBuilder::detached(),
            is_too_much: false,
            joined: None,
            kept: FieldPicker::new(&lookup.kept),
            kept_of_others: lookup.kept_of_others.clone(),
            shown: ScratchBuffer::default(),
            memory: StageMemory::new(&lookup.spec.constants.workspace),
        }
    }

    /// What the inner pipeline gets for a document alone, and what that takes in memory.
    fn variables_for(&self, row: PipelineRow<'_>) -> Result<Option<(Variables, usize)>> {
        if self.spec.variables.is_empty() {
            return Ok(None);
        }
        let env = Env::new(row, &self.outer);
        let values = self.spec.variables.iter().map(|expression| expression.evaluate(env));
        let (values, bytes) = collect_values(values, "$lookup")?;
        Ok(Some((self.outer.with(values), bytes)))
    }

    /// Gives the documents that were gathered, each with what belongs to it.
    fn give(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        // A merge is read to its end, though no row may be left for it.
        while !self.waiting.is_empty() || self.merge.is_some() {
            if self.merge.is_none() && !self.join_first(foreign)? {
                return Ok(Flow::Pause);
            }
            if self.merge.is_some() {
                match self.give_merged(output, foreign)? {
                    Flow::More => continue,
                    flow => return Ok(flow),
                }
            }
            let (flow, is_done) = self.give_first(output, foreign)?;
            if is_done {
                self.forget_first();
            }
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.memory.give_back(self.waiting.begin_again());
        Ok(Flow::More)
    }

    /// Gives the documents beside which those are read that belong to them.
    fn give_merged(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        let (Some(merge), Some(unwound), Some(join)) =
            (&mut self.merge, &mut self.unwound, &self.spec.join)
        else {
            return Err(CommandError::internal("there is nothing to merge"));
        };
        let mut rows = MergedRows { join, waiting: &mut self.waiting, unwound, output };
        let flow = match merge.run(&mut rows, foreign)? {
            MergeProgress::Stopped(flow) => return Ok(flow),
            MergeProgress::Scattered => {
                self.ways.found_scattered();
                Flow::More
            }
            MergeProgress::Whole(flow) => {
                self.ways.found_together();
                self.waiting.gather_longer(RANGE_FACTOR);
                flow
            }
        };
        self.merge = None;
        Ok(flow)
    }

    /// Gives the first document, and says whether it is done with.
    fn give_first(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<(Flow, bool)> {
        let (Some(first), Some(joined)) = (self.waiting.first(), &self.joined) else {
            return Ok((Flow::More, true));
        };
        let row = first.row;
        match (&mut self.unwound, joined) {
            (Some(unwound), Joined::Coming(cursor)) => {
                unwound.pass_on(row, cursor, foreign, output)
            }
            (Some(unwound), _) => unwound.give(row, joined, self.table.as_ref(), output),
            (None, Joined::InTable(_) | Joined::Coming(_)) => {
                Err(CommandError::internal("no array was made"))
            }
            (None, Joined::Array(joined)) => {
                let value = Some((ARRAY, joined.as_bytes()));
                let shown = set(&mut self.shown, row.doc, &self.spec.into, value);
                output.take(row.with(shown)).map(|flow| (flow, true))
            }
        }
    }

    /// The first document was given: what was kept for it goes.
    fn forget_first(&mut self) {
        self.waiting.take_first();
        if self.spec.finds_for_each() || matches!(self.joined, Some(Joined::Coming(_))) {
            let joined = self.joined.take();
            self.memory.give_back(joined.map_or(0, |joined| joined.bytes()));
        }
        if let Some(table) = self.table.take_if(JoinTable::served_one) {
            self.ways.note_kept(table.kept_size());
        }
    }

    /// Finds what belongs to the first document; false when the turn ended before that.
    fn join_first(&mut self, foreign: &mut dyn ForeignCollections) -> Result<bool> {
        if self.joined.is_some() {
            return Ok(true);
        }
        if let Some(places) = self.known_places() {
            self.joined = Some(Joined::InTable(places));
            return Ok(true);
        }
        if self.inner.is_none() {
            let Some(matching) = self.matching(foreign)? else { return Ok(false) };
            let spec = self.spec.clone();
            let (source, pipeline) = match matching {
                Matching::InTable(places) => {
                    self.joined = Some(Joined::InTable(places));
                    return Ok(true);
                }
                Matching::Merged => return Ok(true),
                Matching::These(found) if spec.stages.is_empty() => {
                    self.memory.take(found.as_bytes().len()).map_err(|full| self.refuse(full))?;
                    self.joined = Some(Joined::Array(found));
                    return Ok(true);
                }
                Matching::These(found) => {
                    let documents = found.as_raw().iter().filter_map(|it| it.value().as_document());
                    let documents = documents.map(DocBuf::from).collect();
                    (ForeignSource::Given(documents), self.stages.clone())
                }
                Matching::Searched(search) => {
                    let found = spec.source.clone().then(search);
                    (spec.foreign(), found.then(self.stages.clone()))
                }
                Matching::Unknown => {
                    (spec.foreign(), spec.source.clone().then(self.stages.clone()))
                }
            };
            let variables = self.waiting.first().map_or(&self.outer, |first| first.variables);
            let pipeline = pipeline.with_variables(variables.clone());
            let query = ForeignQuery { source, pipeline, constants: &spec.constants };
            let cursor = foreign.open(query)?;
            if self.passes_on() {
                self.joined = Some(Joined::Coming(cursor));
                return Ok(true);
            }
            self.inner = Some(cursor);
        }
        self.read_inner(foreign)
    }

    /// Where what belongs to the first document is, if the table tells that by its turn and it is given as it is
    /// there.
    fn known_places(&self) -> Option<TablePlaces> {
        let is_given_so = self.unwound.is_some() && self.spec.stages.is_empty();
        self.table.as_ref().filter(|_| is_given_so)?.of_next_row()
    }

    /// Whether documents are given as they come out of the inner pipeline. What is the same for all documents is
    /// rather kept, unless it is too much.
    fn passes_on(&self) -> bool {
        self.unwound.is_some() && (self.spec.finds_for_each() || self.is_too_much)
    }

    /// Runs the inner pipeline for the first document to its end, or to that of the turn.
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
                return Err(self.refuse(full));
            }
            if let Some(cursor) = self.inner.take_if(|_| stopped != Stopped::End) {
                foreign.close(cursor);
            }
            let found = std::mem::replace(&mut self.found, ArrayBuilder::detached());
            self.memory.give_back(found.len());
            (self.inner, self.is_too_much) = (None, true);
            return self.join_first(foreign);
        }
        if stopped != Stopped::End {
            return Ok(false);
        }
        self.inner = None;
        let found = std::mem::replace(&mut self.found, ArrayBuilder::detached());
        self.joined = Some(Joined::Array(found.finish()));
        Ok(true)
    }

    /// What belongs to the first document by its keys, in the order of the other collection; nothing
    /// when the turn ended before it was found.
    fn matching(&mut self, foreign: &mut dyn ForeignCollections) -> Result<Option<Matching>> {
        let spec = self.spec.clone();
        let (Some(join), Some(first)) = (&spec.join, self.waiting.first()) else {
            return Ok(Some(Matching::Unknown));
        };
        let Some(keys) = join.keys(first.row, first.variables, &spec.constants.order) else {
            return Ok(Some(Matching::Unknown));
        };
        if self.stages.asks_index() {
            // The documents alone, without their collection, could not tell.
            return self.search_for_first(join).map(Some);
        }
        let full = match self.fill_table(join, foreign)? {
            TableProgress::Whole => {
                let Some(table) = &self.table else { return Ok(None) };
                let places = table.matching(&keys);
                // They can be given one by one.
                if self.unwound.is_some() && spec.stages.is_empty() {
                    return Ok(Some(Matching::InTable(places)));
                }
                match table.gathered(&places)? {
                    Some(found) => return Ok(Some(Matching::These(found))),
                    None => Full::Stage,
                }
            }
            TableProgress::Merged => return Ok(Some(Matching::Merged)),
            TableProgress::Paused => return Ok(None),
            TableProgress::Full(full) => full,
            TableProgress::Scattered => return Err(CommandError::internal("a range was kept")),
        };
        // Of what is too much to be kept, the inner pipeline may make less.
        match spec.stages.is_empty() {
            true => Err(self.refuse(full)),
            false => self.search_for_first(join).map(Some),
        }
    }

    /// The stages that find what belongs to the first document alone.
    fn search_for_first(&self, join: &Join) -> Result<Matching> {
        let constants = &self.spec.constants;
        let first = self.waiting.first().map(|first| (first.row, first.variables));
        let KeySearch { search, .. } = join.search(first.into_iter(), &constants.order);
        Pipeline::parse(search.as_raw(), constants).map(Matching::Searched)
    }

    fn refuse(&self, full: Full) -> CommandError {
        let from = self.spec.from.as_deref().unwrap_or_default();
        match full {
            Full::Server => self.memory.refused_by_server(),
            Full::Stage => CommandError::location(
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
