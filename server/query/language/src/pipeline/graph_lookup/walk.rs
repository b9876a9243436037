//! Runs the `$graphLookup` traversals of a batch of rows together, one depth level at a time.
//! Retries with a smaller batch if memory runs out.

use super::graph::Graph;
use super::traversal::Traversal;
use super::{Spec, memory_error};
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Evaluated, Variables};
use crate::pipeline::flow::Stopped;
use crate::pipeline::foreign::{ForeignCollections, ForeignCursor, ForeignQuery, ForeignSource};
use crate::pipeline::memory::MemoryLimitHit;
use crate::pipeline::parsed::Pipeline;
use crate::pipeline::row_batch::{LookupRowBatch, ROWS_MAX};
use crate::pipeline::value_search::{ValueSearch, visit_elements};
use quire_errors::Result;
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) struct GraphWalk {
    spec: Arc<Spec>,
    variables: Variables,
    /// One graph traversal per row in progress, in batch order.
    traversals: VecDeque<Traversal>,
    /// Maximum number of simultaneous traversals.
    traversals_max: usize,
    in_progress: bool,
    depth: i64,
    graph: Graph,
    /// Selects the fields of each document that the graph stores.
    picker: FieldPicker,
    /// The open query on the `from` collection for the current depth level.
    cursor: Option<ForeignCursor>,
    /// True once the foreign collection has proved too large to load into memory.
    is_too_large: bool,
}

impl GraphWalk {
    pub(super) fn new(spec: &Arc<Spec>, fields: &FieldSet, variables: &Variables) -> GraphWalk {
        GraphWalk {
            spec: spec.clone(),
            variables: variables.clone(),
            traversals: VecDeque::new(),
            traversals_max: ROWS_MAX,
            in_progress: false,
            depth: 0,
            graph: Graph::new(&spec.constants),
            picker: FieldPicker::new(fields),
            cursor: None,
            is_too_large: false,
        }
    }

    pub(super) fn graph(&self) -> &Graph {
        &self.graph
    }

    /// Completes the traversals of the current batch. Returns false if the CPU time slice expires.
    pub(super) fn run(
        &mut self,
        rows: &LookupRowBatch,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<bool> {
        if self.traversals.is_empty() {
            self.traversals_max = self.traversals_max.saturating_mul(2).min(ROWS_MAX);
            self.start_traversals(rows)?;
        }
        while self.in_progress {
            if let Some(full) = self.graph.full() {
                self.restart_with_less_memory(rows, full, false)?;
                continue;
            }
            if !self.search(rows, foreign)? {
                return Ok(false);
            }
            match self.step()? {
                Some(full) => self.restart_with_less_memory(rows, full, false)?,
                None => self.depth = self.depth.saturating_add(1),
            }
        }
        Ok(true)
    }

    pub(super) fn take_first(&mut self) -> Option<Traversal> {
        let first = self.traversals.pop_front()?;
        self.graph.release(first.held);
        Some(first)
    }

    fn start_traversals(&mut self, rows: &LookupRowBatch) -> Result<()> {
        let (spec, variables, graph) = (&self.spec, &self.variables, &mut self.graph);
        graph.release(self.traversals.drain(..).map(|traversal| traversal.held).sum());
        if !graph.is_full_scan() {
            *graph = Graph::new(&spec.constants);
        }
        for waiting in rows.iter().take(self.traversals_max) {
            let mut traversal = Traversal::default();
            match spec.start.look_up(Env::new(waiting.row, variables))? {
                Evaluated::Missing => {}
                start => start.with_raw(|start| {
                    visit_elements(start, &mut |value| {
                        if graph.full().is_none() {
                            traversal.next.extend(graph.start(value));
                        }
                    });
                }),
            }
            self.traversals.push_back(traversal);
            if graph.full().is_some() {
                break;
            }
        }
        (self.in_progress, self.depth) = (true, 0);
        Ok(())
    }

    /// Advances every traversal by one level. Returns the memory limit that was exceeded, if any.
    fn step(&mut self) -> Result<Option<MemoryLimitHit>> {
        let mut is_any_left = false;
        for traversal in &mut self.traversals {
            let grown = traversal.step(&self.graph, self.depth)?;
            self.graph.charge(grown);
            is_any_left |= !traversal.next.is_empty();
            if let Some(full) = self.graph.full() {
                return Ok(Some(full));
            }
        }
        self.in_progress = is_any_left && self.depth < self.spec.max_depth;
        Ok(None)
    }

    /// Loads the foreign documents that match the join values to follow next. Returns false if the
    /// CPU time slice expired first.
    fn search(
        &mut self,
        rows: &LookupRowBatch,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<bool> {
        loop {
            let cursor = match self.cursor.take() {
                Some(cursor) => cursor,
                None => match self.graph.take_unqueried() {
                    Some(frontier) => self.open(frontier, foreign)?,
                    None => return Ok(true),
                },
            };
            let (spec, graph) = (&self.spec, &mut self.graph);
            let mut keep = |row: PipelineRow<'_>| {
                if !graph.add(&spec.edges, row.doc, &mut self.picker) {
                    return Err(spec.missing_id_error());
                }
                Ok(if graph.full().is_some() { Flow::End } else { Flow::More })
            };
            let stopped = foreign.read(&cursor, &mut keep)?;
            match (self.graph.full(), stopped) {
                (Some(full), stopped) => {
                    if stopped != Stopped::End {
                        foreign.close(cursor);
                    }
                    self.restart_with_less_memory(rows, full, true)?;
                }
                (None, Stopped::End) => {
                    self.graph.complete();
                    return Ok(true);
                }
                (None, Stopped::Full | Stopped::Yield) => {
                    self.cursor = Some(cursor);
                    return Ok(false);
                }
            }
        }
    }

    fn open(
        &mut self,
        frontier: ValueSearch,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<ForeignCursor> {
        let (spec, variables) = (&self.spec, &self.variables);
        let query = |pipeline: Pipeline| ForeignQuery {
            source: ForeignSource::Collection(&spec.from),
            pipeline: pipeline.with_variables(variables.clone()),
            constants: &spec.constants,
        };
        let search = frontier.stages(spec.edges.to.as_str());
        let search = Pipeline::parse(search.as_raw(), &spec.constants)?;
        let cursor = foreign.open(query(search.then(spec.restrict.clone())))?;
        if !cursor.is_collection_scan || self.is_too_large {
            return Ok(cursor);
        }
        // Without an index every query would scan the collection, so load it once instead.
        foreign.close(cursor);
        self.graph.start_full_scan();
        foreign.open(query(spec.restrict.clone()))
    }

    /// Restarts the traversals with less memory: either stops caching the whole foreign collection,
    /// or halves the number of input documents processed at once.
    fn restart_with_less_memory(
        &mut self,
        rows: &LookupRowBatch,
        full: MemoryLimitHit,
        is_reading: bool,
    ) -> Result<()> {
        let traversals = self.traversals.len();
        if self.graph.is_full_scan() && (is_reading || traversals < 2) {
            self.is_too_large = true;
            self.graph = Graph::new(&self.spec.constants);
        } else if traversals > 1 {
            self.traversals_max = traversals / 2;
        } else {
            return Err(memory_error(self.graph.memory(), full));
        }
        self.start_traversals(rows)
    }
}
